package client

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
)

const (
	maxTestBody = 16
	statusLine  = "HTTP/1.1 200 OK\r\n"
	chunkedHead = statusLine + "Transfer-Encoding: chunked\r\n\r\n"
)

func receiving(text string) *nodeConn {
	ln := &nodeConn{limited: io.LimitedReader{R: strings.NewReader(text)}}
	ln.br = bufio.NewReader(&ln.limited)
	return ln
}

// A gateway in front of the nodes may respond in any of these ways.
func TestResponsesOfGateways(t *testing.T) {
	type summary struct {
		status    int
		body      string
		keepAlive bool
	}
	for text, want := range map[string]summary{
		statusLine + "Content-Length: 16\r\n\r\n0123456789abcdef":                     {200, "0123456789abcdef", true},
		statusLine + "Connection: close\r\nContent-Length: 0\r\n\r\n":                 {200, "", false},
		statusLine + "\r\nuntil the end":                                              {200, "until the end", false},
		chunkedHead + "2\r\nhi\r\nA\r\n0123456789\r\n0\r\nX-Sum: 1\r\n\r\n":           {200, "hi0123456789", true},
		"HTTP/1.1 204 No Content\r\n\r\n":                                             {204, "", true},
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 400 Bad\r\nContent-Length: 1\r\n\r\n!": {400, "!", true},
		"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n":                                {200, "", false},
	} {
		copies := 1
		if want.keepAlive {
			copies = 2000 // each must start where the last has ended, and gets the whole of maxHeadBytes
		}
		ln := receiving(strings.Repeat(text, copies))
		for range copies {
			r, err := ln.read(maxTestBody)
			if got := (summary{r.status, string(r.body), r.keepAlive}); err != nil || got != want {
				t.Fatalf("read(%q) = %+v, %v; want %+v", text, got, err, want)
			}
		}
	}
}

func TestResponsesThatAreCutOrTooLarge(t *testing.T) {
	for text, want := range map[string]error{
		"": errClosedEarly,
		statusLine + "Content-Length: 5\r\n\r\nhel":           io.ErrUnexpectedEOF,
		chunkedHead + "2\r\nhi\r\n":                           io.ErrUnexpectedEOF,
		statusLine + "Content-Length: 17\r\n\r\n":             errBodyTooLarge,
		statusLine + "\r\n0123456789abcdefg":                  errBodyTooLarge,
		chunkedHead + "9\r\n012345678\r\n9\r\n012345678\r\n":  errBodyTooLarge,
		statusLine + strings.Repeat("a: b\r\n", 9999):         errHeadTooLarge,
		strings.Repeat("HTTP/1.1 100 Continue\r\n\r\n", 9999): errHeadTooLarge,
	} {
		if _, err := receiving(text).readResponse(maxTestBody); !errors.Is(err, want) {
			t.Errorf("readResponse(%.80q) = %v, want %v", text, err, want)
		}
	}
}
