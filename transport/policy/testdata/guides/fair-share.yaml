tests:
  a tenant that is alone gets the whole limit:
    - { request: GET /, headers: { X-Api-Key: key-1 }, times: 1001, expect: { allowed: 1000 } }
  a quiet tenant passes beside a flood:
    - { request: GET /, headers: { X-Api-Key: key-2 } }
    - { request: GET /, headers: { X-Api-Key: key-1 }, times: 3000, expect: { status: 429 } }
    - { request: GET /, headers: { X-Api-Key: key-2 }, times: 20, expect: { denied: 0 } }
  an invented key gets no share of its own:
    - { request: GET /, headers: { X-Api-Key: key-2 } }
    - { request: GET /, headers: { X-Api-Key: invented }, times: 3000, expect: { status: 429 } }
    - { request: GET /, headers: { X-Api-Key: invented-too }, expect: { status: 429 } }
    - { request: GET /, headers: { X-Api-Key: key-2 }, times: 20, expect: { denied: 0 } }
