name: api
attributes:
  user:  { header: X-User-Id }
  email: [{ json: email }, { form: email }]
key: [user]
rules:
  two:     { match: /v1/two, key: [user, ip], limits: 2/1h }
  account: { match: POST /v1/account, key: [email], limits: 2/1h }
  upload:  { match: POST /v1/upload, key: [email], limits: 1000/1h, cost: { expr: "(request.size + 999) / 1000" } }
  guess:   { match: GET /v1/guess, limits: 5/1h, outcomes: 401 }
  slot:    { match: /v1/slot, limits: 1 concurrent max=5s }
  queue:   { match: GET /v1/queue, limits: 1 concurrent max=5m, delay: 30s }
  header:  { match: GET /v1/header, limits: 100/1h, cost: { default: 10, answer: { header: X-Cost } } }
  size:    { match: GET /v1/size, limits: 100000/1h, cost: { default: 1, answer: { size: KB } } }
  chat:    { match: GET /v1/chat, limits: 10000/1h, cost: { default: 100, answer: { expr: response.tokens.total } } }
