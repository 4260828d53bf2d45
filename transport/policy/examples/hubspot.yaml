# HubSpot: each app has a ten-second burst limit, and all apps of an account share a daily quota.
# Facts: https://developers.hubspot.com/docs/developer-tooling/platform/usage-guidelines (2026 snapshot, read in December 2026).
name: hubspot

client_ip: { trusted_proxies: [127.0.0.1] }
attributes:
  account: { header: X-Account }   # your gateway sets these three headers after it authenticates the token
  app:     { header: X-App }
  plan:    { header: X-Plan }      # free, starter, professional or enterprise; public for a marketplace app

key: [account, ip]

rules:
  burst-free:   { when: { plan: { not: [professional, enterprise, public] } }, key: [account+app, ip], limits: 100/10s }
  burst-paid:   { when: { plan: [professional, enterprise] }, key: [account+app, ip], limits: 190/10s }
  burst-public: { when: { plan: public }, key: [account+app, ip], limits: 110/10s }

  # HubSpot resets the quota at midnight in the account's time zone. This policy resets it at midnight UTC.
  day-free:         { when: { plan: { not: [professional, enterprise, public] } }, limits: 250000/1d fixed_window, denied: &day { body: '{ "status": "error", "errorType": "RATE_LIMIT", "policyName": "DAILY" }' } }
  day-professional: { when: { plan: professional }, limits: 625000/1d fixed_window, denied: *day }
  day-enterprise:   { when: { plan: enterprise }, limits: 1000000/1d fixed_window, denied: *day }

  search: { match: "POST /crm/v3/objects/{type}/search", limits: 5/1s }

# An account can buy another million requests per day. Model that as an override on day-professional:
#   overrides: [{ key: { account: 42 }, limits: 1625000/1d fixed_window }]

headers:
  X-HubSpot-RateLimit-Daily: ${limit/day-*}
  X-HubSpot-RateLimit-Daily-Remaining: ${remaining/day-*}
  X-HubSpot-RateLimit-Max: ${limit/burst-*}
  X-HubSpot-RateLimit-Remaining: ${remaining/burst-*}

denied:
  body: '{ "status": "error", "errorType": "RATE_LIMIT", "policyName": "TEN_SECONDLY_ROLLING" }'
