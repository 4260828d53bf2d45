package client

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"

	"github.com/stint-limiter/stint/transport/sys/socket"
)

// maxHeadBytes bounds the status line and the headers of a response, which http.ReadResponse does not.
const maxHeadBytes = 32 << 10

var (
	errClosedEarly  = errors.New("the connection was closed before the response")
	errHeadTooLarge = fmt.Errorf("its headers have more than %d bytes", maxHeadBytes)
	errBodyTooLarge = errors.New("body size exceeds the given limit")
)

// A silenceError means that not one byte of a response has arrived in time.
type silenceError struct{}

func (silenceError) Error() string { return "timeout" }
func (silenceError) Timeout() bool { return true }

// readResponse returns the next response, and reads its body into ln.body.
func (ln *nodeConn) readResponse(maxBody int) (*http.Response, error) {
	response, err := ln.readHead()
	if err != nil {
		return nil, err
	}
	if response.Body != http.NoBody && response.ContentLength > int64(maxBody) {
		return nil, errBodyTooLarge
	}
	ln.limited.N = math.MaxInt64
	ln.body.Reset()
	if _, err := ln.body.ReadFrom(io.LimitReader(response.Body, int64(maxBody)+1)); err != nil {
		return nil, err
	}
	if ln.body.Len() > maxBody {
		return nil, errBodyTooLarge
	}
	return response, nil
}

func (ln *nodeConn) readHead() (*http.Response, error) {
	ln.limited.N = maxHeadBytes
	if _, err := ln.br.Peek(1); socket.IsTimeout(err) {
		return nil, silenceError{}
	} else if err != nil {
		return nil, errClosedEarly // also by a reset
	}
	for {
		response, err := http.ReadResponse(ln.br, nil)
		switch {
		case err != nil && ln.limited.N == 0:
			return nil, errHeadTooLarge
		case err != nil || response.StatusCode != http.StatusContinue:
			return response, err
		}
	}
}
