package proxy

import (
	"net/http"
	"testing"
)

func TestAResponseForOtherCallersHasNoCounts(t *testing.T) {
	s := newSite(t, "rules: { all: { key: [ip], limits: 9/1h } }", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", r.Header.Get("X-Caching"))
	})
	for _, c := range []struct{ caching, wantRemaining string }{
		{"public, max-age=60", ""},
		{"public, max-age=0", "7"},
		{"private, max-age=60", "6"},
		{"max-age=60", ""},
	} {
		resp, _ := s.send(t, "GET /", nil, "X-Caching", c.caching)
		if got := resp.Header.Get("X-RateLimit-Remaining"); got != c.wantRemaining || resp.Header.Get("Cache-Control") != c.caching {
			t.Errorf("with Cache-Control: %s, got %v, want X-RateLimit-Remaining %q", c.caching, resp.Header, c.wantRemaining)
		}
	}
	resp, _ := s.send(t, "GET /", nil, "X-Caching", "max-age=60", "Authorization", "Bearer a")
	if got := resp.Header.Get("X-RateLimit-Remaining"); got != "4" {
		t.Errorf("a request with Authorization gets %v, want X-RateLimit-Remaining 4", resp.Header)
	}
}
