//go:build e2e

// Package aiapi tests an integration with the official SDKs of OpenAI and Anthropic. [NewAPI] is a mock of
// their APIs, whose responses the SDKs validate. A test puts the integration in front of it, with
// [Policy], and calls [RunSDKs].
package aiapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// CallerHeader names the caller of a request, for the policy and for the API's own ledger.
const CallerHeader = "X-Caller"

// Every generation has these tokens. A compaction comes on top.
const (
	inputTokens, outputTokens = 4000, 500
	compactionTokens          = 153_000
)

// An API is a mock that keeps a ledger. The request's model says how it behaves:
//
//	held        the stream stops after its first text, until Release
//	broken      the stream stops after its first text, and its connection closes at GET /break
//	compacting  a message has a compaction
type API struct {
	URL string

	mu       sync.Mutex
	ledger   map[string]Account
	released map[string]chan struct{}
}

// An Account is what the API has done for one caller.
type Account struct {
	Requests int
	// Tokens are those of the responses that were written to their end.
	Tokens int
}

// NewAPI starts an API on loopback, until the test ends.
func NewAPI(t *testing.T) *API {
	a := &API{ledger: map[string]Account{}, released: map[string]chan struct{}{}}
	server := httptest.NewServer(a)
	t.Cleanup(func() {
		server.CloseClientConnections() // it ends the streams that are still held
		server.Close()
	})
	a.URL = server.URL
	return a
}

// Account returns the ledger of a caller.
func (a *API) Account(caller string) Account {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ledger[caller]
}

// Release lets the held streams of a caller go on. Call it once.
func (a *API) Release(caller string) { close(a.releaseOf(caller)) }

func (a *API) releaseOf(caller string) chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.released[caller] == nil {
		a.released[caller] = make(chan struct{})
	}
	return a.released[caller]
}

func (a *API) book(caller string, requests, tokens int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.ledger[caller]
	a.ledger[caller] = Account{before.Requests + requests, before.Tokens + tokens}
}

// A request has the fields that the API reads.
type request struct {
	Model         string
	Stream        bool
	StreamOptions struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`
}

func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/break" { // Envoy would respond with 502 to a stream that breaks before it has passed on the headers
		a.Release(r.Header.Get(CallerHeader) + r.URL.Path)
		return
	}
	var in request
	respond, isKnown := routes[r.URL.Path]
	if body, err := io.ReadAll(r.Body); err != nil || json.Unmarshal(body, &in) != nil || !isKnown {
		http.Error(w, `{"error":{"message":"the mock does not know this request"}}`, http.StatusBadRequest)
		return
	}
	caller, out := r.Header.Get(CallerHeader), respond(&in)
	a.book(caller, 1, 0)
	if !in.Stream {
		a.book(caller, 0, out.tokens)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, out.whole)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	writeEvents(w, out.start)
	switch in.Model {
	case "broken":
		select {
		case <-a.releaseOf(caller + "/break"):
		case <-r.Context().Done():
		}
		panic(http.ErrAbortHandler)
	case "held":
		select {
		case <-a.releaseOf(caller):
		case <-r.Context().Done():
			return
		}
	}
	a.book(caller, 0, out.tokens)
	writeEvents(w, out.rest)
}

// writeEvents sends each event on its own, named after its type if it has one.
func writeEvents(w http.ResponseWriter, events []string) {
	for _, data := range events {
		var event struct{ Type string }
		if json.Unmarshal([]byte(data), &event) == nil && event.Type != "" {
			fmt.Fprintf(w, "event: %s\n", event.Type)
		}
		fmt.Fprintf(w, "data: %s\n\n", strings.NewReplacer("\n", "", "\t", "").Replace(data))
		_ = http.NewResponseController(w).Flush() // the client may have left
	}
}
