package proxy

import (
	"bytes"
	"hash/maphash"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"
)

// A faulty HTTP/1.1 backend can leave bytes on a connection. It may ignore a request body and parse it as
// the next request, or send a body where HTTP allows none. The next request would then get a wrong
// response, possibly another client's. Most servers never do this, and nothing in a response says which do.
//
// So a connection is pinned to its client after an exchange that could leave bytes, until the backend has
// been seen to leave none after that kind of exchange. The proxy learns this when it is done with a pinned
// connection: it closes its sending half, and reads to the end. A backend that has parsed a body as a
// request responds to it. Any other just closes.
//
// A body that looks like a request always pins its connection, because a client can choose it to
// exploit a fault that ordinary requests do not show. So does any exchange with a server that leaves
// bodies to its handlers, because one clean request says nothing about the next.

const (
	// kindsToTrust is after how many clean kinds of successful exchanges all kinds count as clean. Paths
	// that contain names would otherwise never repeat.
	kindsToTrust = 100
	// maxCleanKinds bounds the memory for the kinds of one backend.
	maxCleanKinds = 1000
	// distrustTime is how long no kind counts as clean after a backend has left bytes.
	distrustTime = 10 * time.Minute
)

// An exchangeKind stands for the exchanges that a backend probably handles with the same code. The zero
// value stands for those that have no request body and a response with a body, which need no evidence.
type exchangeKind struct {
	route     uint64 // a hash of the method, and of the path without its IDs
	status    int
	hasBody   bool // of the request
	isChunked bool
}

var routeSeed = maphash.MakeSeed()

func kindOf(r *http.Request, status int) exchangeKind {
	if r.Body == nil && !forbidsBody(r, status) {
		return exchangeKind{}
	}
	var route maphash.Hash
	route.SetSeed(routeSeed)
	_, _ = route.WriteString(r.Method)
	for segment := range strings.SplitSeq(r.URL.Path, "/") {
		_ = route.WriteByte('/')
		if !strings.ContainsAny(segment, "0123456789") {
			_, _ = route.WriteString(segment)
		}
	}
	return exchangeKind{route: route.Sum64(), status: status, hasBody: r.Body != nil, isChunked: r.ContentLength < 0}
}

// forbidsBody reports whether HTTP allows no body in a response.
func forbidsBody(r *http.Request, status int) bool {
	return r.Method == http.MethodHead || status == http.StatusNoContent || status == http.StatusNotModified
}

// leavesBodiesToHandlers recognizes Python's http.server, and the servers that build on it. They put their
// interpreter after their own name.
func leavesBodiesToHandlers(response http.Header) bool {
	server := response["Server"]
	return len(server) > 0 && strings.Index(server[0], "Python/") > 0
}

// A trackRecord is what the proxy has seen one backend leave on its connections.
type trackRecord struct {
	mu        sync.Mutex // protects the following fields
	clean     map[exchangeKind]struct{}
	successes int       // how many kinds in clean have a 2xx status
	caughtAt  time.Time // when it last left bytes
}

// isClean reports whether the backend is known to leave nothing after a kind of exchange.
func (t *trackRecord) isClean(kind exchangeKind) bool {
	if kind == (exchangeKind{}) {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	_, isListed := t.clean[kind]
	// A backend that rejects or redirects a request is the most likely to ignore its body.
	mayIgnoreBody := kind.hasBody && kind.status >= http.StatusMultipleChoices
	return isListed || (t.successes >= kindsToTrust && !mayIgnoreBody)
}

// isDistrusted reports whether the backend has left bytes lately.
func (t *trackRecord) isDistrusted() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isDistrustedLocked()
}

func (t *trackRecord) isDistrustedLocked() bool {
	return !t.caughtAt.IsZero() && time.Since(t.caughtAt) < distrustTime
}

func (t *trackRecord) recordClean(kind exchangeKind) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, isListed := t.clean[kind]; isListed || t.isDistrustedLocked() {
		return
	}
	if t.clean == nil || len(t.clean) >= maxCleanKinds {
		t.clean = map[exchangeKind]struct{}{}
	}
	t.clean[kind] = struct{}{}
	if kind.status < http.StatusMultipleChoices {
		t.successes++
	}
}

// recordLeftovers forgets all evidence. It returns false if the backend was distrusted already.
func (t *trackRecord) recordLeftovers() (isNews bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNews = !t.isDistrustedLocked()
	t.clean, t.successes, t.caughtAt = nil, 0, time.Now()
	return isNews
}

// A bodyScanner notices whether a backend could take any part of a request body for a request.
type bodyScanner struct {
	start    [32]byte
	started  int                    // how much of start is filled
	end      [len(version) - 1]byte // the last bytes, because version may span two reads
	hasFound bool                   // version
}

// version is part of every request line.
const version = "HTTP/1."

// requestStart matches the start of a request line that the next request could complete. It also matches
// white space, which servers skip before a request line.
var requestStart = regexp.MustCompile(`^(?:\s|[A-Za-z][A-Za-z-]*[ \t]+(?:[/*]|(?i:https?:)|$))`)

func (s *bodyScanner) scan(data []byte) {
	s.started += copy(s.start[s.started:], data)
	var joint [2 * len(s.end)]byte
	n := copy(joint[:], s.end[:])
	n += copy(joint[n:], data)
	s.hasFound = s.hasFound || hasVersion(joint[:n]) || hasVersion(data)
	if len(data) < len(s.end) {
		data = joint[:n]
	}
	copy(s.end[:], data[len(data)-len(s.end):])
}

// hasVersion reports whether data contains version, in upper or lower case.
func hasVersion(data []byte) bool {
	const name, number = "HTTP", "/1."
	for from := len(name); from < len(data); {
		at := bytes.Index(data[from:], []byte(number))
		if at < 0 {
			return false
		}
		if bytes.EqualFold(data[from+at-len(name):from+at], []byte(name)) {
			return true
		}
		from += at + len(number)
	}
	return false
}

func (s *bodyScanner) looksLikeRequest() bool {
	return s.hasFound || requestStart.Match(s.start[:s.started])
}
