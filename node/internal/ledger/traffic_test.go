package ledger

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// This file has the clients and the backend. They write the ledger.

// An entry is what the client and the backend saw of one request. Times count from the start of
// the traffic.
type entry struct {
	request
	arrived    chan struct{} // closed when the backend has the request
	isStubborn bool          // see scenario.isStubborn

	// The client writes these fields. It also changes Node, if that has crashed.
	sent, ended time.Duration
	status      int  // of the response; 0 if none arrived
	complete    bool // the whole response arrived

	// The backend writes these fields.
	served, finished time.Duration
	wasServed        bool
	wasCanceled      bool // before its response began

	// The doors write these fields, from what Stint tells an application or its tracer.
	wasUnavailable bool // the verdict had via=unavailable
	wasSlotLost    bool // a report of its ticket got slot_lost
}

// A book is the ledger of one run.
type book struct {
	start    time.Time
	entries  []*entry
	sockets  []*socketEntry
	commands map[event]command
	backend  sync.Mutex // protects commands, and the fields of the backend and the doors
}

// A command is what the operator saw of a reset or a block.
type command struct {
	returned  time.Duration
	hasFailed bool
}

func (b *book) noteCommand(e event, ok bool) {
	b.note(func() { b.commands[e] = command{b.now(), !ok} })
}

func newBook(requests []request) *book {
	b := &book{commands: map[event]command{}}
	for _, q := range requests {
		b.entries = append(b.entries, &entry{request: q, arrived: make(chan struct{})})
	}
	return b
}

func (b *book) now() time.Duration { return time.Since(b.start) }

const entryHeader = "x-entry"

// entryOf returns the entry of the request that has these headers, or nil.
func (b *book) entryOf(header func(name string) string) *entry {
	index, err := strconv.Atoi(header(entryHeader))
	if err != nil {
		return nil
	}
	return b.entries[index]
}

// send is the client of one entry.
func (b *book) send(c *cluster, index int) {
	e := b.entries[index]
	time.Sleep(e.At.duration())
	e.sent = b.now()
	defer func() { e.ended = b.now() }()

	e.Node = c.running(e.Node)
	address := c.addressOf(e.Door, e.Node)
	conn, err := c.network.Host(e.IP).Dial(context.Background(), address)
	if err != nil {
		return
	}
	defer conn.Close()
	request, _ := http.NewRequest(http.MethodPost, "http://"+address+e.Path, nil) // proxies do not repeat a POST
	if e.Uploads {
		request.Body, request.ContentLength = io.NopCloser(strings.NewReader(strings.Repeat("x", uploadSize))), -1
	}
	request.Header.Set("X-User", e.User)
	if e.SignedIn && e.Door.isMiddleware() {
		signIn(request, e.User)
	}
	request.Header.Set(entryHeader, strconv.Itoa(index))
	if e.Stream > 0 {
		request.Header.Set("Accept", "text/event-stream")
	}
	request.Write(conn)

	done := make(chan struct{})
	defer close(done)
	go e.leave(conn, done)

	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		return
	}
	e.status = response.StatusCode
	if e.ClientLeaves != duringResponse {
		_, err = io.Copy(io.Discard, response.Body)
		e.complete = err == nil
	}
}

// leave closes the connection of a client that does not wait for the response.
func (e *entry) leave(conn io.Closer, done <-chan struct{}) {
	var arrived <-chan struct{}
	var timeout <-chan time.Time
	switch e.ClientLeaves {
	case beforeResponse:
		arrived = e.arrived
	case atAnyTime:
		timeout = time.After(e.LeavesAfter.duration())
	}
	select {
	case <-arrived:
	case <-timeout:
	case <-done:
	}
	conn.Close()
}

// ServeHTTP is the backend.
func (b *book) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == socketPath {
		b.serveSocket(w, r)
		return
	}
	e := b.entryOf(r.Header.Get)
	if e == nil {
		return // a health check
	}
	io.Copy(io.Discard, r.Body)
	b.note(func() { e.wasServed, e.served = true, b.now() })
	defer b.note(func() { e.finished = b.now() })
	close(e.arrived)

	think := e.Think.duration()
	if e.ClientLeaves == beforeResponse {
		think += time.Second // so that the client is gone for certain
	}
	thinking := r.Context()
	if e.isStubborn {
		thinking = context.Background()
	}
	if !work(thinking, think) {
		b.note(func() { e.wasCanceled = true })
		return
	}
	if e.BackendFails == beforeResponse {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Connection", "close") // so that an outage affects the next request
	w.Header().Set("X-Cost", strconv.Itoa(e.Cost))
	if e.Stream == 0 {
		if e.Status != http.StatusOK { // many handlers leave that one to the server
			w.WriteHeader(e.Status)
		}
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.WriteHeader(e.Status)
	io.WriteString(w, "data: 1\n\n")
	http.NewResponseController(w).Flush()
	if !work(r.Context(), e.Stream.duration()) || e.BackendFails == duringResponse {
		panic(http.ErrAbortHandler)
	}
}

func (b *book) note(write func()) {
	b.backend.Lock()
	defer b.backend.Unlock()
	write()
}

// work takes some time. It returns false if the request is canceled first.
func work(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
