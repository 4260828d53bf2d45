tests:
  a denied export does not use up the day:
    - { request: POST /exports, times: 60, response: pending, expect: { allowed: 3, rule: running } }
    - { request: POST /exports, from: 203.0.113.9, expect: { status: 200 } }
    - { request: POST /exports, expect: { status: 429, rule: running, headers: { Retry-After: 1 } } }
  a failed export frees its slot:
    - { request: POST /exports, times: 10, response: { status: 500 }, expect: { allowed: 10 } }
