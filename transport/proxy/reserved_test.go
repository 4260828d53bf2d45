package proxy

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// atOnce sends concurrent requests, and returns when all have reached the backend. end lets the
// backend respond, and returns the statuses.
func (s *site) atOnce(t *testing.T, n int, line, body string, arrived chan chan bool) (end func() []int) {
	t.Helper()
	statuses, waiting := make(chan int, n), make([]chan bool, n)
	for range n {
		go func() {
			method, path, _ := strings.Cut(line, " ")
			response, err := client(t).Do(must(http.NewRequestWithContext(t.Context(), method, "http://"+s.addr+path, strings.NewReader(body))))
			if err != nil {
				statuses <- 0
				return
			}
			defer response.Body.Close()
			io.Copy(io.Discard, response.Body)
			statuses <- response.StatusCode
		}()
	}
	for i := range waiting {
		waiting[i] = <-arrived
	}
	return func() (all []int) {
		for _, w := range waiting {
			close(w)
		}
		for range waiting {
			all = append(all, <-statuses)
		}
		return all
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A rule with `outcomes` is settled when the response starts, so open streams and WebSockets hold
// no reservation.
func TestStreamsReserveNothing(t *testing.T) {
	ended := make(chan bool)
	defer close(ended)
	s := newSite(t, "rules: { scanners: { limits: 3/1h, outcomes: 404 } }", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/events":
			w.Header().Set("Content-Type", "text/event-stream")
			io.WriteString(w, "data: 1\n\n")
			http.NewResponseController(w).Flush()
			<-ended
		case "/socket":
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
			<-ended
		case "/none":
			w.WriteHeader(404)
		}
	})
	for range 3 {
		_, events := s.raw(t, "GET /events HTTP/1.1\r\nHost: a\r\n\r\n")
		if line, err := events.ReadString('\n'); err != nil || !strings.Contains(line, "200") {
			t.Fatalf("event stream: status line = %q, %v; want 200", line, err)
		}
		_, socket := s.raw(t, "GET /socket HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
		if line, err := socket.ReadString('\n'); err != nil || !strings.Contains(line, "101") {
			t.Fatalf("WebSocket: status line = %q, %v; want 101", line, err)
		}
	}
	if a, _ := s.send(t, "GET /page", nil); a.StatusCode != 200 || a.Header.Get("X-RateLimit-Remaining") != "2" {
		t.Errorf("with open streams: got %d %v, want 200 with 2 remaining", a.StatusCode, a.Header)
	}
	for i, status := range []int{404, 404, 404, 429} {
		if a, _ := s.send(t, "GET /none", nil); a.StatusCode != status {
			t.Errorf("scan %d: status = %d, want %d", i, a.StatusCode, status)
		}
	}
}

// A request denied only by reservations is told to retry in a second, not at the end of the window.
// Concurrent guesses are counted before the API sees them.
func TestWaitForRunningRequests(t *testing.T) {
	for _, x := range []struct{ rule, line, body, response string }{
		{"{ limits: 5/1d, outcomes: 401 }", "POST /login", "", ""},
		{"{ limits: 30000/1h, cost: { json: max_tokens, default: 1000, max: 8000, answer: { json: usage.total_tokens } } }", "POST /chat", `{"max_tokens":6000}`, `{"usage":{"total_tokens":300}}`},
	} {
		arrived, wrong := make(chan chan bool), false
		s := newSite(t, "rules: { one: "+x.rule+" }", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			wait := make(chan bool)
			arrived <- wait
			<-wait
			if wrong {
				w.WriteHeader(401)
			}
			io.WriteString(w, x.response)
		})
		end := s.atOnce(t, 5, x.line, x.body, arrived)
		if a, _ := s.send(t, x.line, strings.NewReader(x.body)); a.StatusCode != 429 || a.Header.Get("Retry-After") != "1" {
			t.Errorf("%s: with five in flight: got %d, Retry-After %s; want 429, 1", x.line, a.StatusCode, a.Header.Get("Retry-After"))
		}
		end()
		if x.response != "" {
			continue
		}
		wrong = true
		s.atOnce(t, 5, x.line, x.body, arrived)()
		if a, _ := s.send(t, x.line, nil); a.StatusCode != 429 || a.Header.Get("Retry-After") != "86400" {
			t.Errorf("%s: after five failures: got %d, Retry-After %s; want 429, 86400", x.line, a.StatusCode, a.Header.Get("Retry-After"))
		}
	}
}
