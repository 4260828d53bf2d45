package httpmsg

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/stint-limiter/stint/transport/peer/internal/seal"
)

// Members speak HTTP to each other. Both ends are written here, so a head has the same bytes each
// time, but for the digits of the length. Both ends also understand heads that others have written.
const (
	// MaxHead bounds the head of an HTTP request or answer. Those of members have about 100 bytes.
	MaxHead = 4096

	// The path of a request starts with sealedPaths if the cluster has a secret.
	ClearPrefix, SealedPrefix = "/peer/v1", "/peer/v2"

	StatusLineOK = "HTTP/1.1 200 OK\r\n"
	HeadEnd      = "\r\n\r\n"
)

// BeginRequest returns what a request has before its frame. path is the one without sealing.
func BeginRequest(path string, auth *seal.Auth) []byte {
	if auth != nil {
		path = SealedPrefix + path[len(ClearPrefix):]
	}
	return BeginMessage(nil, "POST "+path+" HTTP/1.1\r\nHost: stint\r\n", auth)
}

// BeginMessage appends the head of a message, and room for the mark. The frame follows.
func BeginMessage(b []byte, lines string, auth *seal.Auth) []byte {
	return auth.AppendNonce(append(append(b, lines...), "Content-Length: 0000000"+HeadEnd...))
}

// EndMessage protects a message whose frame begins at `at`, and writes the length of the body into
// the head. answers is the mark of the request that the message answers, or nil for a request. It
// returns the whole message and its mark.
func EndMessage(message []byte, at int, auth *seal.Auth, d seal.Domain, requestNonce []byte) (whole, nonce []byte) {
	message = auth.Seal(d, requestNonce, message, at)
	body := at - auth.NonceSize()
	for i, n := body-len(HeadEnd)-1, len(message)-body; n > 0; i, n = i-1, n/10 {
		message[i] = byte('0' + n%10)
	}
	return message, message[body:at]
}

// readDigits reads a number. It returns -1 if there is none, and of a number that is far too large
// another one that is too large.
func readDigits(b []byte) int {
	n, err := strconv.ParseUint(string(b), 10, 31)
	if errors.Is(err, strconv.ErrSyntax) {
		return -1
	}
	return int(n)
}

var ErrHead = errors.New("peer: malformed HTTP header")

// A Head is what the head of a request or an answer says.
type Head struct {
	FirstLine []byte // the first one
	Length    int    // of the body; -1: the head does not say it
	KeepAlive bool   // the connection may be used again
}

// ParseHead reads a head. b ends before the empty line.
func ParseHead(b []byte) (h Head, err error) {
	crlf := []byte("\r\n")
	line, rest, _ := bytes.Cut(b, crlf)
	h = Head{line, -1, !bytes.Contains(line, []byte("HTTP/1.0"))}
	chunked := false
	for more := len(rest) > 0; more; {
		line, rest, more = bytes.Cut(rest, crlf)
		name, value, ok := bytes.Cut(line, []byte(":"))
		if !ok || bytes.IndexByte(line, '\n') >= 0 { // other programs would see other lines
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

// ParseResponseHead reads the head of an answer.
func ParseResponseHead(b []byte) (code int, h Head, err error) {
	h, err = ParseHead(b)
	if err != nil || len(h.FirstLine) < 12 || string(h.FirstLine[:7]) != "HTTP/1." || h.FirstLine[8] != ' ' || (len(h.FirstLine) > 12 && h.FirstLine[12] != ' ') {
		return 0, h, ErrHead
	}
	code = readDigits(h.FirstLine[9:12])
	if code < 0 || (code == http.StatusOK && h.Length < 0) {
		return 0, h, ErrHead
	}
	return code, h, nil
}

// An StatusError is the status of an answer that is not 200. Nothing was decided.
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
