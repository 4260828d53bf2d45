# Kraken's REST API for spot trading: each call increments a counter that decays over time.
# Facts: https://docs.kraken.com/exchange/guides/rest/ratelimits and https://docs.kraken.com/exchange/guides/general/ratelimits
# (2026 snapshots, read in December 2026).
name: kraken

client_ip: { trusted_proxies: [127.0.0.1] }
attributes:
  client: { header: X-Client }     # your gateway sets these three headers after it authenticates the API key
  key:    { header: X-Key }
  tier:   { header: X-Tier }
  pair:   { form: pair }           # such as XBTUSD

key: [key, ip]

rules:
  # A counter with a maximum of 15 that decays by 1 every 3 seconds is a token bucket with a burst of 15 and a rate of 1/3s.
  starter:
    match: &calls POST /0/private/
    exempt: &trading [POST /0/private/AddOrder, POST /0/private/CancelOrder]      # trading calls have a separate counter
    when: &starter { tier: { not: [intermediate, pro] } }
    limits: 1/3s token_bucket burst=15
    cost: &history { POST /0/private/Ledgers: 2, POST /0/private/QueryLedgers: 2, POST /0/private/TradesHistory: 2 }
  intermediate: { match: *calls, exempt: *trading, when: { tier: intermediate }, limits: 1/2s token_bucket burst=20, cost: *history }
  pro:          { match: *calls, exempt: *trading, when: { tier: pro }, limits: 1/1s token_bucket burst=20, cost: *history }

  # New orders are counted per client and currency pair.
  orders-starter:      { match: &order POST /0/private/AddOrder, when: *starter, key: [client+pair], limits: 1/1s token_bucket burst=60 }
  orders-intermediate: { match: *order, when: { tier: intermediate }, key: [client+pair], limits: 234/100s token_bucket burst=125 }
  orders-pro:          { match: *order, when: { tier: pro }, key: [client+pair], limits: 375/100s token_bucket burst=180 }
  orders:              { match: *order, key: [client, ip], limits: 6000/1m }     # not a published limit: caps callers that spoof pairs

# A policy cannot express the cost of canceling an order: 8 within 5 seconds, and less as the order ages. The request contains
# neither the pair nor the age. The service that cancels the order knows both, and can call /v1/check with `hits`.

headers: {}                        # Kraken sends no rate limit headers

denied:                            # Kraken sends this body with status 200
  body: '{ "error": ["EAPI:Rate limit exceeded"] }'
