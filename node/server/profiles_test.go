package server

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestProfiles(t *testing.T) {
	defer http.DefaultClient.CloseIdleConnections()
	path := filepath.Join(t.TempDir(), "tokens")
	tokens := tokenFile(t, path, "steer", "admin")
	s := start(t, Config{Name: "a", Port: freeBasePort(t), TokenFile: path})
	defer s.Close()
	const gzipMagic = "\x1f\x8b"
	for _, c := range []struct {
		profile, role string
		status        int
		want          string
	}{
		{"", "admin", http.StatusOK, "heap"},
		{"heap", "admin", http.StatusOK, gzipMagic},
		{"profile?seconds=1", "admin", http.StatusOK, gzipMagic},
		{"goroutine?debug=1", "admin", http.StatusOK, "goroutine profile: total"},
		{"heap", "steer", http.StatusForbidden, "admin"},
		{"cmdline", "admin", http.StatusNotFound, "known: profile, trace"},
		{"profile?seconds=301", "admin", http.StatusBadRequest, "want 1 to 300"},
		{"heap?seconds=1", "admin", http.StatusBadRequest, "-base"},
	} {
		t.Run(c.profile+" as "+c.role, func(t *testing.T) {
			status, body := use(t, s, "GET /debug/pprof/"+c.profile, tokens[c.role], "")
			if status != c.status || !strings.Contains(body, c.want) {
				t.Errorf("got %d %.100q, want %d with %q", status, body, c.status, c.want)
			}
		})
	}
}

// A program that embeds a node must not publish profiles on its own port.
func TestProfilesAreNotOnTheDefaultMux(t *testing.T) {
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequestWithContext(t.Context(), "GET", "/debug/pprof/", nil)); pattern != "" {
		t.Errorf("http.DefaultServeMux serves %q, want no profiles", pattern)
	}
}
