# Steps for `stint policy test`, by the policy key whose example they run. That example stands under the key's
# heading in docs/reference, or else in examples.yaml.

# A token of the user ann for the audience api. The key in keys.json verifies it, and it expires on 2027-03-01.
tokens:
  - &token eyJhbGciOiJFZERTQSIsImtpZCI6IjEifQ.eyJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUuY29tLyIsImF1ZCI6ImFwaSIsInN1YiI6ImFubiIsImV4cCI6MTgwMzg1OTIwMH0.QhC5hkG9ie7ben0rxFYYSqzNKpmGiAk0nJ4WhVCxgljUVqAsuoiB9UZR0SGHCqkdVp-ROSEH4d0JNo8tgPaACw
  - &cookie session=eyJhbGciOiJFZERTQSIsImtpZCI6IjEifQ.eyJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUuY29tLyIsImF1ZCI6ImFwaSIsInN1YiI6ImFubiIsImV4cCI6MTgwMzg1OTIwMH0.QhC5hkG9ie7ben0rxFYYSqzNKpmGiAk0nJ4WhVCxgljUVqAsuoiB9UZR0SGHCqkdVp-ROSEH4d0JNo8tgPaACw
  - &query /?access_token=eyJhbGciOiJFZERTQSIsImtpZCI6IjEifQ.eyJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUuY29tLyIsImF1ZCI6ImFwaSIsInN1YiI6ImFubiIsImV4cCI6MTgwMzg1OTIwMH0.QhC5hkG9ie7ben0rxFYYSqzNKpmGiAk0nJ4WhVCxgljUVqAsuoiB9UZR0SGHCqkdVp-ROSEH4d0JNo8tgPaACw

# `stint policy test` cannot observe these keys: they concern a node, a network or a page. Their examples only load.
unobservable:
  - name
  - shared
  - regions
  - failure_mode
  - on_split
  - domain
  - replaces
  - envoy_name
  - notify
  - notify.url
  - notify.secret_file
  - notify.at
  - on_disconnect
  - fair.weight
  - attributes.*.secret
  - jwt.issuer
  - jwt.jwks_url
  - jwt.secret_file
  - jwt.algorithm
  - jwt.signer
  - tables.*.url
  - tables.*.refresh
  - tables.*.token_file
  - tables.*.local_copy
  - tables.*.paginated
  - quota_page
  - customer_page
  - customer_page.provider
  - customer_page.customer
  - customer_page.rules
  - customer_page.rules.*.title
  - customer_page.rules.*.unit
  - customer_page.rules.*.hits_per_unit

steps:
  rules:
    - { request: POST /login, times: 6, expect: { allowed: 5, rules: [all, login] } }
    - { request: /, times: 100, expect: { allowed: 95 } }
  limits:
    - { request: /search, times: 11, expect: { allowed: 10 } }
    - { request: /status, expect: { rules: [] } }
    - { request: /v0/items, expect: { denied: 1 } }
  per:
    - { request: /ws, message: hi, times: 21, expect: { allowed: 20 } }
  match:
    - { request: POST /items, times: 6, expect: { rules: [writes] } }
    - { request: DELETE /items/7, times: 6, expect: { allowed: 4 } }
    - { request: GET /items, expect: { rules: [rest] } }
  ignore_case:
    - { request: POST /Verify, times: 6, expect: { allowed: 6 } }
    - { request: POST /verify, times: 6, expect: { allowed: 5 } }
  method_override:
    - { request: "POST /items/7?_method=DELETE", times: 6, expect: { allowed: 6 } }
    - { request: DELETE /items/7, times: 6, expect: { allowed: 5 } }
  when:
    - { request: "/?format=pdf", times: 6, expect: { allowed: 5 } }
    - { request: "/?format=csv", expect: { rules: [all] } }
  when.not:
    - { request: /, expect: { rules: [free] } }
    - { request: /, headers: { X-Plan: gold }, expect: { rules: [free] } }
    - { request: /, headers: { X-Plan: team }, expect: { rules: [paid] } }
  exempt:
    - { request: /healthz, expect: { rules: [] } }
    - { request: /, from: 203.0.113.9, expect: { rules: [] } }
    - { request: POST /login, from: 198.51.100.7, expect: { rules: [all] } }
  overrides:
    - { request: /, headers: { X-User-Id: corp-ann }, times: 60, expect: { allowed: 50 } }
    - { request: /, headers: { X-User-Id: corp-ci }, times: 60, expect: { allowed: 60 } }
  overrides.key:
    - { request: /, from: 203.0.113.1, times: 51, expect: { allowed: 50 } }
    - { request: /, from: 203.0.113.2, times: 51, expect: { allowed: 50 } }
  overrides.limits:
    - { request: /, from: 203.0.113.9, times: 50, expect: { allowed: 50 } }
  overrides.until:
    - { request: /, from: 203.0.113.9, at: "2027-06-30T23:50", times: 51, expect: { allowed: 50 } }
    - { request: /, from: 203.0.113.9, at: "2027-07-01T00:00", times: 51, expect: { allowed: 5 } }
  shadow:
    - { request: /, times: 101, expect: { allowed: 100 } }
  descriptor:
    - { descriptor: "kind=marketing,to=2065550100", times: 6, expect: { allowed: 5 } }
    - { descriptor: to=5550100, times: 20, expect: { allowed: 20 } }
  descriptor.together:
    - { descriptor: path=/files/a, times: 60, expect: { allowed: 60 } }
    - { descriptor: path=/files/b, times: 60, expect: { allowed: 40 } }
  limits.from:
    - { request: /, headers: { X-Quota: 0 }, expect: { denied: 1 } }
    - { request: /, headers: { X-Quota: 50 }, times: 51, expect: { allowed: 50 } }
  limits.at_most:
    - { request: /, headers: { X-Quota: 9000 }, times: 501, expect: { allowed: 500 } }
  limits.else:
    - { request: /, times: 11, expect: { allowed: 10 } }
  time_zone:
    - { request: /, at: "2027-02-01T15:59:00Z", times: 101, expect: { allowed: 100 } }
    - { request: /, after: 1m, expect: { allowed: 1 } }
  renews_on:
    - { request: /, headers: { X-Billing-Day: 15 }, at: "2027-02-14T23:59", times: 101, expect: { allowed: 100 } }
    - { request: /, headers: { X-Billing-Day: 15 }, after: 1m, expect: { allowed: 1 } }
  lockout:
    - { request: POST /login, times: 6, expect: { allowed: 5, headers: { Retry-After: 120 } } }
    - { request: POST /login, after: 3m, times: 6, expect: { allowed: 5, headers: { Retry-After: 3600 } } }
  lockout.for:
    - { request: POST /login, times: 6, expect: { allowed: 5, headers: { Retry-After: 900 } } }
  lockout.reset:
    - { request: POST /login, times: 5, expect: { allowed: 5 } }
    - { request: POST /login, after: 16m, times: 6, expect: { allowed: 5 } }
  delay:
    - { request: /, times: 4, expect: { allowed: 3 } }
  fair:
    - { request: /, headers: { X-Tenant: quiet }, expect: { allowed: 1 } }
    - { request: /, headers: { X-Tenant: loud }, times: 200, expect: { status: 429 } }
    - { request: /, headers: { X-Tenant: quiet }, expect: { allowed: 1 } }
  fair.by:
    - { request: /, headers: { X-Org: a, X-User-Id: ann }, expect: { allowed: 1 } }
    - { request: /, headers: { X-Org: a, X-User-Id: bob }, times: 200, expect: { status: 429 } }
    - { request: /, headers: { X-Org: a, X-User-Id: ann }, expect: { allowed: 1 } }
  fair.headroom:
    - { request: /, headers: { X-Tenant: loud }, times: 200, expect: { allowed: 75 } }
    - { request: /, headers: { X-Tenant: quiet }, times: 25, expect: { allowed: 25 } }
  key:
    - { request: POST /signup, headers: { X-User-Id: ann }, times: 3, expect: { allowed: 3 } }
    - { request: POST /signup, headers: { X-User-Id: bob }, expect: { denied: 1 } }
    - { request: /, headers: { X-User-Id: bob }, times: 101, expect: { allowed: 100 } }
  attributes:
    - { request: /, headers: { X-Org: acme }, times: 100, expect: { allowed: 100 } }
    - { request: "/?org=acme", from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.header:
    - { request: /, headers: { X-User-Id: 42 }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { X-User-Id: 42 }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.bearer:
    - { request: /, headers: { Authorization: Bearer abc }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Authorization: "bearer  abc" }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.basic:
    - { request: /, headers: { Authorization: Basic YW5uOmE= }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Authorization: Basic YW5uOmI= }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.basic_password:
    - { request: /, headers: { Authorization: Basic YW5uOmE= }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Authorization: Basic Ym9iOmE= }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.scheme:
    - { request: /, headers: { Authorization: Token abc }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Authorization: token abc }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.query:
    - { request: "/maps?key=abc", times: 100, expect: { allowed: 100 } }
    - { request: "/maps?key=abc", from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.cookie:
    - { request: /, headers: { Cookie: sid=abc }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Cookie: sid=abc }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.path:
    - { request: POST /channels/7, times: 100, expect: { allowed: 100 } }
    - { request: POST /channels/7, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.json:
    - { request: POST /sms, body: { to: { phone: "2065550100" } }, times: 100, expect: { allowed: 100 } }
    - { request: POST /sms, body: { to: { phone: "2065550100" } }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.form:
    - { request: POST /sms, body: "to=2065550100&text=hello", times: 100, expect: { allowed: 100 } }
    - { request: POST /sms, body: "to=2065550100&text=hello", from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.ip:
    - { request: /, from: 203.0.113.7, times: 100, expect: { allowed: 100 } }
    - { request: /, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.descriptor:
    - { descriptor: user_id=42, times: 101, expect: { allowed: 100 } }
    - { descriptor: user_id=43, expect: { allowed: 1 } }
  attributes.*.claim:
    - { request: /, claims: { sub: ann, org: { id: acme } }, times: 100, expect: { allowed: 100 } }
    - { request: /, claims: { sub: bob, org: { id: acme } }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.certificate:
    - { request: /, certificate: { common_name: billing }, times: 100, expect: { allowed: 100 } }
    - { request: /, certificate: { common_name: billing }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.expr:
    - { request: "http://acme.example.com/", times: 100, expect: { allowed: 100 } }
    - { request: "http://acme.example.org/", from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.lower:
    - { request: POST /login, body: { email: Ann@Example.com }, times: 100, expect: { allowed: 100 } }
    - { request: POST /login, body: { email: ann@example.com }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.application:
    - { request: /, attributes: { user: ann }, times: 100, expect: { allowed: 100 } }
    - { request: /, attributes: { user: ann }, from: 203.0.113.9, expect: { denied: 1 } }
  client_ip:
    - { request: /, from: 10.0.1.7, headers: { X-Forwarded-For: 203.0.113.9 }, times: 100, expect: { allowed: 100 } }
    - { request: /, from: 203.0.113.9, expect: { denied: 1 } }
  client_ip.headers:
    - { request: /, from: 10.0.0.1, headers: { X-Real-IP: 203.0.113.9 }, times: 100, expect: { allowed: 100 } }
    - { request: /, from: 203.0.113.9, expect: { denied: 1 } }
  client_ip.ipv6_prefix:
    - { request: /, from: "2001:db8:0:1::1", times: 100, expect: { allowed: 100 } }
    - { request: /, from: "2001:db8:0:2::1", expect: { denied: 1 } }
  client_ip.trusted_proxies:
    - { request: /, from: 10.0.2.1, headers: { X-Forwarded-For: 203.0.113.9 }, times: 100, expect: { allowed: 100 } }
    - { request: /, from: 10.0.1.1, headers: { X-Forwarded-For: 10.0.2.1 }, expect: { denied: 1 } }
  cost:
    - { request: POST /images, times: 26, expect: { allowed: 25 } }
    - { request: POST /exports, times: 26, expect: { allowed: 23 } }
  cost.header:
    - { request: /, headers: { X-Cost: 25 }, times: 41, expect: { allowed: 40 } }
  cost.query:
    - { request: "/?per_page=50", times: 21, expect: { allowed: 20 } }
  cost.json:
    - { request: POST /images, body: { options: { n: 4 } }, times: 26, expect: { allowed: 25 } }
  cost.form:
    - { request: POST /print, body: copies=5, times: 21, expect: { allowed: 20 } }
  cost.expr:
    - { request: POST /send, body: { to: [ann, bob] }, times: 51, expect: { allowed: 50 } }
  cost.default:
    - { request: /, times: 51, expect: { allowed: 50 } }
  cost.max:
    - { request: "/?per_page=5000", expect: { headers: { X-RateLimit-Remaining: 900 } } }
    - { request: "/?per_page=all", expect: { headers: { X-RateLimit-Remaining: 800 } } }
  outcomes:
    - { request: POST /login, times: 10, expect: { allowed: 10 } }
    - { request: POST /login, response: { status: 401 }, times: 6, expect: { allowed: 5 } }
    - { request: POST /login, expect: { denied: 1 } }
  outcomes.count:
    - { request: /, times: 30, expect: { allowed: 30 } }
    - { request: /, response: { status: 404 }, times: 21, expect: { allowed: 20 } }
  outcomes.not:
    - { request: /, response: { status: 503 }, times: 10, expect: { allowed: 10 } }
    - { request: /, times: 101, expect: { allowed: 100 } }
  outcomes.clear:
    - { request: POST /login, body: { email: a }, response: { status: 401 }, times: 4, expect: { allowed: 4 } }
    - { request: POST /login, body: { email: a }, expect: { allowed: 1 } }
    - { request: POST /login, body: { email: a }, response: { status: 401 }, times: 6, expect: { allowed: 5 } }
  outcomes.reserve:
    - { request: /, response: pending, times: 50, expect: { allowed: 50 } }
    - { request: /, response: { status: 404 }, times: 11, expect: { allowed: 10 } }
  cost.answer:
    - { request: /, response: { body: { usage: { total_tokens: 300 } } }, times: 32, expect: { allowed: 31 } }
  cost.answer.header:
    - { request: /, times: 5, expect: { allowed: 5 } }
    - { request: /, response: { headers: { X-Query-Cost: 100 } }, times: 11, expect: { allowed: 10 } }
  cost.answer.json:
    - { request: /, response: { body: { usage: { input_tokens: 700, output_tokens: 300 } } }, times: 11, expect: { allowed: 10 } }
  cost.answer.size:
    - { request: /, response: { size: 9500000 }, times: 11, expect: { allowed: 10 } }
  cost.answer.expr:
    - { request: /, response: { body: { usage: { prompt_tokens: 200, completion_tokens: 200 } } }, times: 11, expect: { allowed: 10 } }
  jwt:
    - { request: /, claims: { sub: ann }, times: 100, expect: { allowed: 100 } }
    - { request: /, claims: { sub: ann }, from: 203.0.113.9, expect: { denied: 1 } }
  jwt.audience:
    - { request: /, headers: { Authorization: *token }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Authorization: *token }, from: 203.0.113.9, expect: { denied: 1 } }
  jwt.jwks_file:
    - { request: /, headers: { Authorization: *token }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Authorization: *token }, from: 203.0.113.9, expect: { denied: 1 } }
  jwt.header:
    - { request: /, headers: { X-Id-Token: *token }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { X-Id-Token: *token }, from: 203.0.113.9, expect: { denied: 1 } }
  jwt.cookie:
    - { request: /, headers: { Cookie: *cookie }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Cookie: *cookie }, from: 203.0.113.9, expect: { denied: 1 } }
  jwt.query:
    - { request: *query, times: 100, expect: { allowed: 100 } }
    - { request: *query, from: 203.0.113.9, expect: { denied: 1 } }
  jwt.leeway:
    - { request: /, at: "2027-03-01T00:50", headers: { Authorization: *token }, times: 100, expect: { allowed: 100 } }
    - { request: /, at: "2027-03-01T00:50", headers: { Authorization: *token }, from: 203.0.113.9, expect: { denied: 1 } }
  tables:
    - { request: /, headers: { X-Api-Key: key-1 }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { X-Api-Key: key-2 }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.table:
    - { request: /, headers: { X-Api-Key: key-1 }, expect: { rules: [] } }
    - { request: /, headers: { X-Api-Key: made-up }, expect: { rules: [unknown] } }
  attributes.*.by:
    - { request: /, headers: { Authorization: Bearer key-3 }, times: 100, expect: { allowed: 100 } }
    - { request: /, headers: { Authorization: Bearer key-3 }, from: 203.0.113.9, expect: { denied: 1 } }
  attributes.*.column:
    - { request: /, headers: { X-Api-Key: key-1 }, expect: { rules: [address, pro] } }
    - { request: /, headers: { X-Api-Key: made-up }, expect: { rules: [address, free] } }
  headers:
    - { request: /, expect: { headers: { RateLimit-Limit: 100, RateLimit-Remaining: 99, X-RateLimit-Limit: ~ } } }
  denied:
    - { request: POST /login, times: 6, expect: { body_contains: Too many logins } }
    - { request: /, times: 100, expect: { body_contains: Too many requests } }
  denied.status:
    - { request: /, times: 101, expect: { status: 503 } }
  denied.headers:
    - { request: /, times: 101, expect: { headers: { X-Denied-By: all, X-RateLimit-Reset: ~, X-RateLimit-Limit: 100 } } }
  denied.body:
    - { request: /, times: 101, expect: { body_contains: '"limit": 100', headers: { Content-Type: application/json } } }
  count_denied:
    - { request: /, times: 103, expect: { headers: { X-Requests-Sent: 103 } } }
  denied.accept:
    - { request: /exports, headers: { Accept: text/html }, times: 6, expect: { status: 302 } }
    - { request: /, headers: { Accept: text/html }, times: 100, expect: { body_contains: <h1> } }
    - { request: /, expect: { body_contains: rate_limited } }
  denied.accept.*.body:
    - { request: /, headers: { Accept: application/xml }, times: 101, expect: { body_contains: <max>100</max> } }
  denied.accept.*.status:
    - { request: /, headers: { Accept: text/html }, times: 101, expect: { status: 503 } }
    - { request: /, expect: { status: 429 } }
  denied.accept.*.headers:
    - { request: /, headers: { Accept: text/html }, times: 101, expect: { headers: { Refresh: 60 } } }
    - { request: /, expect: { headers: { Refresh: ~ } } }
  denied.cors:
    - { request: /, headers: { Origin: "https://a.example.com" }, times: 101, expect: { headers: { Access-Control-Allow-Origin: "https://a.example.com" } } }
