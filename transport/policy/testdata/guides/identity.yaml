tests:
  a user has one limit from all addresses:
    - { request: GET /, claims: { sub: ann }, times: 61, expect: { allowed: 60 } }
    - { request: GET /, claims: { sub: ann }, from: 203.0.113.9, expect: { status: 429 } }
    - { request: GET /, claims: { sub: bob, org: { plan: pro } }, times: 1001, expect: { allowed: 1000 } }
  an unsigned token that claims the pro plan is anonymous:
    - request: GET /
      headers: { Authorization: Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbm4iLCJvcmciOnsicGxhbiI6InBybyJ9fQ. }
      times: 61
      expect: { allowed: 60, rule: rest }
    - { request: GET /, expect: { status: 429 } }
