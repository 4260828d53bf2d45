package middleware

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
)

// A copy that fails before its first byte leaves the status open, as it does without the middleware.
func TestStatusAfterAFailedCopy(t *testing.T) {
	s := serve(t, newNode(), "{ all: { limits: 3/1m, outcomes: 5xx } }", func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(w, iotest.ErrReader(errors.New("the disk is broken"))); err != nil {
			http.Error(w, err.Error(), 500)
		}
	})
	want(t, s, "GET /", 500, "2")
	want(t, s, "GET /", 500, "1")
}

// Behind a reverse proxy, the API's trailers count, and a client cannot hide the cost by requesting
// compression.
func TestReverseProxy(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/rows" {
			fmt.Fprint(w, "rows")
			w.(http.Flusher).Flush()
			w.Header().Set(http.TrailerPrefix+"X-Rows", "300")
			return
		}
		out := io.Writer(w)
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			w.Header().Set("Content-Encoding", "gzip")
			packed := gzip.NewWriter(w)
			defer packed.Close()
			out = packed
		}
		fmt.Fprint(out, `{"usage":{"total_tokens":350}}`)
	}))
	defer api.Close()
	target, err := url.Parse(api.URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	proxy.Transport = transport
	s := serve(t, newNode(), `{ rows: { match: /rows, limits: 1000/1m, cost: { default: 10, answer: { header: x-rows } } },
  tokens: { match: /chat, limits: 2000/1m, cost: { default: 10, answer: { json: usage.total_tokens } } } }`, proxy.ServeHTTP)
	want(t, s, "GET /rows", 200, "990")
	want(t, s, "GET /rows", 200, "690")
	want(t, s, "GET /chat", 200, "1990") // http.Client asks for gzip
	want(t, s, "GET /chat", 200, "1640")
}

// The size of a body counts however a handler writes it, but not where the server drops it.
func TestSizeOfABody(t *testing.T) {
	s := serve(t, newNode(), "{ bytes: { limits: 1000/1h, cost: { answer: { size: KB } } } }", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/copy" {
			io.Copy(w, strings.NewReader(strings.Repeat("x", 20_001)))
			io.Copy(w, strings.NewReader(strings.Repeat("x", 20_000)))
			return
		}
		w.Write(make([]byte, 10_000))
	})
	for _, c := range []struct{ line, left string }{{"GET /", "999"}, {"HEAD /", "989"}, {"GET /copy", "989"}, {"HEAD /copy", "948"}, {"GET /", "948"}} {
		want(t, s, c.line, 200, c.left)
	}
}
