tests:
  no spelling of the path evades the limit on logins:
    - { request: POST /login, times: 6, expect: { allowed: 5, rule: login } }
    - { request: "POST /login?x=1", expect: { status: 429 } }
    - { request: POST /a/../login/, expect: { status: 429 } }
    - { request: GET /, times: 96, expect: { allowed: 95, rule: all } }
