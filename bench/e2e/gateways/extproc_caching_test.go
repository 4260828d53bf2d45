//go:build e2e

package gateways

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// Under a plain rule, Stint does not see the response. Only the recipe's Lua filter does.
func TestExtProcKeepsACallersCountsOutOfSharedCaches(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caching := r.FormValue("caching")
		if name, value, isOther := strings.Cut(caching, ": "); isOther {
			w.Header().Set(name, value)
		} else if caching != "" {
			w.Header().Set("Cache-Control", caching)
		}
	}))
	defer api.Close()
	_, node := kit.StartProxy(t, api.URL, "--grpc", "--patience", "10", "--limit", "100/1h")
	kit.BecomesReady(t, node)
	envoy, _ := kit.StartExtProc(t, api.URL, []string{node.GRPC()})
	expect := func(base, caching string, wantsCounts bool) {
		response, err := http.Get(base + "/?caching=" + url.QueryEscape(caching))
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if remaining := response.Header.Get("X-RateLimit-Remaining"); response.StatusCode != http.StatusOK || (remaining != "") != wantsCounts {
			t.Errorf("with Cache-Control %q, %s has the status %d and %q remain, want counts: %t", caching, base, response.StatusCode, remaining, wantsCounts)
		}
	}
	withAuthorization := strings.Replace(envoy, "://", "://ann:secret@", 1)
	expect(withAuthorization, "max-age=60", true)
	expect(withAuthorization, "public, max-age=60", false)
	for caching, wantsCounts := range map[string]bool{
		"": true, "private, max-age=60": true, "public, max-age=0": true, "public, max-age=60, s-maxage=0": true,
		"public, no-store": true, "public, no-cache": true, "private, s-maxage=60": true,
		"public": false, "max-age=60": false, "Public, Max-Age=60": false, "max-age=0, s-maxage=60": false,
		"CDN-Cache-Control: max-age=60": false, "CDN-Cache-Control: no-store": true,
		"Expires: Thu, 01 Jan 2099 00:00:00 GMT": false, "Expires: Thu, 01 Jan 1998 00:00:00 GMT": true, "Expires: 0": true,
	} {
		expect(envoy, caching, wantsCounts)
	}
}
