name: stint
type: STRICT_DNS
circuit_breakers: { thresholds: [{ max_connections: 100000, max_requests: 100000, max_pending_requests: 100000 }] }
common_lb_config: { healthy_panic_threshold: { value: 0 } }
health_checks:
  - { timeout: 1s, interval: 1s, no_traffic_interval: 1s, unhealthy_threshold: 1, healthy_threshold: 1, http_health_check: { path: /readyz } }
load_assignment:
  cluster_name: stint
  endpoints:
    - lb_endpoints:                         # one entry for each node
        - endpoint: { address: { socket_address: { address: stint-0, port_value: 7070 } }, health_check_config: { port_value: 7073 } }
