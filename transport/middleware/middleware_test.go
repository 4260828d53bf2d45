package middleware

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// Every response has the policy's headers, including the handler's errors. A denied request never
// reaches the handler.
func TestLimits(t *testing.T) {
	calls := 0
	s := serve(t, newNode(), "{ all: { match: /api/, limits: 2/1m } }", func(w http.ResponseWriter, r *http.Request) {
		calls++
		if r.URL.Path == "/api/broken" {
			http.Error(w, "broken", 500)
		}
	})
	want(t, s, "GET /api/a", 200, "1")
	want(t, s, "GET /api/broken", 500, "0")
	status, h, body := send(t, s, "GET /api/a", nil)
	if status != 429 || h.Get("Retry-After") == "" || h.Get("Content-Type") != "application/problem+json" || !strings.Contains(body, `"all"`) {
		t.Errorf("got %d %v %s, want a 429 with Retry-After and a problem that names the rule", status, h, body)
	}
	want(t, s, "GET /free", 200, "")
	if calls != 3 {
		t.Errorf("the handler was called %d times, want 3", calls)
	}
}

// A request must be within the limits of every policy, and a denied one spends nothing under any.
func TestSeveralPolicies(t *testing.T) {
	wide, narrow := parsed(t, "{ wide: { limits: 3/1m } }"), parsed(t, "{ narrow: { match: POST /, limits: 1/1m, outcomes: 2xx } }")
	s := httptest.NewServer(New(newNode(), narrow, wide)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	defer s.Close()
	want(t, s, "POST /", 200, "0") // the headers are those of the limit with the fewest hits left
	want(t, s, "POST /", 429, "0")
	want(t, s, "GET /", 200, "1")
	want(t, s, "GET /", 200, "0")
	want(t, s, "GET /", 429, "0")
}

// A cachedDenialNode node has a cached denial for one of a request's keys, so it skips the other
// checks.
type cachedDenialNode struct {
	transport.Checker
	denied string // the key
}

func (k *cachedDenialNode) Denied(r *transport.Request) bool {
	known := false
	r.Decisions = make([]transport.Decision, len(r.Checks))
	for i := range r.Checks {
		d := &r.Decisions[i]
		d.Via, d.By = transport.ViaDeniedCache, -1
		if string(r.Checks[i].Key) == k.denied {
			known = true
			d.By = 0
			d.Limit = 5
			d.Retry = time.Minute
		}
	}
	return known
}

// The policy that denies supplies the response, even if the other checks were skipped.
func TestKnownDenialOfSeveralPolicies(t *testing.T) {
	byUser, problems := policy.Parse("b.yaml", []byte("name: b\nattributes: { user: { header: X-User } }\nkey: [user]\nrules: { each: { limits: 5/1m } }\n"))
	if byUser == nil {
		t.Fatal(problems)
	}
	n := &cachedDenialNode{newNode(), "user=42"}
	s := httptest.NewServer(New(n, parsed(t, "{ all: { limits: 9/1m } }"), byUser)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	defer s.Close()
	for user, status := range map[string]int{"42": 429, "7": 200} {
		r, _ := http.NewRequestWithContext(t.Context(), "GET", s.URL, nil)
		r.Header.Set("X-User", user)
		a, err := s.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(a.Body)
		a.Body.Close()
		if a.StatusCode != status || (status == 429 && (a.Header.Get("Retry-After") != "60" || !strings.Contains(string(body), `"each"`))) {
			t.Errorf("user %s: got %d %v %s, want %d (a denial by rule each with Retry-After 60)", user, a.StatusCode, a.Header, body, status)
		}
	}
}

// Only failures count, whether the handler writes its status or panics.
func TestOutcomes(t *testing.T) {
	s := serve(t, newNode(), "{ login: { limits: 3/15m, outcomes: [401, 500] } }", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/wrong":
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(401)
		case "/panic":
			panic(http.ErrAbortHandler)
		}
	})
	for range 5 {
		want(t, s, "POST /right", 200, "2")
	}
	want(t, s, "POST /wrong", 401, "2")
	want(t, s, "POST /right", 200, "1")
	if _, err := s.Client().Post(s.URL+"/panic", "", nil); err == nil {
		t.Error("the handler's panic did not end the connection")
	}
	want(t, s, "POST /wrong", 401, "0")
	want(t, s, "POST /right", 429, "0")
}

// A stream reaches its client as it is written, and its last event says what it has cost.
func TestCostOfAStream(t *testing.T) {
	next := make(chan bool)
	s := serve(t, newNode(), "{ tokens: { limits: 1000/1m, cost: { default: 100, answer: { json: usage.total_tokens } } } }", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, "data: {\"text\":\"a\",\"usage\":null}\n\n")
		w.(http.Flusher).Flush()
		<-next
		fmt.Fprint(w, "data: {\"usage\":{\"total_")
		http.NewResponseController(w).Flush()
		io.Copy(w, strings.NewReader("tokens\":350}}\n\ndata: [DONE]\n\n"))
	})
	resp, err := s.Client().Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(resp.Body)
	if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, `"a"`) {
		t.Fatalf("first line = %q, %v; want the first event", line, err)
	}
	next <- true
	rest, err := io.ReadAll(lines)
	if err != nil || !strings.HasSuffix(string(rest), "data: [DONE]\n\n") {
		t.Errorf("rest = %q, %v; want it to end with [DONE]", rest, err)
	}
	go func() { next <- true }()
	want(t, s, "GET /", 200, "550")
}

// A cost may be in a header, in a trailer, or missing. A file is sent without being read.
func TestCostInAHeader(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a")
	if err := os.WriteFile(file, []byte("all of it"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := serve(t, newNode(), "{ rows: { limits: 1000/1m, cost: { default: 10, answer: { header: x-rows } } } }", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/header":
			w.Header().Set("X-Rows", "200")
		case "/trailer":
			w.Header().Set("Trailer", "X-Rows")
			fmt.Fprint(w, "rows")
			w.Header().Set("X-Rows", "300")
		case "/file":
			http.ServeFile(w, r, file)
		}
	})
	want(t, s, "GET /header", 200, "800")
	want(t, s, "GET /trailer", 200, "790")
	want(t, s, "GET /none", 200, "490")
	if _, _, body := send(t, s, "GET /file", nil); body != "all of it" {
		t.Errorf("body = %q, want the whole file", body)
	}
	want(t, s, "GET /none", 200, "470")
}

// A permit is released as soon as its request ends, even if the client has disconnected.
func TestPermits(t *testing.T) {
	begun, end := make(chan bool), make(chan bool)
	n := newNode()
	s := serve(t, n, "{ exports: { limits: 2 concurrent max=5m } }", func(w http.ResponseWriter, r *http.Request) {
		begun <- true
		select {
		case <-end:
		case <-r.Context().Done():
		}
	})
	gone, leave := context.WithCancel(t.Context())
	left := make(chan error)
	go func() {
		r, _ := http.NewRequestWithContext(gone, "GET", s.URL, nil)
		_, err := s.Client().Do(r)
		left <- err
	}()
	<-begun
	done := make(chan bool)
	go func() { send(t, s, "GET /", nil); done <- true }()
	<-begun
	if status, h, _ := send(t, s, "GET /", nil); status != 429 || h.Get("Retry-After") != "1" {
		t.Errorf("third export: got %d %v, want 429 with Retry-After 1", status, h)
	}
	leave()
	if err := <-left; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	for { // its handler ends in a moment
		again := make(chan int, 1)
		go func() { status, _, _ := send(t, s, "GET /", nil); again <- status }()
		select {
		case <-begun:
		case status := <-again:
			if status != 429 {
				t.Errorf("status = %d, want 429 until the permit is released", status)
			}
			continue
		}
		end <- true
		end <- true
		<-done
		if status := <-again; status != 200 {
			t.Errorf("status = %d, want 200", status)
		}
		return
	}
}

// A long request renews its permit. If the permit expires and another request takes it, its context is canceled.
func TestRenewing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		limit := New(n, parsed(t, "{ exports: { limits: 1 concurrent max=30s } }"))
		// The outage outlasts the slot, and ends between two renewals.
		longOutage := func() {
			n.SetDown(true)
			time.Sleep(time.Minute + time.Millisecond)
			n.SetDown(false)
		}
		h := limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(10 * time.Minute)
			if err := r.Context().Err(); err != nil {
				t.Errorf("after ten minutes: %v", err)
			}
			n.SetDown(true)
			time.Sleep(15 * time.Second)
			n.SetDown(false)
			time.Sleep(time.Minute)
			if err := r.Context().Err(); err != nil {
				t.Errorf("after nodes were down for a moment: %v", err)
			}
			longOutage()
			time.Sleep(time.Minute)
			if err := r.Context().Err(); err != nil {
				t.Errorf("after its slot has expired and stayed free: %v", err)
			}
			longOutage()
			other := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Minute) }))
			other.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
			if cause := context.Cause(r.Context()); cause != ErrPlaceLost {
				t.Errorf("after another request has taken its slot: cause = %v, want ErrPlaceLost", cause)
			}
		}))
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	})
}

// Settlements are retried after an outage. A reservation that no node decided delays nobody.
func TestSettlingLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		down := true
		h := New(n, parsed(t, "{ login: { limits: 5/15m, outcomes: 401 } }"))(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { n.SetDown(down) }))
		get := func() string {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			return w.Header().Get("X-RateLimit-Remaining")
		}
		get()
		get() // the policy fails open
		time.Sleep(20 * time.Second)
		n.SetDown(false)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		down = false
		if left := get(); left != "4" {
			t.Errorf("remaining = %s after settlement, want 4", left)
		}
	})
}

// The handler gets the whole body, whatever a rule reads of it. A body that no rule needs is not
// read before the handler asks for it.
func TestBodies(t *testing.T) {
	s := serve(t, newNode(), "{ login: { match: POST /login, key: [email], limits: 1/1m }, upload: { match: PUT /, limits: 5/1m } }", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/upload" {
			w.WriteHeader(413) // without reading
			return
		}
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, err)
	})
	long := `{"x":"` + strings.Repeat("x", request.MaxBody*3) + `","email":"b"}`
	if status, _, body := send(t, s, "POST /login", strings.NewReader(long)); status != 200 || body != fmt.Sprint(len(long), " <nil>") {
		t.Errorf("got %d %s, want 200 and the full length", status, body)
	}
	if status, _, _ := send(t, s, "POST /login", strings.NewReader(`{"email":"b"}`)); status != 429 {
		t.Errorf("status = %d, want 429 because the long body counted for this email", status)
	}
	for i, status := range []int{200, 429} {
		if got, _, body := send(t, s, "POST /login", strings.NewReader(`{"email":"a"}`)); got != status {
			t.Errorf("login %d: got %d %s, want %d", i, got, body, status)
		}
	}
	never, _ := io.Pipe()
	defer never.Close()
	w := httptest.NewRecorder()
	New(newNode(), parsed(t, "{ upload: { match: PUT /, limits: 5/1m } }"))(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(413) })).
		ServeHTTP(w, httptest.NewRequest("PUT", "/upload", never))
	if w.Code != 413 {
		t.Errorf("status = %d, want 413", w.Code)
	}
}

// The handler gets all of a body that is too long for policies. All such requests share one key.
func TestBodiesOverTheLimit(t *testing.T) {
	p := parsed(t, "{ login: { key: [email], limits: 99/1m } }")
	s := httptest.NewServer(With(Config{Checker: newNode(), Policies: func() []*policy.Policy { return []*policy.Policy{p, p} }, MaxBody: 100_000})(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, err)
	})))
	defer s.Close()
	var stored strings.Builder
	z, _ := gzip.NewWriterLevel(&stored, gzip.NoCompression)
	io.WriteString(z, strings.Repeat(" ", 99_990))
	z.Close()
	for i, text := range []string{strings.Repeat(" ", 100_001), "\uFEFF" + strings.Repeat(" ", 99_998), stored.String(), strings.Repeat(" ", 500_000)} {
		for _, body := range []io.Reader{strings.NewReader(text), io.MultiReader(strings.NewReader(text))} {
			if status, _, got := send(t, s, "POST /", body); status != 200 || got != fmt.Sprint(len(text), " <nil>") {
				t.Errorf("%d: %d %s, want %d bytes", i, status, got, len(text))
			}
		}
	}
}

// A handler may take over the connection.
func TestHijacking(t *testing.T) {
	s := serve(t, newNode(), "{ sockets: { limits: 2 concurrent max=5m, outcomes: 4xx } }", func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := w.(http.Hijacker).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi")
	})
	for range 4 {
		if _, _, body := send(t, s, "GET /", nil); body != "hi" {
			t.Errorf("body = %q, want hi", body)
		}
	}
}

// If no node can decide, failure_mode applies.
func TestNoNode(t *testing.T) {
	for mode, status := range map[string]int{"allow": 200, "deny": 503} {
		n := newNode()
		n.SetDown(true)
		s := serve(t, n, "{ all: { limits: 5/1m, failure_mode: "+mode+" } }", func(http.ResponseWriter, *http.Request) {})
		want(t, s, "GET /", status, "")
	}
}

// If neither a rule nor a cache needs the response, the handler gets the server's own writer.
func TestNothingToSettle(t *testing.T) {
	own := httptest.NewRecorder()
	New(newNode(), parsed(t, "{ all: { limits: 5/1m } }"))(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if w != http.ResponseWriter(own) {
			t.Errorf("the handler got a %T, want the original writer", w)
		}
	})).ServeHTTP(own, httptest.NewRequest("POST", "/", nil))
}

// New panics rather than start a server without limits.
func TestNoPolicy(t *testing.T) {
	for _, policies := range [][]*policy.Policy{nil, {nil}} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("New(%v) did not panic", policies)
				}
			}()
			New(newNode(), policies...)
		}()
	}
}
