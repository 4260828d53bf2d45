package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// shopCheck returns the request that the policy shop plans for a user.
func shopCheck(t *testing.T, user string) *transport.Request {
	t.Helper()
	var limits []transport.Limit
	for _, text := range []string{"5/1m", "10/1d"} {
		l, err := bucket.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		limits = append(limits, transport.NewLimit("shop", "all", l))
	}
	return &transport.Request{Deadline: time.Now().Add(time.Minute), Checks: []transport.Check{{Key: []byte("user=" + user), Hits: 1, Limits: limits}}}
}

// A queued request is not denied yet. At its deadline a cached denial may decide it, and that must
// cause an event.
func TestEventForACachedDenial(t *testing.T) {
	t.Parallel()
	got := make(chan string, 1000)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- string(body)
	}))
	defer hook.Close()
	path := filepath.Join(t.TempDir(), "shop.yaml")
	if err := os.WriteFile(path, fmt.Appendf(nil, "name: shop\nkey: ip\nrules: { all: { limits: 5/1m } }\nnotify: [{ url: %q, at: denied }]", hook.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	ports := []int{freeBasePort(t), freeBasePort(t)}
	join := []string{hostPort(DefaultBind, ports[0]+GossipOffset), hostPort(DefaultBind, ports[1]+GossipOffset)}
	var s *Server
	for i, port := range ports {
		s = start(t, Config{Name: string(rune('a' + i)), Port: port, Join: join, First: i == 0, Policies: []string{path}, NotifyPrivate: true})
		defer s.Close()
	}
	for user := range cap(got) { // until the other node holds the key
		r := shopCheck(t, fmt.Sprint(user))
		r.Waits = true
		for range 6 {
			s.Check(r)
		}
		r.Checks, r.Waits = append(r.Checks, shopCheck(t, "other").Checks...), false
		if !s.checker.Denied(r) {
			continue
		}
		select {
		case body := <-got:
			if !strings.Contains(body, fmt.Sprintf(`"key":"user=%d","limit":"5/1m","at":"denied"`, user)) {
				t.Errorf("user %d was denied, and the webhook got %s; want a denied event for that user", user, body)
			}
		case <-time.After(time.Minute):
			t.Error("the webhook got nothing")
		}
		return
	}
	t.Error("no denial was cached; want one")
}
