# Binance's REST API for spot trading: weighted requests, and escalating bans for IP addresses that exceed the limit.
# Facts: https://developers.binance.com/docs/binance-spot-api-docs/rest-api/limits (read in December 2026).
name: binance

client_ip: { trusted_proxies: [127.0.0.1] }
key: [ip]                          # weights are counted per IP address, not per API key

rules:
  weight:
    match: /api/v3/
    limits: 6000/1m fixed_window
    cost: { GET /api/v3/exchangeInfo: 20, GET /api/v3/klines: 2, GET /api/v3/trades: 25, GET /api/v3/account: 20, default: 1 }
    lockout: [2m, 1h, 1d, 3d]      # Binance publishes the first and last durations; the other two are assumed
    denied: { status: 418 }
  requests: { match: /api/v3/, limits: 300000/5m fixed_window }     # RAW_REQUESTS in GET /api/v3/exchangeInfo

# Binance first responds with 429, and bans clients that keep sending. Here the first request over the limit starts the ban.

headers:
  X-MBX-USED-WEIGHT-1M: "${current}"

denied:
  headers: { Retry-After: "${retry_after}" }
  body: '{"code":-1003,"msg":"Too much request weight used; please wait."}'
