tests:
  the rate and the status are those of nginx:
    - { request: GET /api/items, times: 22, expect: { allowed: 21, status: 503 } }
    - { after: 1s, request: GET /api/other, times: 11, expect: { allowed: 10 } }
    - { request: GET /, expect: { rules: [] } }
