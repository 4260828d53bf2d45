# A Stint policy: how callers are identified, and their limits.
#   stint policy check FILE            validates and summarizes it
#   stint policy try FILE GET /items   simulates requests against it
#   stint serve --policy FILE          enforces it
#   stint verify URL                   tests it through your gateway
name: my-api                       # renaming the policy resets all of its counters

client_ip:
  trusted_proxies: [127.0.0.1]     # your gateways and load balancers, which report the client IP address; [] if you have none

key: [ip]                          # count per client IP address

# To count per user, write key: [user, ip], and choose a source that clients cannot forge:
# attributes:
#   user: { application: true }    # your application's middleware supplies it
#   user: { header: X-User-Id }    # or your gateway sets it, and removes the client's

rules:                             # every matching rule applies; a denied request counts against none
  all:                             # without match, a rule applies to every request
    limits: [100/1m, 5000/1d]      # COUNT/WINDOW; a sliding window unless you write 5000/1d fixed_window
  login:
    match: POST /login             # [METHOD ][HOST]/[PATH], as in Go's http.ServeMux
    key: [ip]                      # per IP address, because the caller is not logged in yet
    limits: 10/15m
