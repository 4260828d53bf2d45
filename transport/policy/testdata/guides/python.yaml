tests:
  only a listed user has the pro plan:
    - { request: GET /, attributes: { user: ann }, times: 101, expect: { allowed: 100 } }
    - { request: GET /, attributes: { user: bob }, times: 6, expect: { allowed: 5 } }
    - { request: GET /, times: 6, expect: { allowed: 5 } }
