tests:
  all routes of all providers share one budget:
    - { request: POST /v1/messages, body: { max_tokens: 10 }, response: { body: { usage: { input_tokens: 900000, output_tokens: 100000 } } } }
    - { request: "POST /v1/chat/completions", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1/completions", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1/responses", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1/embeddings", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1/images/generations", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1/messages", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1beta/models/gemini:generateContent", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1beta/models/gemini:streamGenerateContent", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v1beta/interactions", body: {}, expect: { status: 429, rule: tokens } }
    - { request: "POST /v2/added/later", body: {}, expect: { status: 429, rule: tokens } }
    - { request: GET /v1/models, expect: { status: 200 } }
    - { request: POST /v1/messages/count_tokens, body: {}, expect: { status: 200 } }
  a small max_tokens does not lower what is charged:
    - request: POST /v1/chat/completions
      body: { max_tokens: 1 }
      response: { body: { usage: { prompt_tokens: 200000, completion_tokens: 50000 } } }
      times: 5
      expect: { allowed: 4 }
  a WebSocket is no way around the budget:
    - { request: GET /v1/realtime, headers: { Upgrade: WebSocket }, expect: { status: 429, rule: websockets } }
