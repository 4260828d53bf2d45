name: budget
client_ip: { trusted_proxies: [127.0.0.1] }
key: [ip]
tables: { prices: prices.csv }
attributes:
  customer:     { header: X-Customer }
  # The model can be in the path: /v1beta/models/small:generateContent, /openai/deployments/small/embeddings.
  in_path:      { expr: 'request.path.split("/models/", 2)[1]' }
  in_route:     { expr: 'request.path.split(request.path.contains("/engines/") ? "/engines/" : "/deployments/", 2)[1]' }
  # Docker Model Runner has no model in /engines/v1/embeddings or /engines/vllm/v1/embeddings.
  # A deployment's name can have slashes, so it ends where the operation begins.
  deployment:
    expr: >-
      request.path.matches("/engines/([^/]+/)?v1/") && !request.path.contains("/deployments/") ? "" :
      in_route.split("/chat/", 2)[0].split("/completions", 2)[0].split("/embeddings", 2)[0]
      .split("/responses", 2)[0].split("/images/", 2)[0].split("/audio/", 2)[0]
  path_model:   { expr: 'in_path.contains(":") ? in_path.substring(0, in_path.lastIndexOf(":")) : deployment' }
  body_model:   [{ json: model }, { form: model }]
  # These have the highest price: a tuned model, an endpoint of Vertex or Bedrock, a route spelled as /Models/,
  # and a second model in the URL. A second one in the body needs the row PATH+BODY.
  model:
    expr: >-
      request.path.matches("(?i)/tunedModels/|/endpoints/[^/]+:|/model/.+/(invoke|converse)") ||
      request.path.matches("(?i)/(models|engines|deployments)/") != request.path.matches("/(models|engines|deployments)/") ||
      (has(deployment) && deployment != path_model) ||
      (has(request.query.model) && request.query.model != body_model) ? "" :
      has(path_model) && has(body_model) && body_model != path_model && body_model != "models/" + path_model
      ? path_model + "+" + body_model : path_model.orValue(body_model)
  input_price:  { table: prices, by: model, column: input }
  output_price: { table: prices, by: model, column: output }
rules:
  spend:
    key: [customer, ip]
    limits: 5000000/month fixed_window
    exempt:                   # these use no tokens
      - GET,DELETE,OPTIONS /
      - POST /v1/messages/count_tokens
      - POST /v1/responses/input_tokens
      - POST /{version}/models/{model}:countTokens
      - PATCH /{version}/cachedContents/{name}
      - POST /v1/chat/completions/chatcmpl-{id}
      - POST /v1/moderations
      - POST /v1/content_provenance_checks
      - POST /v1/files
      - POST /upload/{version}/files
      - POST /{version}/files:register
      - POST /v1/uploads/{rest...}
      - POST /v1/vector_stores/{rest...}
      - POST /v1/skills/{rest...}
      - POST /v1/conversations/{rest...}    # remove this for Mistral, whose conversations run a model
      - POST /{version}/{jobs}/{id}/cancel
      - POST /v1/fine_tuning/jobs/{id}/cancel
      - POST /v1/evals/{id}/runs/{run}/cancel
      - POST /v1/messages/batches/{id}/cancel
      - POST /{version}/batches/{id}:cancel
    denied: { headers: { X-Should-Retry: "false" } }
    cost:
      expr: request.size / 4 * double(input_price.orValue("3")) + 100000      # the prompt, and $0.10 for the output
      max: 1000000
      answer:
        expr: >-
          response.tokens.input * double(input_price.orValue("3")) +
          response.tokens.output * double(output_price.orValue("15"))
  # These responses have no token count, so they would not be invoiced.
  uncounted:
    match: POST /
    exempt: [POST /v1/fim/completions, POST /v1/agents/completions]   # Mistral always reports tokens
    # The last two lines require the exact names: Stint also reads Include_Usage, which your API may ignore.
    when: >-
      request.path.matches("(?i)/completions/?$") && request.json.stream && !(
      request.json.stream_options.include_usage &&
      items(request.json)[0].exists(name, name == "stream_options") &&
      request.json.stream_options.exists(name, name == "include_usage"))
    limits: blocked
    denied: { status: 400, body: "To stream, set stream_options.include_usage to true." }
  background:
    match: [POST /v1/responses, "POST /{version}/interactions"]
    when: request.json.background
    limits: blocked
    denied: { status: 403, body: "Background requests are not available." }
  # The table has no price for a faster tier, or for a second model in one request.
  premium:
    match: POST /
    when: >-
      request.path.matches("(?i)(completions|responses|compact|messages|interactions|generateContent)/?$") &&
      request.size < 20000000 && (
      request.json.service_tier in ["priority", "fast", "ultrafast"] || request.json.serviceTier == "priority" ||
      request.json.speed == "fast" || size(request.json.fallbacks) > 0 ||
      request.json.tools.exists(tool, tool.type.contains("advisor")))
    limits: blocked
    denied: { status: 403, body: "Faster tiers, fallbacks and advisors are not available." }
  batches:
    match:
      - POST /v1/batches
      - POST /v1/messages/batches
      - POST /{version}/models/{model}:batchGenerateContent
      - POST /{version}/models/{model}:asyncBatchEmbedContent
    limits: blocked
    denied: { status: 403, body: "Batches are not available." }
  # Media and agents that are not priced by the tokens of a response, and settings. This rule denies only POST.
  unmetered:
    match: POST /
    exempt:
      - POST /v1/agents/completions
      - POST /v1/fine_tuning/jobs/{id}/cancel
      - POST /v1/evals/{id}/runs/{run}/cancel
    when: >-
      request.path.matches("(?i)/audio/(speech|translations|voice)|:predictLongRunning$|/fileSearchStores") ||
      request.path.matches("(?i)/(auth_tokens|tunedModels|tuningJobs|batchPredictionJobs)$") ||
      request.path.matches("^/v1/projects/.*/roles") ||
      (request.path.matches("^/v1(alpha|beta1?)?/") && request.path.split("/", 4)[2] in [
      "videos", "realtime", "live", "containers", "evals", "fine_tuning", "chatkit", "assistants", "threads",
      "agents", "sessions", "deployments", "dreams", "environments", "memory_stores", "vaults", "tunnels",
      "organization", "organizations", "compliance", "user_profiles", "webhook_endpoints",
      "triggers", "credentials", "webhooks", "voices"])
    limits: blocked
    denied: { status: 403, body: "This route is not available." }
  websockets:
    when: has(request.headers.upgrade) && request.headers.upgrade.lowerAscii().contains("websocket")
    limits: blocked
customer_page:
  rules: { spend: { title: Model usage, unit: USD, hits_per_unit: 1000000 } }
