tests:
  only failed logins count:
    - { request: POST /login, times: 10, expect: { allowed: 10 } }
    - { request: POST /login, times: 6, response: { status: 401 }, expect: { allowed: 5, rule: login } }
  a chat costs the tokens of its response:
    - { request: POST /chat, body: {}, times: 3, response: { body: { usage: { total_tokens: 50000 } } }, expect: { allowed: 2, rule: tokens } }
