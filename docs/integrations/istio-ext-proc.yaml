apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: limits, namespace: istio-system }
spec:
  workloadSelector: { labels: { istio: ingressgateway } }
  configPatches:
    - applyTo: HTTP_FILTER
      match:
        context: GATEWAY
        listener: { filterChain: { filter: { name: envoy.filters.network.http_connection_manager, subFilter: { name: envoy.filters.http.router } } } }
      patch:
        operation: INSERT_BEFORE
        value:
          name: envoy.filters.http.ext_proc
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ext_proc.v3.ExternalProcessor
            grpc_service:
              envoy_grpc: { cluster_name: "outbound|7074||stint.default.svc.cluster.local", authority: stint }
              initial_metadata: [{ key: stint-token, value: TOKEN }]
            failure_mode_allow: true
            allow_mode_override: true
            processing_mode: { response_header_mode: SKIP }
            message_timeout: 3s
            max_message_timeout: 60s
            request_attributes: [source.address]
            response_attributes: [request.size, response.flags, response.code_details, upstream.request_attempt_count]
    - applyTo: HTTP_ROUTE
      match: { context: GATEWAY, routeConfiguration: { vhost: { route: { name: prompts } } } }
      patch: { operation: MERGE, value: { request_body_buffer_limit: 20971520 } }
    - applyTo: CLUSTER
      match: { context: GATEWAY, cluster: { service: stint.default.svc.cluster.local, portNumber: 7074 } }
      patch:
        operation: MERGE
        value:
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              explicit_http_config: { http2_protocol_options: { connection_keepalive: { interval: 1s, timeout: 3s } } }
