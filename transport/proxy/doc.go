// Package proxy is a rate limiting reverse proxy. It serves an API's clients, and forwards the
// requests that the policies allow to the API's backends.
//
// Package middleware enforces the policies, sets their headers, and settles costs from the
// response. This package forwards, and adds:
//   - Request sanitizing, so that the policy sees exactly what the backend receives. Hop-by-hop
//     headers, ambiguous header names and untrusted forwarding headers are removed.
//   - Least-requests load balancing with health checks, and retries where they are safe.
//   - TCP, TLS and Unix socket backends. Connections are reused, but not for another client if
//     they may hold leftover data.
//   - Limits on the messages of WebSockets and gRPC streams, which end in their own protocol.
//   - The PROXY protocol, and client certificates for the backend.
//   - Timeouts for stalled clients and backends, connection limits, and graceful shutdown.
//
// Requests and responses are streamed. The proxy works with any [transport.Checker].
package proxy
