// Package client is the Go client for a Stint cluster.
//
//	c, err := client.New(client.Config{Addrs: []string{"10.0.0.1:7070", "10.0.0.2:7070"}})
//	…
//	d, err := c.Allow(ctx, "account:42", "100/1m", "1000/1h")
//	if !d.Allowed { … d.Retry … }
//
// See docs/guides/go.md for a guide. A [Client] is also a [transport.Checker], so an
// integration such as package middleware can use a remote cluster.
//
// # Batching
//
// Each connection has one request in flight. Checks that arrive meanwhile are queued, and the next
// request carries up to 1,000 of them or 1 MiB. No timer is involved: a lone check is sent
// immediately, and the checks of a busy program share requests. In steady state a check does not
// allocate, and a request does so only where net/http parses its response.
//
// The client validates each check before queuing it, because a node would reject the whole request,
// including other callers' checks.
//
// # Holders
//
// One node holds each key, and the others forward its checks. With several addresses, the client
// remembers the holders of recent keys, and sends their checks straight there. The checks of a hot key
// stay spread over the nodes. Each rule of the middleware has a key of its own, and a check with attributes is
// remembered by those.
//
// # Failover
//
// Any node can serve any key. The client skips a node that does not respond or cannot decide, and
// probes it until it recovers. The node's checks are retried on another node within the same call
// when that is safe; see [Retry]. If no node can decide, Config.OnError selects whether checks fail
// open, fail closed, or get this process's share of their limits ([Local]). That is the only case
// in which the client allows a check by itself.
//
// # Cached denials
//
// The client caches a denial for up to one second, so a caller that keeps retrying causes no
// requests. A refund through the same client clears the key's cached denials.
//
// # Not included
//
// The client does not discover nodes: it uses only those in Config.Addrs. It uses TLS only for
// addresses that start with https://. To call other people's rate-limited APIs, see [Client.Transport].
package client
