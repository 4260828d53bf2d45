# Stripe: a per-second limit for each account (lower in a sandbox), with stricter limits per endpoint and for some objects.
# Facts: https://docs.stripe.com/rate-limits (September 2026 snapshot, read in December 2026).
name: stripe

client_ip: { trusted_proxies: [127.0.0.1] }
attributes:
  account: { header: X-Account }   # your gateway sets these two headers after it authenticates the API key
  mode:    { header: X-Mode }      # live or sandbox
  global:  { expr: 'mode == "live" ? 100 : 25' }
  create:  { expr: 'mode == "live" ? 30 : 5' }
  # GET /v1/charges/ch_1 and GET /v1/charges/ch_2 are the same endpoint; GET /v1/charges is a different one
  endpoint: { expr: 'request.method + " " + request.path.split("/")[2] + (request.path.split("/").size() > 3 ? "/{id}" : "")' }
  id:           { path: id }
  subscription: { form: subscription }

key: [account+mode, ip]            # sandbox requests do not count against the live account

rules:
  global:   { limits: { from: global, at_most: 100/1s, else: 25/1s }, denied: { headers: { Stripe-Rate-Limited-Reason: global-rate } } }
  endpoint: { match: /v1/, exempt: POST /v1/accounts, key: [account+mode+endpoint, ip], limits: 25/1s }

  files-read:  { match: "GET /v1/files/{rest...}", limits: 20/1s }
  files-write: { match: POST /v1/files, limits: 20/1s }
  search:      { match: "GET /v1/{resource}/search", limits: 20/1s }
  payouts:     { match: POST /v1/payouts, limits: [15/1s, 30 concurrent max=1m] }
  accounts:    { match: POST /v1/accounts, limits: { from: create, at_most: 30/1s, else: 5/1s } }

  intent:      { match: "POST /v1/payment_intents/{id}", key: [account+mode+id], limits: 1000/1h, denied: &object { headers: { Stripe-Rate-Limited-Reason: resource-specific } } }
  invoices:    { match: POST /v1/invoices, key: [account+mode+subscription], limits: [10/1m, 20/1d], denied: *object }

# A policy cannot express "500 reads for each payment this month". If you count payments yourself, a table or a header can give
# each account its quota: limits: { from: reads, at_most: 100000000/month fixed_window, else: 10000/month fixed_window }

headers: {}                        # Stripe does not report the remaining quota

denied:
  headers: { Stripe-Rate-Limited-Reason: endpoint-rate, Retry-After: ~ }
  body: '{ "error": { "type": "invalid_request_error", "code": "rate_limit" } }'
