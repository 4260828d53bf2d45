# Anthropic's Messages API: requests, input tokens and output tokens per minute, for each organization and model class.
# Facts: https://platform.claude.com/docs/en/api/rate-limits (2026 snapshot, read in December 2026).
name: anthropic

client_ip: { trusted_proxies: [127.0.0.1] }
attributes:
  organization: { header: X-Organization }   # your gateway sets these two headers after it authenticates the API key
  tier:  { header: X-Tier }                  # start, build or scale
  model: { json: model }
  class: { expr: 'model.split("-")[1] + "-" + model.split("-")[2]' }     # claude-opus-4-8 and claude-opus-4-5 are both opus-4
  requests:     { expr: '{"build": 5000, "scale": 10000}[tier]' }
  input:        { expr: '{"build": 5000000, "scale": 10000000}[tier]' }
  output:       { expr: '{"build": 1000000, "scale": 2000000}[tier]' }
  fable-input:  { expr: '{"build": 1500000, "scale": 4000000}[tier]' }
  fable-output: { expr: '{"build": 300000, "scale": 800000}[tier]' }
  shared:       { expr: '{"build": 2000, "scale": 4000}[tier]' }

key: [organization+class, ip]

rules:
  requests-each: { match: &chat POST /v1/messages, when: &most { model: { not: claude-fable-* } }, limits: { from: requests, at_most: 10000/1m token_bucket, else: 1000/1m token_bucket } }
  input-each:                      # tokens read from the cache do not count
    match: *chat
    when: *most
    limits: { from: input, at_most: 10000000/1m token_bucket, else: 2000000/1m token_bucket }
    cost: &input                   # reserves a token for every 4 bytes until the response arrives
      expr: request.size / 4
      default: 1000
      max: 200000
      answer: { json: [usage.input_tokens, usage.cache_creation_input_tokens] }
  output-each:                     # counts generated tokens, not max_tokens, so a request can start while one token remains
    match: *chat
    when: *most
    limits: { from: output, at_most: 2000000/1m token_bucket, else: 400000/1m token_bucket }
    cost: &output { answer: { json: usage.output_tokens } }

  requests-fable: { match: *chat, when: &fable { model: claude-fable-* }, limits: { from: shared, at_most: 4000/1m token_bucket, else: 1000/1m token_bucket } }
  input-fable:    { match: *chat, when: *fable, limits: { from: fable-input, at_most: 4000000/1m token_bucket, else: 500000/1m token_bucket }, cost: *input }
  output-fable:   { match: *chat, when: *fable, limits: { from: fable-output, at_most: 800000/1m token_bucket, else: 100000/1m token_bucket }, cost: *output }

  batches: { match: "/v1/messages/batches/{rest...}", key: [organization, ip], limits: { from: shared, at_most: 4000/1m token_bucket, else: 1000/1m token_bucket } }
  all:     { match: *chat, key: [organization, ip], limits: 50000/1m }     # not a published limit: caps callers that spoof model names

# A policy cannot limit the number of queued batch requests, because they keep running after the response is sent.

headers:
  anthropic-ratelimit-requests-limit: ${limit/requests-*}
  anthropic-ratelimit-requests-remaining: ${remaining/requests-*}
  anthropic-ratelimit-requests-reset: ${reset_time/requests-*}
  anthropic-ratelimit-input-tokens-remaining: ${remaining/input-*}
  anthropic-ratelimit-output-tokens-remaining: ${remaining/output-*}

denied:
  body: '{ "type": "error", "error": { "type": "rate_limit_error", "message": "more than the limit ${rule} allows" } }'
