name: envoy.filters.http.ext_authz
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
  transport_api_version: V3
  failure_mode_allow: true
  allowed_headers:                          # add each header that the policy reads; Authorization is always sent
    patterns: [{ exact: x-forwarded-for }, { exact: accept }, { exact: content-type }, { exact: x-api-key },
               { prefix: x-http-method }, { exact: x-method-override }]   # they override the method
  http_service:
    server_uri: { uri: "http://stint:7070", cluster: stint, timeout: 0.2s }
    path_prefix: /v1/auth
    authorization_request:
      headers_to_add: [{ key: stint-token, value: TOKEN }]
    authorization_response:
      allowed_client_headers_on_success: { patterns: [{ prefix: x-ratelimit- }] }
