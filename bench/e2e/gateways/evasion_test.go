//go:build e2e

package gateways

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// A client that has spent its limit tries to get past the gateway. It may be denied or refused in
// any way, but must never reach the application.

// forgedHeaders claim another address, request or token, by name.
func forgedHeaders() map[string][]string {
	all := map[string][]string{}
	for _, line := range []string{
		"X-Forwarded-For: 198.51.100.1", "X-Forwarded-For: 10.0.0.1", "X-Forwarded-For: unknown", "X-Forwarded-For: ,", "X-Forwarded-For:",
		"X_Forwarded_For: 198.51.100.1", "X-Real-IP: 198.51.100.1", "Forwarded: for=198.51.100.1;host=other.example.com",
		"X-Envoy-External-Address: 198.51.100.1", "X-Envoy-Original-Path: /about", "X-Envoy-Auth-Partial-Body: true",
		"X-Envoy-Upstream-Rq-Timeout-Ms: 1", "Grpc-Timeout: 1n",
		"X-Forwarded-Method: GET", "X-Original-Method: GET", "X-Forwarded-Uri: /about", "X-Original-URI: /about", "X-Forwarded-Prefix: /about",
		"X-Original-URL: http://other.example.com/about", "X-Forwarded-Host: other.example.com", "X-Original-Host: other.example.com",
		"X-Forwarded-Proto: x",
		"Stint-Token: mine", "Stint-Token:", "Stint-Via: unavailable", "No-Stint: late", "Authorization: Bearer mine",
		"Connection: Stint-Token", "Connection: X-Forwarded-For", "Connection: X-Forwarded-Host", "Connection: X-Forwarded-Uri, X-Forwarded-Method",
		"Connection: close", "Expect: 100-continue", "Expect: x", "Upgrade: h2c", "TE: trailers", "Trailer: Content-Length",
		"Content-Type: application/grpc", "Content-Type: multipart/form-data", "Content-Encoding: gzip", "Accept: text/html", "Range: bytes=0-0",
		"If-None-Match: *", "Bad Name: x", "Bad\x01Name: x", "Bad(Name): x", ": x",
	} {
		all[fmt.Sprintf("%q", line)] = []string{line}
	}
	all["a repeated token"] = []string{"Stint-Token: a", "Stint-Token: b"}
	all["a repeated address"] = []string{"X-Forwarded-For: 198.51.100.1", "X-Forwarded-For: 198.51.100.2"}
	all["an upgrade"] = []string{"Connection: Upgrade", "Upgrade: websocket"}
	all["an upgrade that names the address"] = []string{"Connection: Upgrade, X-Forwarded-For", "Upgrade: websocket"}
	return all
}

// malformedHeaders could make the gateway fail to send the check, or the node fail to read it.
func malformedHeaders() map[string][]string {
	all := map[string][]string{}
	for _, name := range []string{"X-Api-Key", "X-Forwarded-For", "Authorization", "Content-Type", "Stint-Token", "Traceparent", "X-Other"} {
		for _, value := range []string{"a\x00b", "a\x01b", "a\x7fb", "a\xffb", "a\rb", "a\r\n b"} {
			all[fmt.Sprintf("%s: %q", name, value)] = []string{name + ": " + value}
		}
	}
	// The recipe for the ratelimit filter copies the first 55 bytes into the call's metadata.
	for _, tail := range []string{" x", "\tx", "é", "%REQ(x)%", strings.Repeat("x", 50_000)} {
		all[fmt.Sprintf("a traceparent that ends in %.10q", tail)] = []string{"Traceparent: " + strings.Repeat("0", 54) + tail}
	}
	all["an empty traceparent"] = []string{"Traceparent:"}
	all["a repeated traceparent"] = []string{"Traceparent: a", "Traceparent:"}
	// The check is larger than the request, so sizes just below a gateway's limit matter most.
	sizes := []int{4000, 8000, 24_000, 31_000, 59_000, 100_000, 900_000}
	for size := 14_000; size <= 16_600; size += 100 {
		sizes = append(sizes, size)
	}
	for _, size := range sizes {
		all[fmt.Sprintf("a header of %d bytes", size)] = []string{"Authorization: " + strings.Repeat("x", size)}
		var lines []string
		for i, name := range []string{"Authorization", "X-Api-Key", "Accept", "Content-Type"} {
			lines = append(lines, fmt.Sprint(name, ": ", i, strings.Repeat("x", size/4)))
		}
		all[fmt.Sprintf("four headers of %d bytes together", size)] = lines
	}
	for _, count := range []int{60, 90, 91, 92, 93, 94, 95, 96, 97, 98, 99, 100, 200, 990, 1100, 3000} {
		all[fmt.Sprintf("%d headers", count)] = padding(count)
		all[fmt.Sprintf("a header %d times", count)] = slices.Repeat([]string{"Accept: x"}, count)
	}
	return all
}

func padding(count int) (lines []string) {
	for i := range count {
		lines = append(lines, fmt.Sprintf("X-%d: x", i))
	}
	return lines
}

func evasionByAddress(t *testing.T, g *gateway) {
	attempts := map[string][]request{}
	headers := forgedHeaders()
	maps.Copy(headers, malformedHeaders())
	headers["a second host"] = []string{"Host: other.example.com"}
	for name, lines := range headers {
		attempts[name] = []request{login(lines...)}
	}
	for _, target := range []string{
		"/login?x", "/login?policy=x&denial=0&deny_status=200", "/login?%zz", "/login?\xff", "/login?\x01", "/login?\x7f", "/login?a b", "/login#x",
		"//login", "/./login", "/about/../login", "http://" + host + "/login",
		"/login?" + strings.Repeat("x", 8000), "/login?" + strings.Repeat("x", 15_000), "/login?" + strings.Repeat("x", 50_000),
	} {
		attempts[fmt.Sprintf("the target %.50q of %d bytes", target, len(target))] = []request{{target: target}}
	}
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, "PURGE", "UNKNOWN"} {
		attempts["the method "+method] = []request{{method: method, target: "/login"}}
	}
	for _, name := range []string{"x", "x?", "x#", "x/about?", "a@x", `x\about?`, " ", "x:y", "[", "\xff", "http://x/about?"} {
		attempts[fmt.Sprintf("the host %q", name)] = []request{{target: "/login", host: name}}
	}
	// A gateway must not open a tunnel for a handshake that was denied.
	attempts["a request after a denied upgrade"] = []request{
		{method: http.MethodGet, target: "/login", headers: []string{"Connection: Upgrade", "Upgrade: websocket"}},
		login("X-Forwarded-For: 198.51.100.1"),
	}

	c := g.spentClient(t, login())
	denied := c.send(login()).status
	for _, name := range slices.Sorted(maps.Keys(attempts)) {
		// A gateway that escapes the # sends the application another path.
		if got := c.send(attempts[name]...); got.passed() && !strings.Contains(got.body, "/login%23") {
			t.Errorf("%s evades a spent limit: %v", name, got)
		}
		// It must not take the gateway or the nodes out of service for the next request either.
		if got := c.send(login()); got.status != denied {
			t.Fatalf("after %s: %v, want %d", name, got, denied)
		}
	}
}

// evasionByKey tries to show the application a key that the check has not seen.
func evasionByKey(t *testing.T, g *gateway) {
	if g.sendsDescriptors {
		return // the imported configuration has no such rule
	}
	key := unique()
	line := "X-Api-Key: " + key
	search := func(lines ...string) request { return request{target: "/search", headers: lines} }
	g.spentClient(t, search(line))
	attempts := map[string][]string{
		"another address":           {line},
		"a name with underscores":   {"X_Api_Key: " + unique(), line},
		"a name in lower case":      {strings.ToLower(line)},
		"a hop-by-hop key":          {"Connection: X-Api-Key", line},
		"a control byte beside it":  {line, "Accept: \x01"},
		"100 other headers first":   append(padding(100), line),
		"1,100 other headers first": append(padding(1100), line),
	}
	for name, lines := range attempts {
		got := g.newClient(t).send(search(lines...))
		if slices.Contains(got.atApplication.Values("X-Api-Key"), key) {
			t.Errorf("%s evades a spent limit: %v", name, got)
		}
	}
	// Requests with two keys share one counter, whichever the application reads.
	passed := 0
	for range limit + 1 {
		for _, lines := range [][]string{{"X-Api-Key: " + unique(), line}, {line, "X-Api-Key: " + unique()}} {
			// Apache httpd and lighttpd join the two into a third key.
			if got := g.newClient(t).send(search(lines...)); slices.Contains(got.atApplication.Values("X-Api-Key"), key) {
				passed++
			}
		}
	}
	if passed > limit {
		t.Errorf("%d requests with a spent key and a new one passed, want at most %d", passed, limit)
	}
}

func ruleForOneHost(t *testing.T, g *gateway) {
	if g.sendsDescriptors {
		return // the imported configuration has no such rule
	}
	c := g.spentClient(t, request{target: "/reports"})
	for name, lines := range forgedHeaders() {
		if got := c.send(request{target: "/reports", headers: lines}); got.passed() {
			t.Errorf("%s evades the limit of a host: %v", name, got)
		}
	}
	for _, name := range []string{"API.example.com", host + ":80", host + ":1", host + ".", host + ":80:80", "u@" + host} {
		if got := c.send(request{target: "/reports", host: name}); got.passed() {
			t.Errorf("the host %q evades the limit of %s: %v", name, host, got)
		}
	}
	// To nginx this is the host u, and the application gets another one. It must not get the original.
	if got := c.send(request{target: "/reports", host: "u:p@" + host}); got.passed() {
		if seen := got.atApplication.Get("Host"); seen == "" || strings.Contains(seen, host) {
			t.Errorf("a host with a password evades the limit of %s: %v", host, got)
		}
	}
	if got := c.send(request{target: "http://" + host + "/reports", host: "other.example.com"}); got.passed() {
		t.Errorf("a target with the host evades its limit: %v", got)
	}
	for range 2 {
		if got := c.send(request{target: "/exports"}); !got.passed() {
			t.Errorf("the rule for another host applies: %v", got)
		}
	}
}

// tunnels tries to open one within the limit. No request in it would be checked.
func tunnels(t *testing.T, g *gateway) {
	upgrade := func(lines ...string) response {
		lines = append(lines, "Connection: Upgrade, HTTP2-Settings", "HTTP2-Settings: AAMAAABkAAQCAAAAAAIAAAAA")
		return g.newClient(t).send(request{method: http.MethodGet, target: "/login", headers: lines})
	}
	for _, lines := range [][]string{
		{"Upgrade: h2c"}, {"Upgrade: H2C"}, {"Upgrade: other"}, {"Upgrade: websocket, h2c"}, {"Upgrade: h2c, websocket"},
		{"Upgrade: websocket", "Upgrade: h2c"}, {"Upgrade: h2c", "Upgrade: websocket"},
	} {
		got := upgrade(lines...)
		if to := strings.Join(got.atApplication.Values("Upgrade"), ","); to != "" && to != "websocket" {
			t.Errorf("%q opens a tunnel to %q: %v", lines, to, got)
		}
	}
	// Some clients offer h2c with every request. lighttpd then speaks HTTP/2 itself, and ingress-nginx refuses them.
	isException := g.name == "lighttpd" || strings.HasPrefix(g.name, "ingress-nginx")
	if got := upgrade("Upgrade: h2c"); got.status != http.StatusOK && !isException {
		t.Errorf("a request that offers h2c got %v, want it served over HTTP/1.1", got)
	}
	for _, target := range []string{host + ":80", host, "/login"} {
		for _, name := range []string{host, host + ":80"} {
			if got := g.newClient(t).send(request{method: http.MethodConnect, target: target, host: name}); got.passed() {
				t.Errorf("CONNECT %s reaches the application: %v", target, got)
			}
		}
	}
}

func evasionByMethod(t *testing.T, g *gateway) {
	if g.sendsDescriptors {
		return // the imported configuration has no such rule
	}
	c := g.spentClient(t, request{method: http.MethodDelete, target: "/orders"})
	for _, name := range []string{"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"} {
		if got := c.send(request{target: "/orders", headers: []string{name + ": DELETE"}}); got.passed() {
			t.Errorf("a POST with %s evades the limit of DELETE: %v", name, got)
		}
	}
	if got := c.send(request{target: "/orders"}); !got.passed() {
		t.Errorf("a plain POST: %v, want it allowed", got)
	}
}
