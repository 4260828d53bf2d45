package proxy

import (
	"net/http"
	"strings"
	"testing"
)

// A panic is logged with its stack. http.ErrAbortHandler is not.
func TestPanicsAreLogged(t *testing.T) {
	log := new(lines)
	s := serveBackend(t, logPanics(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/bug" {
			var none []int
			_ = none[len(r.URL.Path)]
		}
		panic(http.ErrAbortHandler)
	}), log.logger()))
	for _, path := range []string{"/ended", "/bug"} {
		r, err := http.NewRequestWithContext(t.Context(), "POST", s.URL+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := client(t).Do(r); err == nil {
			resp.Body.Close()
			t.Errorf("%s: status %d, want no answer", path, resp.StatusCode)
		}
	}
	if got := log.String(); strings.Count(got, "panic while serving") != 1 || !strings.Contains(got, "path=/bug") || !strings.Contains(got, "panic_test.go") {
		t.Errorf("want one panic with its path and stack, but the log has\n%s", got)
	}
}
