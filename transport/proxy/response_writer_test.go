package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"testing"
)

const all = "rules: { all: { limits: 3/1m } }"

// Every response has the policy's headers exactly once and in the policy's spelling, even if the
// backend sets its own. A denied request never reaches the backend.
func TestHeadersOnEveryResponse(t *testing.T) {
	calls := 0
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) {
		calls++
		w.Header().Set("X-RateLimit-Limit", "of the backend")
		w.Header().Set("X-Own", "kept")
		if r.URL.Path == "/broken" {
			http.Error(w, "broken", 500)
		}
	})
	for i, line := range []string{"GET /", "GET /broken", "HEAD /", "GET /"} {
		_, in := s.raw(t, line+" HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
		text, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		status := []string{"200", "500", "200", "429"}[i]
		if head := string(text); !strings.HasPrefix(head, "HTTP/1.1 "+status) || strings.Count(head, "\r\nX-RateLimit-Limit: 3\r\n") != 1 ||
			strings.Count(strings.ToLower(head), "ratelimit-limit") != 1 || strings.Contains(head, "X-Own: kept") != (i < 3) {
			t.Errorf("%s: want status %s and one X-RateLimit-Limit, got %s", line, status, head)
		}
	}
	if calls != 3 {
		t.Errorf("the backend got %d requests, want 3", calls)
	}
	if got := s.Stats(); got.Passed != 3 || got.Denied != 1 || got.Refused != 0 || got.Backends[0].Answers["2xx"] != 2 || got.Backends[0].Answers["5xx"] != 1 {
		t.Errorf("stats = %+v, want 3 passed (two 2xx, one 5xx) and 1 denied", got)
	}
}

// 103 Early Hints are forwarded, and the final response still has the policy's headers.
func TestEarlyHints(t *testing.T) {
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Link", "</a.css>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints)
		fmt.Fprint(w, "page")
	})
	hints := ""
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
		hints += fmt.Sprint(code, " ", h)
		return nil
	}})
	r, _ := http.NewRequestWithContext(ctx, "GET", "http://"+s.addr, nil)
	a, err := client(t).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	_, in := s.raw(t, "GET / HTTP/1.0\r\n\r\n")
	if old, _ := readResponse(t, in, "GET"); old.StatusCode != 200 {
		t.Errorf("an HTTP/1.0 client got %v, want 200 without hints", old)
	}
	if hints != "103 map[Link:[</a.css>; rel=preload]]" || a.StatusCode != 200 || a.Header.Get("X-RateLimit-Remaining") != "2" || len(a.Header.Values("Link")) != 1 {
		t.Errorf("got %s, then %v; want 103 with the Link, then 200 with the policy's headers", hints, a)
	}
}

// Only one goroutine may write to a client, and the server's writes the 100 Continue.
func TestNoHintsForAnUploadThatWaits(t *testing.T) {
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		text, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, len(text))
	})
	c, in := s.raw(t, "POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 9000\r\n\r\n")
	if a, _ := readResponse(t, in, "POST"); a.StatusCode != http.StatusContinue {
		t.Errorf("got %v, want 100", a)
	}
	if _, err := io.WriteString(c, strings.Repeat("x", 9000)); err != nil {
		t.Fatal(err)
	}
	if a, text := readResponse(t, in, "POST"); a.StatusCode != http.StatusOK || text != "9000" {
		t.Errorf("got %v %q, want 200 9000", a, text)
	}
}

// 304 and HEAD have no body, but all headers.
func TestResponsesWithoutBody(t *testing.T) {
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"7"`)
		if r.Header.Get("If-None-Match") != "" {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		w.Header().Set("Content-Length", "1234")
	})
	a, body := s.send(t, "GET /", nil, "If-None-Match", `"7"`)
	if a.StatusCode != 304 || a.Header.Get("Etag") != `"7"` || a.Header.Get("X-RateLimit-Remaining") != "2" || body != "" {
		t.Errorf("got %v %q, want 304 with all headers and no body", a, body)
	}
	if a, _ := s.send(t, "HEAD /", nil); a.ContentLength != 1234 || a.Header.Get("X-RateLimit-Remaining") != "1" {
		t.Errorf("got %v, want Content-Length 1234 and 1 remaining", a)
	}
}

// Events reach the client one by one, and the last one says what the request has cost. Trailers
// come through in both directions.
func TestStreamsAndTrailers(t *testing.T) {
	next := make(chan bool)
	s := newSite(t, "rules: { tokens: { limits: 1000/1m, cost: { default: 100, answer: { json: usage.total_tokens } } } }", func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "POST" {
			body, _ := io.ReadAll(r.Body)
			w.Header().Set("Trailer", "X-Sum")
			fmt.Fprintf(w, "%s %s", body, r.Trailer.Get("X-Check"))
			w.Header().Set("X-Sum", "7")
			w.Header().Set(http.TrailerPrefix+"X-Late", "8")
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, "data: 1\n\n")
		w.(http.Flusher).Flush()
		<-next
		fmt.Fprint(w, "data: {\"usage\":{\"total_tokens\":350}}\n\n")
	})
	r, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+s.addr, nil)
	a, err := client(t).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	events := bufio.NewReader(a.Body)
	if first, err := events.ReadString('\n'); first != "data: 1\n" {
		t.Fatalf("read %q, %v; want the first event", first, err)
	}
	next <- true
	if _, err := io.ReadAll(events); err != nil {
		t.Fatal(err)
	}

	post, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+s.addr, io.NopCloser(strings.NewReader("hi")))
	post.Trailer = http.Header{"X-Check": {"6"}}
	b, err := client(t).Do(post)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Body.Close()
	body, err := io.ReadAll(b.Body)
	if string(body) != "hi 6" || b.Trailer.Get("X-Sum") != "7" || b.Trailer.Get("X-Late") != "8" || b.Header.Get("X-RateLimit-Remaining") != "550" {
		t.Errorf("got %q, trailers %v, headers %v, %v; want hi 6, both trailers and 550 remaining", body, b.Trailer, b.Header, err)
	}
}

// A WebSocket passes bytes in both directions. Other upgrades are ignored, because they could
// tunnel unlimited requests.
func TestUpgrades(t *testing.T) {
	s := newSite(t, "rules: { sockets: { limits: 1 concurrent max=5m } }", func(w http.ResponseWriter, r *http.Request) {
		to := r.Header.Get("Upgrade")
		if to == "" {
			fmt.Fprint(w, "plain", r.Header["Http2-Settings"], r.Header["Connection"])
			return
		}
		c, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		fmt.Fprintf(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\nKeep-Alive: timeout=5\r\nConnection: X-Hop\r\nX-Hop: 1\r\nX-RateLimit-Limit: 99\r\n\r\n", to)
		line, _ := rw.ReadString('\n')
		fmt.Fprint(c, "you said ", line)
	})
	const handshake = "GET /chat HTTP/1.1\r\nHost: a\r\nConnection: keep-alive, Upgrade\r\nUpgrade: %s\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n"
	c, in := s.raw(t, fmt.Sprintf(handshake, "WebSocket"))
	a, _ := readResponse(t, in, "GET")
	if a.StatusCode != 101 || a.Header.Get("Upgrade") != "WebSocket" || strings.Join(a.Header.Values("X-RateLimit-Limit"), " ") != "1" ||
		a.Header.Get("Connection") != "Upgrade" || a.Header.Get("Keep-Alive") != "" || a.Header.Get("X-Hop") != "" {
		t.Fatalf("got %v, want 101 with the policy's headers and no other hop-by-hop headers", a)
	}
	if other, _ := s.send(t, "GET /", nil); other.StatusCode != 429 {
		t.Errorf("got %v, want 429 while the WebSocket holds the permit", other)
	}
	fmt.Fprintln(c, "hello")
	if text, err := in.ReadString('\n'); text != "you said hello\n" {
		t.Errorf("read %q, %v; want the echo", text, err)
	}
	if rest, err := io.ReadAll(in); len(rest) > 0 || err != nil {
		t.Errorf("read %q, %v; want EOF", rest, err)
	}
	_ = c.Close()
	for { // until its permit is released
		_, in = s.raw(t, fmt.Sprintf(handshake, "h2c"))
		if a, body := readResponse(t, in, "GET"); a.StatusCode == 200 {
			if body != "plain[] []" {
				t.Errorf("got %v %s, want a plain request without upgrade headers", a, body)
			}
			return
		}
	}
}

// A request with a body is not upgraded. A backend may accept before it has read the body, and two
// goroutines would then read from the client.
func TestNoUpgradeWithABody(t *testing.T) {
	s := newSite(t, plenty, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Upgrade"], r.Header["Connection"])
	})
	for _, body := range []io.Reader{strings.NewReader("short"), io.MultiReader(strings.NewReader("of unknown length"))} {
		if a, text := s.send(t, "POST /", body, "Connection", "Upgrade", "Upgrade", "websocket"); text != "[] []" {
			t.Errorf("got %v %s, want no upgrade headers at the backend", a, text)
		}
	}
}

// An unrequested upgrade is a backend failure, and its connection is closed.
func TestUnrequestedUpgrade(t *testing.T) {
	for _, headers := range []string{"", "Connection: Upgrade\r\nUpgrade: websocket\r\n", "Connection: Upgrade\r\nUpgrade: h2c\r\n"} {
		address, _ := scriptedBackend(t, "HTTP/1.1 101 Switching Protocols\r\n"+headers+"\r\n")
		s := newSite(t, plenty, address)
		a, text := s.send(t, "POST /", io.MultiReader(strings.NewReader("of unknown length")))
		if running := s.Stats().Backends[0].Running; a.StatusCode != http.StatusBadGateway || running != 0 {
			t.Errorf("%q: got %v %s with %d in flight, want 502 with 0", headers, a, text, running)
		}
		if strings.Contains(headers, "websocket") {
			continue
		}
		a, text = s.send(t, "GET /", nil, "Connection", "Upgrade", "Upgrade", "websocket")
		if running := s.Stats().Backends[0].Running; a.StatusCode != http.StatusBadGateway || running != 0 {
			t.Errorf("%q to a WebSocket: got %v %s with %d in flight, want 502 with 0", headers, a, text, running)
		}
	}
}

// Either side of an upgraded connection may half-close it, and still receives what the other sends.
func TestHalfCloseAfterUpgrade(t *testing.T) {
	const switched = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	const closeFrame = "\x88\x00"
	got := make(chan string, 1)
	h := func(w http.ResponseWriter, r *http.Request) {
		c, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		fmt.Fprint(c, switched)
		if r.URL.Path == "/api-first" {
			fmt.Fprint(c, closeFrame)
			c.(interface{ CloseWrite() error }).CloseWrite()
		}
		text, _ := io.ReadAll(rw)
		got <- string(text)
		fmt.Fprint(c, "you said ", string(text))
	}
	secure := newTLSBackend(t, h)
	for _, s := range []*site{newSite(t, plenty, h), start(t, Config{Backends: []string{secure.URL}, BackendCA: caFileOf(t, secure)}, plenty)} {
		for path, want := range map[string]string{"/client-first": "you said hello", "/api-first": ""} {
			c, in := s.raw(t, "GET "+path+" HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			readResponse(t, in, "GET")
			if path == "/api-first" {
				if rest, err := io.ReadAll(in); string(rest) != closeFrame || err != nil {
					t.Errorf("read %q, %v; want the Close frame and EOF", rest, err)
				}
			}
			fmt.Fprint(c, "hello")
			c.CloseWrite()
			if text, err := io.ReadAll(in); string(text) != want || err != nil {
				t.Errorf("%s: the client got %q, %v; want %q", path, text, err, want)
			}
			if text := <-got; text != "hello" {
				t.Errorf("%s: the API got %q, want hello", path, text)
			}
		}
	}
}

// A websocket also reaches a backend that speaks HTTP/2 over TLS with others.
func TestWebsocketOverTLS(t *testing.T) {
	backend := newTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			fmt.Fprint(w, r.Proto)
			return
		}
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello")
	})
	s := start(t, Config{Backends: []string{backend.URL}, BackendCA: caFileOf(t, backend)}, plenty)
	if a, body := s.send(t, "GET /", nil); body != "HTTP/2.0" {
		t.Errorf("got %v %s, want HTTP/2.0", a, body)
	}
	_, in := s.raw(t, "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	if a, _ := readResponse(t, in, "GET"); a.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("got %v, want 101", a)
	}
	if text, err := io.ReadAll(in); string(text) != "hello" || err != nil {
		t.Errorf("read %q, %v; want hello", text, err)
	}
}

// A client disconnect cancels the backend request, which still counts.
func TestClientGone(t *testing.T) {
	begun, ended := make(chan bool), make(chan bool)
	s := newSite(t, "rules: { all: { limits: 5/1m, outcomes: { not: 5xx } } }", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			begun <- true
			<-r.Context().Done()
			ended <- true
		}
	})
	ctx, leave := context.WithCancel(t.Context())
	go func() { <-begun; leave() }()
	r, _ := http.NewRequestWithContext(ctx, "GET", "http://"+s.addr+"/slow", nil)
	if _, err := client(t).Do(r); err == nil {
		t.Error("Do() succeeded, want an error")
	}
	<-ended
	if a, _ := s.send(t, "GET /", nil); a.Header.Get("X-RateLimit-Remaining") != "3" {
		t.Errorf("got %v, want 3 remaining", a)
	}
}

// Each part of a response is flushed as it arrives, even if the length is known.
func TestPartsAreNotHeldBack(t *testing.T) {
	next := make(chan bool)
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "4")
		fmt.Fprint(w, "ab")
		w.(http.Flusher).Flush()
		<-next
		fmt.Fprint(w, "cd")
	})
	_, in := s.raw(t, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	a, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	part := make([]byte, 2)
	if _, err := io.ReadFull(a.Body, part); err != nil || string(part) != "ab" {
		t.Fatalf("read %s, %v; want ab", part, err)
	}
	next <- true
	if rest, err := io.ReadAll(a.Body); err != nil || string(rest) != "cd" {
		t.Errorf("read %s, %v; want cd", rest, err)
	}
}

// A request with too many keys is counted, so that an operator learns that some rules do not count it.
func TestUnplanned(t *testing.T) {
	var file strings.Builder
	file.WriteString("attributes:\n")
	for i := range 9 {
		fmt.Fprintf(&file, "  a%d: { header: X-A%d }\n", i, i)
	}
	file.WriteString("rules:\n")
	var headers []string
	for i := range 9 {
		fmt.Fprintf(&file, "  r%d: { match: /x, key: [a%d], limits: 9/1m }\n", i, i)
		headers = append(headers, fmt.Sprintf("X-A%d", i), "1")
	}
	s := newSite(t, file.String(), func(http.ResponseWriter, *http.Request) {})
	s.send(t, "GET /x", nil, headers[2:]...)
	s.send(t, "GET /x", nil, headers...)
	if n := s.Stats(); n.Unplanned != 1 || n.Passed != 2 {
		t.Errorf("stats = %+v, want Unplanned 1 and Passed 2", n)
	}
}

// A backend's trailer does not contradict the policy's headers, whether it is announced or not.
func TestResponseTrailers(t *testing.T) {
	s := newSite(t, "rules: { all: { limits: 9/1h } }", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "X-Sum, X-Ratelimit-Limit")
		io.WriteString(w, "body")
		w.Header().Set("X-Sum", "1")
		w.Header().Set("X-Ratelimit-Limit", "1000")
		w.Header().Set(http.TrailerPrefix+"X-Ratelimit-Remaining", "1000")
		w.Header().Set(http.TrailerPrefix+"X-More", "2")
	})
	a, _ := s.send(t, "GET /", nil)
	if got := fmt.Sprint(a.Header.Get("X-Ratelimit-Limit"), a.Trailer); got != "9map[X-More:[2] X-Ratelimit-Limit:[] X-Sum:[1]]" {
		t.Errorf("header and trailers = %s, want the policy's limit 9 and no trailer value for it", got)
	}
}
