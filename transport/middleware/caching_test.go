package middleware

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAResponseForOtherCallersHasNoCounts(t *testing.T) {
	for kind, limit := range map[string]func(http.Handler) http.Handler{
		"a policy":        New(newNode(), parsed(t, "{ a: { limits: 99/1h } }")),
		"a reservation":   New(newNode(), parsed(t, "{ a: { limits: 99/1h, outcomes: 2xx } }")),
		"a limit in code": Limit(newNode(), "cached", "99/1h"),
	} {
		for way, respond := range map[string]func(w http.ResponseWriter){
			"returns": func(http.ResponseWriter) {},
			"writes":  func(w http.ResponseWriter) { io.WriteString(w, "text") },
			"copies":  func(w http.ResponseWriter) { io.Copy(w, io.LimitReader(strings.NewReader("text"), 4)) },
			"flushes": func(w http.ResponseWriter) { w.(http.Flusher).Flush() },
		} {
			for _, c := range []struct {
				caching    string
				sent       http.Header
				wantCounts bool
			}{
				{"max-age=60", http.Header{}, false},
				{"private, max-age=60", http.Header{}, true},
				{"max-age=60", http.Header{"Authorization": {"Bearer a"}}, true},
			} {
				w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
				r.Header = c.sent
				limit(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("Cache-Control", c.caching)
					respond(w)
				})).ServeHTTP(w, r)
				if got := w.Result().Header; (got.Get("X-RateLimit-Remaining") != "") != c.wantCounts {
					t.Errorf("under %s, a handler that %s sends %v, want counts: %t", kind, way, got, c.wantCounts)
				}
			}
		}
	}
}
