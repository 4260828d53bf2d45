# Examples that docs/reference does not print. Like those that it does, they assume the keys in policy.md.

# An example of each policy key that has only a row in a table. steps.yaml runs them.
keys:
  name: |
    name: shop
  limits: |
    rules:
      search: { match: /search, limits: [10/1s, 1000/1d] }   # both must allow the request
      status: { match: /status, limits: unlimited }          # no rule counts these requests
      legacy: { match: /v0/, limits: blocked }               # every request is denied
  ignore_case: |
    ignore_case: false
    rules:
      verify: { match: POST /verify, limits: 5/1m }   # does not count POST /Verify
  per: |
    rules:
      chat: { match: /ws, per: message, limits: 20/1s }   # the 21st message in a second ends the stream
  regions: |
    rules:
      quota:    { limits: 10000/1d }                                # for all regions together
      capacity: { key: everyone, limits: 5000/1s, regions: local }   # for each region
  on_split: |
    rules:
      sms: { match: POST /sms, limits: 90/1m, on_split: share }
  overrides.key: |
    rules:
      all:
        limits: 5/1m
        overrides: [{ key: { ip: 203.0.113.0/24 }, limits: 50/1m }]
  overrides.limits: |
    rules:
      all:
        limits: 5/1m
        overrides: [{ key: { ip: 203.0.113.9 }, limits: unlimited }]
  overrides.until: |
    rules:
      all:
        limits: 5/1m
        overrides: [{ key: { ip: 203.0.113.9 }, limits: 50/1m, until: 2027-06-30 }]
  domain: |
    name: messages
    domain: messaging_v2   # as in the filter's configuration
  descriptor.together: |
    rules:
      files: { descriptor: [{ together: "path=/files/*" }], limits: 100/1m }   # for all files together
  replaces: |
    rules:
      user:    { descriptor: [user], limits: 10/1m }
      partner: { descriptor: [plan=partner, user], limits: 100/1m, replaces: user }
  envoy_name: |
    rules:
      user: { descriptor: [user], limits: 10/1m, envoy_name: per_user }
  notify.url: |
    notify:
      - { url: "http://10.0.0.8:9000/events", secret_file: webhook-secret }
  notify.secret_file: |
    notify:
      - { url: "https://hooks.example.com/limits", secret_file: /etc/stint/webhook-secret }
  notify.at: |
    notify:
      - url: https://hooks.example.com/limits
        secret_file: webhook-secret
        at: [50%, 90%, denied, recovered]
  attributes.*.header: |
    attributes: { user: { header: X-User-Id } }   # X-User-Id: 42
    key: [user, ip]
  attributes.*.bearer: |
    attributes: { token: { bearer: Authorization } }   # Authorization: Bearer abc
    key: [token, ip]
  attributes.*.basic: |
    attributes: { user: { basic: Authorization } }   # curl -u ann:password
    key: [user, ip]
  attributes.*.basic_password: |
    attributes: { api_key: { basic_password: Authorization } }   # curl -u api:KEY
    key: [api_key, ip]
  attributes.*.scheme: |
    attributes: { token: { header: Authorization, scheme: Token } }   # Authorization: Token abc
    key: [token, ip]
  attributes.*.query: |
    attributes: { api_key: { query: key } }   # /maps?key=abc
    key: [api_key, ip]
  attributes.*.cookie: |
    attributes: { session: { cookie: sid } }   # Cookie: sid=abc
    key: [session, ip]
  attributes.*.path: |
    attributes: { channel: { path: id } }
    rules:
      address: { key: [ip], limits: 6000/1m }
      posts: { match: "POST /channels/{id}", key: [channel], limits: 100/1m }
  attributes.*.json: |
    attributes: { phone: { json: to.phone } }   # {"to": {"phone": "2065550100"}}
    rules:
      address: { key: [ip], limits: 6000/1m }
      sms: { match: POST /sms, key: [phone, ip], limits: 100/1d }
  attributes.*.form: |
    attributes: { phone: { form: to } }   # to=2065550100&text=hello
    rules:
      address: { key: [ip], limits: 6000/1m }
      sms: { match: POST /sms, key: [phone, ip], limits: 100/1d }
  attributes.*.ip: |
    attributes: { net: { ip: 24/48 } }
    key: [net]
  attributes.*.descriptor: |
    attributes: { user: { descriptor: user_id } }   # user_id=42
    key: [user, ip]
  attributes.*.claim: |
    jwt: { issuer: "https://id.example.com/", audience: api }
    attributes: { org: { claim: org.id } }   # {"sub": "ann", "org": {"id": "acme"}}
    key: [org, ip]
  attributes.*.certificate: |
    attributes: { service: { certificate: common_name } }   # CN=billing
    key: [service, ip]
  attributes.*.expr: |
    attributes:
      shop: { expr: 'request.host.split(".")[0]' }   # acme, for acme.example.com
    key: [shop, ip]
  attributes.*.lower: |
    attributes: { email: { json: email, lower: true } }
    rules:
      address: { key: [ip], limits: 6000/1m }
      login: { match: POST /login, key: [email, ip], limits: 100/1d }
  client_ip.headers: |
    client_ip: { trusted_proxies: [10.0.0.0/8], headers: [X-Real-IP] }
  client_ip.ipv6_prefix: |
    client_ip: { trusted_proxies: [], ipv6_prefix: 56 }
  jwt.issuer: |
    jwt: { issuer: "https://login.microsoftonline.com/{tenantid}/v2.0", audience: api }
    attributes: { tenant: { claim: tid } }
    key: [tenant, ip]
  jwt.audience: |
    jwt: { issuer: "https://id.example.com/", audience: [api, mobile], jwks_file: keys.json }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.jwks_url: |
    jwt: { issuer: "https://id.example.com/", audience: api, jwks_url: "https://id.example.com/keys" }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.jwks_file: |
    jwt: { issuer: "https://id.example.com/", audience: api, jwks_file: keys.json }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.secret_file: |
    jwt: { issuer: "https://id.example.com/", audience: api, secret_file: /etc/stint/jwt.secret }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.algorithm: |
    jwt: { issuer: "https://id.example.com/", audience: api, algorithm: PS256 }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.header: |
    jwt: { issuer: "https://id.example.com/", audience: api, jwks_file: keys.json, header: X-Id-Token }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.cookie: |
    jwt: { issuer: "https://id.example.com/", audience: api, jwks_file: keys.json, cookie: session }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.query: |
    jwt: { issuer: "https://id.example.com/", audience: api, jwks_file: keys.json, query: access_token }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.leeway: |
    jwt: { issuer: "https://id.example.com/", audience: api, jwks_file: keys.json, leeway: 1h }
    attributes: { user: { claim: sub } }
    key: [user, ip]
  jwt.signer: |
    jwt:
      issuer: https://id.example.com/
      audience: CLIENT
      signer: arn:aws:elasticloadbalancing:eu-west-1:123456789012:loadbalancer/app/web/50dc6c495c0c9188
    attributes: { user: { claim: sub } }
    key: [user, ip]
  limits.at_most: |
    attributes: { quota: { header: X-Quota } }
    rules:
      all: { limits: { from: quota, at_most: 500/day fixed_window, else: 10/day fixed_window } }
  limits.else: |
    attributes: { quota: { header: X-Quota } }
    rules:
      all: { limits: { from: quota, at_most: 1000/1m, else: 10/1m } }   # 10 without X-Quota
  lockout.for: |
    rules:
      login: { match: POST /login, limits: 5/1m, lockout: { for: 15m } }   # the same as lockout: 15m
  lockout.reset: |
    rules:
      login: { match: POST /login, limits: 5/1d, lockout: { for: 15m, reset: true } }
  fair.by: |
    attributes: { org: { header: X-Org }, user: { header: X-User-Id } }
    rules:
      all: { key: [org, ip], limits: 100/1m, fair: { by: user } }
  fair.weight: |
    attributes: { tenant: { header: X-Tenant }, seats: { header: X-Seats } }
    rules:
      capacity: { key: everyone, limits: 1000/1s, fair: { by: tenant, weight: seats } }
  fair.headroom: |
    attributes: { tenant: { header: X-Tenant } }
    rules:
      capacity: { key: everyone, limits: 100/1m, fair: { by: tenant, headroom: 25% } }
  cost.header: |
    rules:
      points: { limits: 1000/1m, cost: { header: X-Cost } }   # X-Cost: 25 spends 25
  cost.query: |
    rules:
      rows: { limits: 1000/1m, cost: { query: per_page, default: 20 } }   # ?per_page=50 spends 50
  cost.json: |
    rules:
      images: { match: POST /images, limits: 100/1h, cost: { json: options.n } }
  cost.form: |
    rules:
      prints: { match: POST /print, limits: 100/1h, cost: { form: copies } }   # copies=5 spends 5
  cost.expr: |
    rules:
      mail: { match: POST /send, limits: 100/1h, cost: { expr: size(items(request.json.to)) } }
  cost.default: |
    rules:
      rows: { limits: 1000/1m, cost: { query: per_page, default: 20 } }   # without per_page: 20
  cost.max: |
    rules:
      rows: { limits: 1000/1m, cost: { query: per_page, default: 20, max: 100 } }
  outcomes.count: |
    rules:
      errors: { limits: 20/1m, outcomes: { count: 4xx } }   # the same as outcomes: 4xx
  outcomes.not: |
    rules:
      quota: { limits: 100/1d, outcomes: { not: 5xx } }   # your own errors are free
  outcomes.clear: |
    attributes: { email: { json: email, lower: true } }
    rules:
      address: { key: [ip], limits: 6000/1m }
      login: { match: POST /login, key: [email+ip], limits: 5/15m, outcomes: { count: 401, clear: 200 } }
  outcomes.reserve: |
    rules:
      scans: { limits: 10/1m, outcomes: { count: 404, reserve: false } }
  cost.answer.header: |
    rules:
      points: { limits: 1000/1h, cost: { default: 0, answer: { header: X-Query-Cost } } }
  cost.answer.json: |
    rules:
      tokens:
        limits: 10000/1m
        cost: { default: 500, answer: { json: [usage.input_tokens, usage.output_tokens] } }
  cost.answer.size: |
    rules:
      downloads: { limits: 100/1d, cost: { answer: { size: MB } } }   # 100 MB a day
  cost.answer.expr: |
    rules:
      tokens:
        limits: 10000/1m
        cost: { default: 500, answer: { expr: response.tokens.input + 4 * response.tokens.output } }
  attributes.*.table: |
    tables: { customers: customers.csv }
    attributes:
      api_key: { header: X-Api-Key }
      known:   { table: customers, by: api_key }
    rules:
      unknown: { when: { known: { not: true } }, limits: 10/1m }
  attributes.*.by: |
    tables: { customers: customers.csv }
    attributes:
      api_key:  { bearer: Authorization }
      customer: { table: customers, by: api_key, column: customer }
    key: [customer, ip]
  attributes.*.column: |
    tables: { customers: customers.csv }
    attributes:
      api_key: { header: X-Api-Key }
      plan:    { table: customers, by: api_key, column: plan }
    rules:
      address: { key: [ip], limits: 6000/1m }
      pro:  { when: { plan: pro }, key: [api_key], limits: 1000/1m }
      free: { when: { plan: { not: pro } }, limits: 10/1m }
  tables.*.refresh: |
    tables:
      partners: { url: "https://app.example.com/partner-ips.txt", refresh: 5m }
    attributes: { partner: { table: partners, by: ip } }
    exempt: { partner: true }
  tables.*.token_file: |
    tables:
      partners: { url: "https://app.example.com/partner-ips.txt", token_file: export.token }
    attributes: { partner: { table: partners, by: ip } }
    exempt: { partner: true }
  tables.*.local_copy: |
    tables:
      partners: { url: "https://app.example.com/partner-ips.txt", local_copy: partner-ips.txt }
    attributes: { partner: { table: partners, by: ip } }
    exempt: { partner: true }
  tables.*.paginated: |
    tables:
      partners: { url: "https://app.example.com/partner-ips.txt", paginated: false }
    attributes: { partner: { table: partners, by: ip } }
    exempt: { partner: true }
  count_denied: |
    count_denied: true
    headers: { X-Requests-Sent: "${current}" }
  denied.status: |
    denied: { status: 503 }
  denied.headers: |
    denied:
      headers: { Retry-After: "${retry_after}", X-Denied-By: "${rule}", X-RateLimit-Reset: ~ }
  denied.body: |
    denied:
      body: '{ "detail": "Rate limit exceeded", "limit": ${limit} }'
  denied.accept.*.body: |
    denied:
      accept:
        application/xml: { body: "<error><max>${limit}</max></error>" }
  denied.accept.*.status: |
    denied:
      accept:
        text/html: { status: 503, body: <h1>We are busy</h1> }   # programs still get 429
  denied.accept.*.headers: |
    denied:
      accept:
        text/html: { headers: { Refresh: 60 }, body: <h1>This page reloads in a minute</h1> }
  customer_page.provider: |
    customer_page: { provider: Acme Maps }
  customer_page.customer: |
    tables: { customers: customers.csv }
    attributes:
      api_key: { header: X-Api-Key }
      company: { table: customers, by: api_key, column: customer }
    key: [api_key, ip]
    customer_page: { customer: company }
  customer_page.rules: |
    rules:
      geo: { match: /geocode, limits: 1000/1d }
    customer_page:
      rules: { geo: { title: Geocoding, unit: lookups } }
  customer_page.rules.*.title: |
    customer_page:
      rules: { all: { title: API calls } }
  customer_page.rules.*.unit: |
    customer_page:
      rules: { all: { title: Model usage, unit: tokens } }
  customer_page.rules.*.hits_per_unit: |
    rules:
      spend: { limits: 5000/month fixed_window, cost: 2 }   # in cents
    customer_page:
      rules: { spend: { title: Spending, unit: USD, hits_per_unit: 100 } }
  when.not: |
    attributes: { plan: { header: X-Plan } }
    rules:
      paid: { when: { plan: [pro, team] }, limits: 1000/1m }
      free: { when: { plan: { not: [pro, team] } }, limits: 10/1m }

# Examples of what the text describes. They must load without warnings.
others:
  - |
    tables: { partners: partner-ips.txt }
    attributes: { partner: { table: partners, by: ip } }
    exempt: { partner: true }
  - |
    headers:
      X-RateLimit-Limit: ${limit}
      X-RateLimit-Remaining: ${remaining}
      X-RateLimit-Reset: ${reset_unix_decimal}
      X-RateLimit-Reset-After: ${reset_decimal}
      X-RateLimit-Bucket: ${rule}
    denied:
      body: '{ "message": "Too many requests", "retry_after": ${retry_after_decimal}, "global": false }'
  - |
    attributes: { plan: { header: X-Plan } }
    headers: { X-RateLimit-Remaining: "${remaining}", X-RateLimit-Plan: "${plan}" }
    denied:
      body: '{ "detail": "The ${plan} plan allows ${limit} requests" }'
  - |
    rules:
      cart:
        match: /shop.Cart/
        limits: 100/1m
        denied:
          status: 200
          headers: { grpc-status: 8, grpc-message: "100 requests a minute" }
  - |
    denied:
      body: '{ "detail": "Rate limit exceeded", "retry_after": ${retry_after} }'
  - |
    name: shop
    client_ip: { trusted_proxies: [private] }      # trust X-Forwarded-For from private addresses
    attributes: { user: { header: X-User-Id } }    # your gateway sets this header
    key: [user, ip]                                # count per user, or per IP address if there is no user
    rules:
      all:    { limits: [100/1m, 5000/1d] }        # without match, a rule applies to every request
      login:  { match: POST /login, key: [ip], limits: 10/15m }
      status: { match: /status/, limits: unlimited }
