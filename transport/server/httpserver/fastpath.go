package httpserver

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/server/httpcall"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// The keep-alive fast path. A client usually sends the same request head (request line and headers)
// every time, except for the value of Content-Length. fasthttp parses the first. If the door then
// declares that it needs only the body (httpcall.Keeper), the conn caches the head and serves later
// requests that match it byte for byte. This happens inside the Read in which fasthttp waits for
// the next request, so fasthttp sees an idle connection.
//
// Only requests to /v1/check use this path. With one check per request at full load, it saves a third
// of a single node's CPU time, and 22% on three nodes. At 2,000 checks per second it saves 14% and 11%.
// To measure it, build a second binary in which Keep returns immediately:
//
//	go run ./bench run -baseline BINARY -servers stint -nodes 1,3 -rounds 7 \
//		-workloads uniform,uniform@2000 -variant-workloads uniform,uniform@2000
//
// This file deliberately does not parse HTTP, because two parsers that disagree about one
// connection allow request smuggling. A request goes to fasthttp unchanged if:
//
//   - its head differs from the cached one by even one byte;
//   - its body has not fully arrived;
//   - the door cannot respond from the body alone;
//   - the server is draining;
//   - the guard's rules have changed (Server.Forget).

const (
	// maxHead bounds the cached head. Longer heads tend to contain cookies and other values that
	// change.
	maxHead = 1 << 10
	// maxHeadMisses is how many heads in a row are cached without a hit before the connection stops
	// trying.
	maxHeadMisses = 8
	// responseHeadSpace is reserved in front of a response body for its status line and headers.
	responseHeadSpace = 256
)

// A cachedHead is a connection's cached request head, and the matching response head.
type cachedHead struct {
	door          httpcall.Direct // serves requests with this head; nil if none is cached
	before, after []byte          // the head before and after the digits of Content-Length
	guardVersion  uint64          // Server.guardVersion when the guard accepted this head
	misses        int             // heads cached since the last hit; at most maxHeadMisses
	keepAlive     bool            // the client expects a Keep-Alive header

	second int64  // the Unix time of the Date header in reply
	reply  []byte // the head of a 200 response, up to the digits of Content-Length
}

// Keep implements httpcall.Keeper.
func (c *conn) Keep(h *fasthttp.RequestHeader, d httpcall.Direct) {
	k := &c.cached
	if k.misses == maxHeadMisses {
		return
	}
	k.misses++
	k.door = nil
	// Cache only a plain request: an HTTP/1.1 POST of known length, without Expect or Upgrade.
	if !h.IsPost() || !h.IsHTTP11() || h.ConnectionUpgrade() || len(h.Peek(fasthttp.HeaderExpect)) > 0 || h.ContentLength() <= 0 {
		return
	}
	if k.store(h) {
		k.door = d
		k.second = 0
		k.keepAlive = wantsKeepAlive(h)
		k.guardVersion = c.guardVersion
	}
}

// store caches the head. It returns false if the head is not cacheable.
func (k *cachedHead) store(h *fasthttp.RequestHeader) bool {
	raw := h.RawHeaders()
	if len(raw)+len(h.RequestURI()) > maxHead || !bytes.HasSuffix(raw, []byte("\r\n\r\n")) {
		return false
	}
	k.before = append(append(k.before[:0], h.Method()...), ' ')
	k.before = append(append(k.before, h.RequestURI()...), ' ')
	k.before = append(append(k.before, h.Protocol()...), "\r\n"...)
	found := false
	for i := 0; i < len(raw); {
		line := raw[i : i+bytes.IndexByte(raw[i:], '\n')+1]
		const name = "content-length:"
		if len(line) > len(name) && bytes.EqualFold(line[:len(name)], []byte(name)) {
			at := i + len(name)
			for raw[at] == ' ' {
				at++
			}
			digits, end := parseLength(raw[at:])
			if found || digits != h.ContentLength() {
				return false
			}
			found = true
			k.before = append(k.before, raw[:at]...)
			k.after = append(k.after[:0], raw[at+end:]...)
		}
		i += len(line)
	}
	return found
}

// parseLength parses a number of at most five digits without a leading zero. end is the number of
// digits, or 0 if b does not start with such a number.
func parseLength(b []byte) (n, end int) {
	for end < len(b) && b[end]-'0' < 10 {
		if end == 5 {
			return 0, 0
		}
		n = n*10 + int(b[end]-'0')
		end++
	}
	if end == 0 || b[0] == '0' {
		return 0, 0
	}
	return n, end
}

// match returns the body of the request at the start of b, and the request's total length. The
// length is 0 if the head is not the cached one or the body is incomplete.
func (k *cachedHead) match(b []byte) (body []byte, used int) {
	n := len(k.before)
	if len(b) < n || string(b[:n]) != string(k.before) {
		return nil, 0
	}
	length, digits := parseLength(b[n:])
	head := n + digits + len(k.after)
	used = head + length
	if length == 0 || length > smallBody || used > len(b) || string(b[n+digits:head]) != string(k.after) {
		return nil, 0
	}
	return b[head:used:used], used
}

// readFastPath serves requests with the cached head until one arrives that fasthttp must parse.
//
// A client that sends requests in quick succession usually waits for each response, so a read right
// after a response would find nothing. socket.ReadEach saves that system call by waiting in the
// poller first. But it misses a half-close that arrives together with a request. After pollTimeout
// without a request, await therefore does a normal read, which sees the EOF.
func (c *conn) readFastPath(b []byte) (int, error) {
	for {
		began := time.Now()
		for range readsBeforePolling {
			n, err := c.await(b)
			if n == 0 {
				return 0, err
			}
			rest, err := c.serveAllCached(b[:n])
			if len(rest) > 0 || err != nil {
				return copy(b, rest), err
			}
		}
		if time.Since(began)/readsBeforePolling > maxPollPause {
			continue // the timer would often fire, and waking the process costs more than the empty reads
		}
		if n, err := c.readEach(b); n > 0 || err != nil {
			return n, err
		}
	}
}

const (
	// readsBeforePolling is the number of normal reads before readEach takes over.
	readsBeforePolling = 8
	// pollTimeout is longer than the pauses of a busy client, but short enough for a client that
	// waits for the connection to close.
	pollTimeout = 50 * time.Millisecond
	// maxPollPause is the average time between requests up to which a client counts as busy.
	maxPollPause = pollTimeout / 3
)

// readEach serves requests with the cached head as they arrive, and returns the bytes of the first
// other request. It returns no bytes after pollTimeout, or if the connection must close.
func (c *conn) readEach(b []byte) (int, error) {
	var rest []byte
	var answering error
	if err := c.setPollDeadline(); err != nil {
		return 0, err
	}
	err := socket.ReadEach(c.Conn, b, func(n int) bool {
		c.responded = false
		rest, answering = c.serveAllCached(b[:n])
		if answering == nil && len(rest) == 0 {
			answering = c.setPollDeadline()
		}
		// End sets closing and then a deadline that wakes this goroutine. setPollDeadline may have
		// just replaced that deadline, so check closing as well.
		return answering == nil && len(rest) == 0 && !c.closing.Load()
	})
	if answering != nil {
		err = answering
	} else if socket.IsTimeout(err) {
		err = nil
	}
	return copy(b, rest), err
}

// setPollDeadline sets the read deadline to pollTimeout after the last response.
func (c *conn) setPollDeadline() error {
	respondedAt := c.readDeadline.Add(-c.server.config.IdleTimeout)
	return c.waitUntil(respondedAt.Add(min(pollTimeout, c.server.config.IdleTimeout)))
}

// serveAllCached serves all requests with the cached head at the start of b. It returns the rest of
// b, for fasthttp. After an error the connection must close.
func (c *conn) serveAllCached(b []byte) (rest []byte, err error) {
	for len(b) > 0 {
		used, err := c.serveCached(b)
		if err != nil {
			return nil, err
		}
		if used == 0 {
			break
		}
		b = b[used:]
	}
	return b, nil
}

// serveCached serves the request at the start of b and returns its length, or 0 if fasthttp must
// parse it. After an error the connection must close.
func (c *conn) serveCached(b []byte) (used int, err error) {
	body, used := c.cached.match(b)
	if used == 0 || c.isLast() || c.cached.guardVersion != c.server.guardVersion.Load() {
		return 0, nil
	}
	work := workingMemory(len(body))
	if !c.server.config.Bodies.TryTake(work) {
		return 0, nil // the normal path waits for memory or rejects the request
	}
	c.work = work
	defer c.releaseMemory()
	receivedAt := time.Now()
	out := responseBuffers.Get().(*[]byte)
	response, status := c.direct((*out)[:responseHeadSpace], body, receivedAt)
	if status == 0 {
		used = 0
	} else {
		c.readDeadline = receivedAt.Add(c.server.config.IdleTimeout)
		// The deadline allows for the longest time that the Checker can have taken.
		c.writeDeadline = receivedAt.Add(transport.MaxTimeout + c.server.config.WriteTimeout)
		c.cached.misses = 0
		last := status == fasthttp.StatusInternalServerError || c.isLast()
		_, err = c.Write(c.cached.head(response, status, receivedAt, c.server.keepAlive, last))
		if last {
			err = io.EOF
		}
	}
	*out = response[:0]
	responseBuffers.Put(out)
	return used, err
}

// direct calls the door. A panic becomes a 500, after which the connection closes.
func (c *conn) direct(out, body []byte, receivedAt time.Time) (response []byte, status int) {
	defer func() {
		if p := recover(); p != nil {
			line, _, _ := bytes.Cut(c.cached.before, []byte("\r\n"))
			response, status = c.server.reportPanic(line, p).AppendJSON(out), fasthttp.StatusInternalServerError
		}
	}()
	return c.cached.door.Answer(out, body, receivedAt)
}

// responseBuffers pools buffers with responseHeadSpace bytes reserved in front of the body.
var responseBuffers = sync.Pool{New: func() any {
	b := make([]byte, responseHeadSpace, 4096)
	return &b
}}

// head writes the response head in front of the body, response[responseHeadSpace:], and returns both.
// The bytes are identical to what fasthttp would write. last means that the connection closes after
// this response.
func (k *cachedHead) head(response []byte, status int, at time.Time, keepAlive string, last bool) []byte {
	length := len(response) - responseHeadSpace
	if !k.keepAlive {
		keepAlive = ""
	}
	if status != fasthttp.StatusOK || last {
		media, more := k.door.MediaType(), keepAlive
		if status == fasthttp.StatusInternalServerError {
			media = transport.ProblemType
		}
		if last {
			more = "Connection: close\r\n"
		}
		if status == fasthttp.StatusServiceUnavailable {
			more = "Retry-After: 1\r\n" + more
		}
		return append(appendHead(nil, status, at, media, length, more), response[responseHeadSpace:]...)
	}
	if second := at.Unix(); second != k.second {
		k.second = second
		k.reply = append(k.reply[:0], "HTTP/1.1 200 OK\r\nDate: "...)
		k.reply = append(fasthttp.AppendHTTPDate(k.reply, at), "\r\nContent-Type: "...)
		k.reply = append(append(k.reply, k.door.MediaType()...), "\r\nContent-Length: "...)
	}
	var scratch [8]byte
	digits := strconv.AppendInt(scratch[:0], int64(length), 10)
	from := responseHeadSpace - len(k.reply) - len(digits) - 2 - len(keepAlive) - 2
	head := append(response[:from], k.reply...)
	head = append(append(head, digits...), "\r\n"...)
	head = append(head, keepAlive...)
	_ = append(head, "\r\n"...) // ends where the body begins
	return response[from:]
}

// appendHead appends a response head. more holds additional header lines.
func appendHead(b []byte, status int, at time.Time, media string, length int, more string) []byte {
	return fmt.Appendf(b, "HTTP/1.1 %d %s\r\nDate: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n%s\r\n",
		status, fasthttp.StatusMessage(status), fasthttp.AppendHTTPDate(nil, at), media, length, more)
}
