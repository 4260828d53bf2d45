# Airtable's web API: a caller that exceeds a limit is locked out for 30 seconds.
# Facts: https://airtable.com/developers/web/api/rate-limits (read in December 2026).
name: airtable

client_ip: { trusted_proxies: [127.0.0.1] }
attributes:
  base: { path: base }             # such as appLkNDICXNqxSDhG
  user: { header: X-User }         # set by your gateway after it authenticates the token

key: [user, ip]

rules:
  base:
    match: ["/v0/meta/bases/{base}/{rest...}", "/v0/bases/{base}/", "/v0/{base}/"]
    when: { base: "app*" }         # /v0/meta/whoami belongs to no base
    key: [base]
    limits: 5/1s
    lockout: 30s
  user: { limits: 50/1s, lockout: 30s }

headers: {}                        # Airtable documents no rate limit headers

denied:
  body: '{ "errors": [{ "error": "RATE_LIMIT_REACHED", "message": "Rate limit exceeded. Please try again later" }] }'
