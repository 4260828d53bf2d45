package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// A request that the node rejects is a usage error, not an unreachable node.
func TestCheckExitStatus(t *testing.T) {
	for status, want := range map[int]int{http.StatusBadRequest: 2, http.StatusServiceUnavailable: 3, http.StatusNotFound: 3} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = w.Write([]byte(`{"detail":"why"}`))
		}))
		if got := run([]string{"check", "--addr", strings.TrimPrefix(s.URL, "http://"), "k", "5/1m"}); got != want {
			t.Errorf("status %d: exit %d, want %d", status, got, want)
		}
		s.Close()
	}
}
