tests:
  the spellings that Express accepts share the limit on logins:
    - { request: POST /login, times: 5, response: { status: 401 } }
    - { request: POST /Login/, attributes: { user: ann }, expect: { status: 429, rule: login } }
  users behind one address have their own limits:
    - { request: GET /, attributes: { user: ann }, times: 101, expect: { allowed: 100 } }
    - { request: GET /, attributes: { user: bob }, expect: { status: 200 } }
