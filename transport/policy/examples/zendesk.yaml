# Zendesk's Support API: each account has a per-minute limit that depends on its plan, and some endpoints have lower limits.
# Facts: https://developer.zendesk.com/api-reference/introduction/rate-limits/ (September 2026 snapshot, read in December 2026).
name: zendesk

client_ip: { trusted_proxies: [127.0.0.1] }
attributes:
  account: { header: X-Account }   # your gateway sets these three headers after it authenticates the caller
  agent:   { header: X-Agent }
  plan:    { header: X-Plan }
  minute:  { expr: '{"growth": 400, "professional": 400, "enterprise": 700, "enterprise-plus": 2500}[plan]' }
  api:     { expr: 'request.path.startsWith("/api/v2/help_center/") ? "help-center" : "support"' }
  id:      { path: id }            # the value of the {id} wildcard in a pattern

key: [account, ip]

rules:
  spikes: { limits: 100000/1m }
  plan:                            # the help center has the same limit but a separate counter
    key: [account+api, ip]
    limits: { from: minute, at_most: 2500/1m, else: 200/1m }

  # Every path works with and without .json. The longer form comes first, so that {id} is the same in both.
  tickets-far:   { match: [GET /api/v2/tickets.json, GET /api/v2/tickets], when: 'int(request.query.page.orValue("1")) > 500', limits: 50/1m }
  ticket:        { match: &ticket ["PUT /api/v2/tickets/{id}.json", "PUT /api/v2/tickets/{id}"], key: [agent+id], limits: 30/10m }       # per agent and ticket
  tickets:       { match: *ticket, limits: 100/1m }
  exports:       { match: GET /api/v2/incremental/, limits: 10/1m }
  view:          { match: ["GET /api/v2/views/{id}/execute.json", "GET /api/v2/views/{id}/execute"], key: [agent+id], limits: 5/1m }
  user:          { match: &user ["PUT /api/v2/users/{id}.json", "PUT /api/v2/users/{id}"], key: [account+id], limits: 5/1m }
  users:         { match: *user, limits: 1/1s }
  organization:  { match: ["PUT /api/v2/organizations/{id}.json", "PUT /api/v2/organizations/{id}"], key: [account+id], limits: 5/1m }
  search-export: { match: [GET /api/v2/search/export.json, GET /api/v2/search/export], limits: 100/1m }
  conversations: { match: ["POST /api/v2/tickets/{id}/side_conversations.json", "POST /api/v2/tickets/{id}/side_conversations/{rest...}"], limits: 300/10m }

# A policy cannot limit the queue to 30 jobs, because they keep running after the response. The job runner can call /v1/check
# with the concurrency limit "30 concurrent max=1h".

headers:
  X-Rate-Limit: ${limit/plan}
  X-Rate-Limit-Remaining: ${remaining/plan}
  ratelimit-reset: ${reset/plan}
