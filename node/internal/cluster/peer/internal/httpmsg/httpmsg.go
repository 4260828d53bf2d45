// Package httpmsg writes and parses the HTTP/1.1 heads of messages between nodes.
//
// The heads that it writes are constant except for the digits of Content-Length, so a stream builds
// its head once. It also parses heads that other programs have written or changed.
//
// With these heads and the connections of package peer, a forwarded check takes 30 µs of CPU time at both ends
// (BenchmarkOneCaller). The client and server of fasthttp take 37 µs just to carry its bytes
// (BenchmarkOneCallerOfFasthttp). Most of that gain is in system calls: a head takes 0.4 µs instead of 0.7
// (BenchmarkRequestHead).
package httpmsg

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/seal"
)

const (
	// MaxHead bounds the head of a request or a response. Those of members have about 100 bytes.
	MaxHead = 4096

	// A path starts with SealedPrefix if the cluster has a secret, and otherwise with ClearPrefix.
	ClearPrefix, SealedPrefix = "/peer/v1", "/peer/v2"

	StatusLineOK = "HTTP/1.1 200 OK\r\n"
	HeadEnd      = "\r\n\r\n"
)

// BeginRequest returns the head of a request, and space for its nonce. path starts with ClearPrefix.
func BeginRequest(path string, auth *seal.Auth) []byte {
	if auth != nil {
		path = SealedPrefix + path[len(ClearPrefix):]
	}
	return BeginMessage(nil, "POST "+path+" HTTP/1.1\r\nHost: stint\r\n", auth)
}

// BeginMessage appends the given lines, a placeholder for Content-Length, and space for the nonce.
// The caller appends the payload and calls EndMessage.
func BeginMessage(b []byte, lines string, auth *seal.Auth) []byte {
	return auth.AppendNonce(append(append(b, lines...), "Content-Length: 0000000"+HeadEnd...))
}

// EndMessage seals the payload message[at:] and fills in Content-Length. requestNonce is the nonce
// of the request if the message is a response, and otherwise nil. It returns the whole message and
// its nonce.
func EndMessage(message []byte, at int, auth *seal.Auth, d seal.Domain, requestNonce []byte) (whole, nonce []byte) {
	message = auth.Seal(d, requestNonce, message, at)
	body := at - auth.NonceSize()
	for i, n := body-len(HeadEnd)-1, len(message)-body; n > 0; i, n = i-1, n/10 {
		message[i] = byte('0' + n%10)
	}
	return message, message[body:at]
}

// readDigits parses a decimal number. It returns -1 for invalid input, and saturates on overflow.
func readDigits(b []byte) int {
	n, err := strconv.ParseUint(string(b), 10, 31)
	if errors.Is(err, strconv.ErrSyntax) {
		return -1
	}
	return int(n)
}

// ErrHead is returned for a head that cannot be parsed.
var ErrHead = errors.New("peer: malformed HTTP header")

// A Head is the parsed head of a request or a response.
type Head struct {
	FirstLine []byte // the request line or the status line
	Length    int    // of the body; -1 if unknown
	KeepAlive bool   // the connection may be used again
}

// ParseHead parses a head, without its final empty line.
func ParseHead(b []byte) (h Head, err error) {
	crlf := []byte("\r\n")
	line, rest, _ := bytes.Cut(b, crlf)
	h = Head{FirstLine: line, Length: -1, KeepAlive: !bytes.Contains(line, []byte("HTTP/1.0"))}
	chunked := false
	for more := len(rest) > 0; more; {
		line, rest, more = bytes.Cut(rest, crlf)
		name, value, ok := bytes.Cut(line, []byte(":"))
		if !ok || bytes.IndexByte(line, '\n') >= 0 { // other parsers would split the line at a bare LF
			return h, ErrHead
		}
		value = bytes.TrimSpace(value)
		switch {
		case bytes.EqualFold(name, []byte("Content-Length")):
			n := readDigits(value)
			if n < 0 || (h.Length >= 0 && h.Length != n) {
				return h, ErrHead
			}
			h.Length = n
		case bytes.EqualFold(name, []byte("Transfer-Encoding")):
			chunked = true
		case bytes.EqualFold(name, []byte("Connection")):
			h.KeepAlive = h.KeepAlive && bytes.EqualFold(value, []byte("keep-alive"))
		}
	}
	if chunked {
		h.Length = -1
	}
	if bytes.IndexByte(h.FirstLine, '\n') >= 0 {
		err = ErrHead
	}
	return h, err
}

// ParseResponseHead parses the head of a response. Status 200 requires a Content-Length.
func ParseResponseHead(b []byte) (code int, h Head, err error) {
	h, err = ParseHead(b)
	if err != nil || !isStatusLine(h.FirstLine) {
		return 0, h, ErrHead
	}
	code = readDigits(h.FirstLine[9:12])
	if code < 0 || (code == http.StatusOK && h.Length < 0) {
		return 0, h, ErrHead
	}
	return code, h, nil
}

// isStatusLine reports whether line has the form "HTTP/1.x NNN", with an optional reason.
func isStatusLine(line []byte) bool {
	if len(line) < 12 || string(line[:7]) != "HTTP/1." || line[8] != ' ' {
		return false
	}
	return len(line) == 12 || line[12] == ' '
}

// A StatusError is an HTTP status other than 200. The request decided nothing.
type StatusError int

func (e StatusError) Error() string {
	switch int(e) {
	case http.StatusForbidden:
		return "status 403: the cluster secrets differ"
	case http.StatusServiceUnavailable:
		return "status 503: shutting down or overloaded"
	}
	return fmt.Sprintf("status %d: check that this is the peer port of a compatible version", int(e))
}
