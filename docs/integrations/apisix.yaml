# conf/apisix.yaml; the Admin API takes the same plugin configuration as JSON
routes:
  - uri: /*
    enable_websocket: true
    plugins:
      forward-auth:
        uri: http://127.0.0.1:7070/v1/auth
        timeout: 2000
        keepalive_pool: 32
        allow_degradation: true
        status_on_error: 503
        extra_headers: { Stint-Token: TOKEN }
        request_headers: [Accept, Content-Type, Authorization, X-Api-Key,     # add each header that the policy reads
                          X-HTTP-Method-Override, X-HTTP-Method, X-Method-Override]
        upstream_headers: [X-RateLimit-Limit, X-RateLimit-Remaining]
        client_headers: [Content-Type, Content-Length, Location, Retry-After, X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset,
                         Cache-Control, grpc-status, grpc-message, grpc-retry-pushback-ms]
      serverless-pre-function:                   # rejects requests that forward-auth cannot pass on whole
        phase: rewrite
        functions:
          - |
            return function(_, ctx)
              local headers, truncated = ngx.req.get_headers()
              if truncated then
                return 431
              end
              if headers.upgrade and tostring(headers.upgrade):lower() ~= "websocket" then
                ngx.req.clear_header("Upgrade")
                ngx.var.upstream_upgrade = ""
              end
              for _, name in ipairs(ctx.matched_route.value.plugins["forward-auth"].request_headers) do
                local value = headers[name] or ""
                if type(value) == "table" or value:find("[%z\1-\8\10-\31\127]") then
                  return 400
                end
              end
            end
    upstream:
      type: roundrobin
      nodes: { "127.0.0.1:3000": 1 }             # your application
#END
