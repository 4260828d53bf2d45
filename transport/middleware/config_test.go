package middleware

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
)

// A server may have any number of policies.
func TestManyPolicies(t *testing.T) {
	for n := 1; n <= 9; n++ {
		var all []*policy.Policy
		for i := range n {
			all = append(all, parsed(t, fmt.Sprintf("{ r%d: { limits: %d/1m } }", i, 10+i)))
		}
		w := httptest.NewRecorder()
		New(newNode(), all...)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		if left := w.Header().Get("X-RateLimit-Remaining"); left != "9" {
			t.Errorf("%d policies: X-RateLimit-Remaining = %q, want 9", n, left)
		}
	}
}
