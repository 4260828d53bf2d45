# The configuration of the guide in 0.7.0.
static_resources:
  listeners:
    - name: api
      address: { socket_address: { address: 0.0.0.0, port_value: 8080 } }
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: api
                use_remote_address: true
                upgrade_configs: [{ upgrade_type: websocket }]
                route_config:
                  virtual_hosts:
                    - name: api
                      domains: ["*"]
                      request_body_buffer_limit: 20971520
                      routes: [{ match: { prefix: / }, route: { cluster: app, timeout: 0s } }]
                http_filters:
                  - name: envoy.filters.http.ext_proc
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_proc.v3.ExternalProcessor
                      grpc_service:
                        envoy_grpc: { cluster_name: stint }
                        initial_metadata: [{ key: stint-token, value: TOKEN }, { key: stint-headers, value: metadata }]
                      failure_mode_allow: true       # fail open if no node is reachable
                      allow_mode_override: true
                      processing_mode: { response_header_mode: SKIP }
                      message_timeout: 3s
                      max_message_timeout: 60s
                      request_attributes: [source.address]
                      response_attributes: [request.size, response.flags, response.code_details, upstream.request_attempt_count]
                      metadata_options: { receiving_namespaces: { untyped: [stint] } }
                  - name: envoy.filters.http.lua     # sets the rate limit headers, which saves a second exchange
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                      default_source_code:
                        inline_string: |
                          function envoy_on_response(handle)
                            for name, value in pairs(handle:streamInfo():dynamicMetadata():get("stint") or {}) do
                              handle:headers():replace(name, value)
                            end
                          end
                  - name: envoy.filters.http.router
                    typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
  clusters:
    - name: stint
      type: STRICT_DNS
      connect_timeout: 1s
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: { http2_protocol_options: { connection_keepalive: { interval: 1s, timeout: 3s } } }
      circuit_breakers: { thresholds: [{ max_requests: 100000, max_pending_requests: 100000 }] }
      common_lb_config: { healthy_panic_threshold: { value: 0 } }    # never call a node that is down
      health_checks:
        - { timeout: 3s, interval: 1s, no_traffic_interval: 1s, unhealthy_threshold: 1, healthy_threshold: 1, grpc_health_check: {} }
      load_assignment:
        cluster_name: stint
        endpoints:
          - lb_endpoints:                            # one entry for each node
              - endpoint: { address: { socket_address: { address: stint-0, port_value: 7074 } } }
    - name: app
      type: STRICT_DNS
      load_assignment:
        cluster_name: app
        endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: app, port_value: 3000 } } } }] }]
