tests:
  of 30 requests at once, 11 pass:
    - { request: GET /, times: 30, expect: { allowed: 11, denied: 19 } }
  requests at the rate do not wait:
    - { request: GET /, times: 30, every: 200ms, expect: { denied: 0, delay: 0s } }
