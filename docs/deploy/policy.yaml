# Each client IP address gets 600 requests and 10 logins per minute. Validate changes with `stint policy check`.
name: api
client_ip:
  # Your gateways and HTTP load balancers, or [] if clients connect directly.
  trusted_proxies: [127.0.0.1]
key: [ip]
rules:
  all:   { limits: 600/1m }
  login: { match: POST /login, limits: 10/1m }
