//go:build e2e

package monitoring

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// The proxy starts a trace for a client that has none. Its server span covers the request, and is the
// parent of the backend's.
func TestProxySpansFollowTheHTTPConventions(t *testing.T) {
	t.Parallel()
	const policy = `name: shop
attributes: { token: { path: token, secret: true } }
rules:
  hooks: { match: "/hooks/{token}", key: [token], limits: 1/1h }
`
	const work = 200 * time.Millisecond
	received := make(chan http.Header, 1)
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received <- r.Header
		time.Sleep(work)
		if r.URL.Path == "/broken" {
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	collector, log := kit.NewCollector(t), filepath.Join(t.TempDir(), "access.log")
	p := startObserved(t, api, kit.TempFile(t, "shop.yaml", policy), collector.OverHTTP(), "--access-log", log)
	expect := func(trace, name string, failed bool, attributes map[string]string) kit.Span {
		t.Helper()
		span := awaitSpans(t, collector, trace, 2)[1]
		if span.Name != name || span.Failed != failed || !span.IsServer {
			t.Errorf("got the span %+v, want the server span %q, failed: %v", span, name, failed)
		}
		for key, want := range attributes {
			if got := span.Attributes[key]; got != want {
				t.Errorf("%s: %s = %q, want %q", name, key, got, want)
			}
		}
		return span
	}

	p.send("POST", p.url+"/hooks/hidden?key=hidden", "")
	parent := strings.Split((<-received).Get("Traceparent"), "-")
	if len(parent) != 4 {
		t.Fatalf("the backend got the traceparent %q, want a valid one", parent)
	}
	span := expect(parent[1], "POST /hooks/{token}", false, map[string]string{
		"http.request.method": "POST", "http.route": "/hooks/{token}", "http.response.status_code": "200", "url.scheme": "http",
		"client.address": "127.0.0.1", "server.address": "127.0.0.1", "network.protocol.version": "1.1", "error.type": "",
	})
	if span.ID != parent[2] || span.ParentID != "" || span.Duration < work {
		t.Errorf("got the span %+v, want the root %s of at least %v", span, parent[2], work)
	}
	kit.WaitFor(t, "the trace ID in the access log", func() bool {
		text, _ := os.ReadFile(log)
		return strings.Contains(string(text), `"trace_id":"`+parent[1]+`"`)
	})

	p.send("POST", p.url+"/hooks/hidden", "", "Traceparent", sampledParent(traceID(0)))
	expect(traceID(0), "POST /hooks/{token}", false, map[string]string{"http.response.status_code": "429"})

	p.send("PURGE", p.url+"/broken", "", "Traceparent", sampledParent(traceID(1)), "Tracestate", "a=1", "Tracestate", "b=2")
	span = expect(traceID(1), "HTTP", true, map[string]string{
		"http.request.method": "_OTHER", "http.request.method_original": "PURGE", "url.path": "/broken", "http.route": "", "error.type": "502",
	})
	if got := <-received; got.Get("Traceparent") != "00-"+traceID(1)+"-"+span.ID+"-01" || got.Get("Tracestate") != "a=1,b=2" {
		t.Errorf("the backend got %v, want the context of span %s with the client's state", got, span.ID)
	}
	p.send("PURGE", p.url+"/broken", "", "Traceparent", "junk", "Tracestate", "a=1")
	if got := <-received; got.Get("Traceparent") == "junk" || got.Get("Tracestate") != "" {
		t.Errorf("after an invalid traceparent the backend got %v, want a new trace without the client's state", got)
	}
	if strings.Contains(string(collector.Bytes()), "hidden") {
		t.Error("a span has a secret from the path or the query")
	}
}

// A span has the client's scheme if a trusted proxy reports it.
func TestSpanHasTheOriginalScheme(t *testing.T) {
	t.Parallel()
	for trusted, reported := range map[string]string{"[127.0.0.1]": "https", "[]": "http"} {
		policy := "name: shop\nclient_ip: { trusted_proxies: " + trusted + " }\nrules: { all: { key: [ip], limits: 100/1h } }\n"
		collector := kit.NewCollector(t)
		p := startObserved(t, http.NotFoundHandler(), kit.TempFile(t, "shop.yaml", policy), collector.OverHTTP())
		cases := []struct{ header, value, want string }{
			{"X-Forwarded-Proto", "https", reported},
			{"X-Forwarded-Proto", "HTTPS, http", reported},
			{"Forwarded", `for=192.0.2.1;proto="https", for=192.0.2.2;proto=http`, reported},
			{"Forwarded", "for=192.0.2.1, for=192.0.2.2;proto=https", "http"},
			{"X-Forwarded-Proto", "<script>", "http"},
		}
		for i, c := range cases {
			p.send("GET", p.url+"/", "", "Traceparent", sampledParent(traceID(i)), c.header, c.value)
		}
		for i, c := range cases {
			if got := awaitSpans(t, collector, traceID(i), 2)[1].Attributes["url.scheme"]; got != c.want {
				t.Errorf("with trusted_proxies: %s and %s: %s, url.scheme = %q, want %s", trusted, c.header, c.value, got, c.want)
			}
		}
	}
}
