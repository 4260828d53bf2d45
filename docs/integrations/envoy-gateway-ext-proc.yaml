apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: { name: limits, namespace: default }
spec:
  targetRef: { group: gateway.networking.k8s.io, kind: Gateway, name: eg }
  type: JSONPatch
  jsonPatches:
    - type: type.googleapis.com/envoy.config.listener.v3.Listener
      name: default/eg/http          # NAMESPACE/GATEWAY/LISTENER
      operation:
        op: add
        jsonPath: $..http_filters    # every filter chain; with TLS, each host name has one
        path: /0
        value:
          name: envoy.filters.http.ext_proc
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ext_proc.v3.ExternalProcessor
            grpc_service: { envoy_grpc: { cluster_name: stint }, initial_metadata: [{ key: stint-token, value: TOKEN }] }
            failure_mode_allow: true
            allow_mode_override: true
            processing_mode: { response_header_mode: SKIP }
            message_timeout: 3s
            max_message_timeout: 60s
            request_attributes: [source.address]
            response_attributes: [request.size, response.flags, response.code_details, upstream.request_attempt_count]
    - type: type.googleapis.com/envoy.config.cluster.v3.Cluster
      name: stint
      operation:
        op: add
        path: ""
        value:
          name: stint
          type: STRICT_DNS
          connect_timeout: 1s
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              explicit_http_config: { http2_protocol_options: { connection_keepalive: { interval: 1s, timeout: 3s } } }
          circuit_breakers: { thresholds: [{ max_requests: 100000, max_pending_requests: 100000 }] }
          common_lb_config: { healthy_panic_threshold: { value: 0 } }
          health_checks:
            - { timeout: 3s, interval: 1s, no_traffic_interval: 1s, unhealthy_threshold: 1, healthy_threshold: 1, grpc_health_check: {} }
          load_assignment:
            cluster_name: stint
            endpoints:
              - lb_endpoints:
                  - endpoint: { address: { socket_address: { address: stint-peers.default.svc.cluster.local, port_value: 7074 } } }
    - type: type.googleapis.com/envoy.config.route.v3.RouteConfiguration
      name: default/eg/http
      operation:
        op: add
        jsonPath: "$.virtual_hosts[*].routes[?match(@.name, 'httproute/default/prompts/.*')]"
        path: /request_body_buffer_limit
        value: 20971520
