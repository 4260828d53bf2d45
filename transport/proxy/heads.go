package proxy

import (
	"bytes"
	"net/http"
	"net/netip"
	"sync"

	"github.com/stint-limiter/stint/transport/budget"
)

// The budgets for connections and requests cover ordinary headers. Headers of maxHeaderBytes take up
// to a megabyte once they are parsed, so the excess counts against Shares.Messages.

const (
	// freeHeadMemory is the memory for headers that a connection or a request includes.
	freeHeadMemory = 12 << 10
	// headCopies is how often the text of a header is in memory, and fieldBytes what each field adds.
	headCopies, fieldBytes = 2, 96
	// shortestField is about the length of a header line, if a client sends as many as it can.
	shortestField = 6
	// handshakeBytes is what a client may send in a TLS handshake without charge.
	handshakeBytes = 4 << 10
)

// headMemoryOf returns how much of Shares.Messages the headers of a request take.
func headMemoryOf(r *http.Request) int64 {
	return headMemory(len(r.RequestURI)+len(r.Host), r.Header)
}

// headMemory returns how much of Shares.Messages a header takes, together with so much other text.
func headMemory(text int, header http.Header) int64 {
	fields := 0
	for name, values := range header {
		for _, value := range values {
			text += len(name) + len(value)
			fields++
		}
	}
	return forwardedHeadMemory(text, fields)
}

// forwardedHeadMemory is headMemory for a header of this size.
func forwardedHeadMemory(text, fields int) int64 {
	const clones = 2 // what is forwarded has its own map
	return int64(max(text*headCopies+fields*fieldBytes*clones-freeHeadMemory, 0))
}

// An arrivingHead charges for the headers that a connection has begun to send. A slow one is evicted
// like a slow upload.
type arrivingHead struct {
	share       *budget.Share // Shares.Messages
	isEncrypted bool

	mu       sync.Mutex // protects the following fields
	memory   int64      // estimated from what was read since the last request
	charged  int64
	transfer *budget.Transfer // nil while nothing is charged
	isClosed bool
}

// received records what the connection has read while it had no request.
func (h *arrivingHead) received(data []byte) {
	fields := len(data) / shortestField
	if !h.isEncrypted {
		fields = bytes.Count(data, []byte{'\n'})
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	// An idle HTTP/2 connection may receive pings for ever.
	const most = maxHeaderBytes*headCopies + maxHeaderBytes/shortestField*fieldBytes
	h.memory = min(h.memory+int64(len(data)*headCopies+fields*fieldBytes), most)
}

// isDense reports whether data has so many header lines that it must be charged before it is parsed.
// Otherwise thousands of connections could each wait for the budget with 15 times what they have read.
func (h *arrivingHead) isDense(data []byte) bool {
	if h.isEncrypted {
		return false
	}
	lines, _, _ := bytes.Cut(data, []byte("\r\n\r\n"))
	return bytes.Count(lines, []byte{'\n'})*fieldBytes > freeHeadMemory
}

// mayContinue charges for what has arrived, before c reads more. So ordinary headers that arrive in one
// read need no budget here. It returns false if the budget is exhausted.
func (h *arrivingHead) mayContinue(c *conn) bool {
	free := int64(freeHeadMemory)
	if h.isEncrypted {
		free += handshakeBytes*headCopies + handshakeBytes/shortestField*fieldBytes
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	more := h.memory - free - h.charged
	if more <= 0 || h.isClosed {
		return true
	}
	if h.transfer == nil {
		peer, _ := netip.ParseAddrPort(c.RemoteAddr().String()) // a Unix socket has the zero address
		h.transfer = new(budget.Transfer)
		h.transfer.Begin(h.share, peer.Addr(), c.End)
		h.transfer.Await()
	}
	h.charged += more
	return h.transfer.Take(more)
}

// isLarge reports whether the headers have needed the budget.
func (h *arrivingHead) isLarge() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.charged > 0
}

// close ends the charges. Over HTTP/2, another goroutine may still read.
func (h *arrivingHead) close() {
	h.mu.Lock()
	h.isClosed = true
	h.mu.Unlock()
	h.end()
}

// end is called when the headers are complete.
func (h *arrivingHead) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.transfer != nil {
		h.transfer.End()
	}
	h.memory, h.charged, h.transfer = 0, 0, nil
}
