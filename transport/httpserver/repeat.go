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
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/internal/socket"
)

// Repeated heads. A client that keeps its connection sends the same head with each request, except
// for the digits of Content-Length. fasthttp reads the first such head. If the door then says that
// it only needs the body (door.Keeper), the next requests with the same head need no parser: the
// same bytes mean the same. The conn compares the bytes and answers the request itself. This
// happens inside the Read with which fasthttp waits for the next request, so fasthttp only sees an
// idle connection. In BenchmarkDoor/memory/1 of package native, such a request takes 0.3 µs, and
// one that fasthttp reads 1.6 µs. Over loopback that is a seventh of all.
//
// This file does not parse HTTP, on purpose. If two parsers read the same connection differently,
// an attacker can smuggle requests. So every other request goes to fasthttp unchanged:
//
//   - its head differs from the known one, even by one byte;
//   - its body has not arrived completely;
//   - the door cannot answer it from the body alone;
//   - the server drains;
//   - the answers of the server's guard have changed.

const (
	// maxHead limits the head that a connection remembers. Longer heads have cookies and the like,
	// which change.
	maxHead = 1 << 10
	// maxHeadMisses is how many heads a connection remembers without seeing one again. Then it stops,
	// because the client changes each head.
	maxHeadMisses = 8
	// responseHeadSpace is the space for the head of an answer.
	responseHeadSpace = 256
)

// cachedHead is the head that a connection remembers.
type cachedHead struct {
	door          door.Direct // answers requests with this head; nil: no head is remembered
	before, after []byte      // the head before and after the digits of Content-Length
	guardVersion  uint64      // Server.forgets when the guard let a request with this head pass
	misses        int         // heads remembered since one was last seen again; at most maxLearnt
	keepAlive     bool        // the client asks how long it may keep the connection

	second int64  // the Unix time in reply
	reply  []byte // the head of a 200 answer, up to the digits of Content-Length
}

// Keep implements door.Keeper.
func (c *conn) Keep(h *fasthttp.RequestHeader, d door.Direct) {
	k := &c.cached
	if k.misses == maxHeadMisses {
		return
	}
	k.misses++
	k.door = nil
	// Only a plain request is remembered: its answer has a body, the client does not wait for 100
	// Continue or ask for another protocol, and the length of its body is known.
	if !h.IsPost() || !h.IsHTTP11() || h.ConnectionUpgrade() || len(h.Peek(fasthttp.HeaderExpect)) > 0 || h.ContentLength() <= 0 {
		return
	}
	if k.store(h) {
		k.door, k.second, k.keepAlive, k.guardVersion = d, 0, wantsKeepAlive(h), c.guardVersion
	}
}

// store remembers the head. It returns false if it cannot.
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

// parseLength reads a number of at most five digits that does not begin with 0. end is the number of
// digits; 0: there is no such number.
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

// match returns the body of the request at the beginning of b, and the length of head and body
// together. It returns 0 if the head is not the known one, or the body is not complete.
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

// readFastPath waits for the next request that fasthttp must read. Until then it answers the
// requests with the known head.
//
// If a client sends several requests in quick succession, it probably waits for each answer before
// it sends the next request. Then a read right after an answer would find nothing. So
// socket.ReadEach waits for the next request without such a read. But this wait does not notice
// that a client has closed its half of the connection together with a request. So after silentFor
// without a request, await reads again, and finds the end.
func (c *conn) readFastPath(b []byte) (int, error) {
	for {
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
		if n, err := c.readEach(b); n > 0 || err != nil {
			return n, err
		}
	}
}

const (
	// readsBeforePolling is the number of reads before readEach takes over.
	readsBeforePolling = 8
	// pollTimeout is longer than the pauses of a busy client, and short enough for a client that
	// waits for the connection to end.
	pollTimeout = 50 * time.Millisecond
)

// readEach answers the requests with the known head as they arrive. It returns the bytes of the
// first other request. It returns nothing if the client was silent for silentFor, or if the
// connection must end.
func (c *conn) readEach(b []byte) (int, error) {
	var rest []byte
	var answering error
	if err := c.setPollDeadline(); err != nil {
		return 0, err
	}
	err := socket.ReadEach(c.Conn, b, func(n int) bool {
		rest, answering = c.serveAllCached(b[:n])
		if answering == nil && len(rest) == 0 {
			answering = c.setPollDeadline()
		}
		// conn.End sets last, and then a deadline that wakes this goroutine. setSilence may just
		// have replaced that deadline, so look at last.
		return answering == nil && len(rest) == 0 && !c.closing.Load()
	})
	if answering != nil {
		err = answering
	} else if socket.IsTimeout(err) {
		err = nil
	}
	return copy(b, rest), err
}

// setPollDeadline sets the deadline for reading to silentFor after the last answer.
func (c *conn) setPollDeadline() error {
	answered := c.readDeadline.Add(-c.server.config.IdleTimeout)
	return c.waitUntil(answered.Add(min(pollTimeout, c.server.config.IdleTimeout)))
}

// serveAllCached answers all requests with the known head at the beginning of b. It returns the rest
// of b, which fasthttp must read. After an error the connection must end.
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

// serveCached answers the request at the beginning of b, and returns its length. It returns 0 if
// fasthttp must read the request. After an error the connection must end.
func (c *conn) serveCached(b []byte) (used int, err error) {
	body, used := c.cached.match(b)
	if used == 0 || c.isLast() || c.cached.guardVersion != c.server.guardVersion.Load() {
		return 0, nil
	}
	work := workingMemory(len(body))
	if !c.server.config.Bodies.TryTake(work) {
		return 0, nil // fasthttp waits for it, or refuses the request
	}
	c.work = work
	defer c.releaseMemory()
	receivedAt := time.Now()
	out := responseBuffers.Get().(*[]byte)
	answer, status := c.direct((*out)[:responseHeadSpace], body, receivedAt)
	if status == 0 {
		used = 0
	} else {
		c.readDeadline = receivedAt.Add(c.server.config.IdleTimeout)
		// The deadline allows for the longest time that the Checker can have taken.
		c.writeDeadline = receivedAt.Add(transport.MaxTimeout + c.server.config.WriteTimeout)
		c.cached.misses = 0
		last := status == fasthttp.StatusInternalServerError || c.isLast()
		_, err = c.Write(c.cached.head(answer, status, receivedAt, c.server.keepAlive, last))
		if last {
			err = io.EOF
		}
	}
	*out = answer[:0]
	responseBuffers.Put(out)
	return used, err
}

// direct lets the door answer. After a panic it returns a 500, and the connection ends.
func (c *conn) direct(out, body []byte, receivedAt time.Time) (answer []byte, status int) {
	defer func() {
		if p := recover(); p != nil {
			line, _, _ := bytes.Cut(c.cached.before, []byte("\r\n"))
			answer, status = c.server.reportPanic(line, p).AppendJSON(out), fasthttp.StatusInternalServerError
		}
	}()
	return c.cached.door.Answer(out, body, receivedAt)
}

// responseBuffers has buffers for answers: replyHead bytes for the head, and then the body.
var responseBuffers = sync.Pool{New: func() any {
	b := make([]byte, responseHeadSpace, 4096)
	return &b
}}

// head writes the head in front of the body, which is answer[replyHead:], and returns both. They
// are the same bytes that fasthttp would write. last says that the connection ends after this
// answer.
func (k *cachedHead) head(answer []byte, status int, at time.Time, keepAlive string, last bool) []byte {
	length := len(answer) - responseHeadSpace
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
		return append(appendHead(nil, status, at, media, length, more), answer[responseHeadSpace:]...)
	}
	if second := at.Unix(); second != k.second {
		k.second = second
		k.reply = append(k.reply[:0], "HTTP/1.1 200 OK\r\nDate: "...)
		k.reply = append(fasthttp.AppendHTTPDate(k.reply, at), "\r\nContent-Type: "...)
		k.reply = append(append(k.reply, k.door.MediaType()...), "\r\nContent-Length: "...)
	}
	var room [8]byte
	digits := strconv.AppendInt(room[:0], int64(length), 10)
	from := responseHeadSpace - len(k.reply) - len(digits) - 2 - len(keepAlive) - 2
	head := append(answer[:from], k.reply...)
	head = append(append(head, digits...), "\r\n"...)
	head = append(head, keepAlive...)
	_ = append(head, "\r\n"...) // ends where the body begins
	return answer[from:]
}

// appendHead appends the head of an answer. more has further header lines.
func appendHead(b []byte, status int, at time.Time, media string, length int, more string) []byte {
	return fmt.Appendf(b, "HTTP/1.1 %d %s\r\nDate: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n%s\r\n",
		status, fasthttp.StatusMessage(status), fasthttp.AppendHTTPDate(nil, at), media, length, more)
}
