tests:
  a tenant that is alone gets the whole limit:
    - { request: GET /, headers: { X-Tenant: loud }, times: 1001, expect: { allowed: 1000 } }
  a quiet tenant passes beside a flood:
    - { request: GET /, headers: { X-Tenant: quiet } }
    - { request: GET /, headers: { X-Tenant: loud }, times: 3000, expect: { status: 429 } }
    - { request: GET /, headers: { X-Tenant: quiet }, times: 20, expect: { denied: 0 } }
