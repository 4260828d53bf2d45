tests:
  a burst is told to retry, and what remains of the month:
    - request: GET /
      headers: { X-API-Key: abc }
      times: 11
      expect: { allowed: 10, status: 429, headers: { Retry-After: 1, X-Quota: 500, X-Quota-Left: 490 } }
  only a spent quota asks for payment, until the next month:
    - { request: GET /, headers: { X-API-Key: abc }, times: 501, every: 1s, expect: { allowed: 500, status: 402, body_contains: no calls left } }
    - { at: "2027-03-01T00:00", request: GET /, headers: { X-API-Key: abc }, expect: { status: 200, headers: { X-Quota-Left: 499 } } }
  a caller without a key is not asked to pay:
    - { request: GET /, times: 51, expect: { allowed: 50, status: 429 } }
