package middleware

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// A statusWatcher reports the status of a response before the client gets it. So the client's next request finds
// the counters corrected, and the headers can still change.
type statusWatcher struct {
	http.ResponseWriter
	onStatus  func(status int)
	hasStatus bool
}

func (s *statusWatcher) note(status int) {
	isInterim := status < http.StatusOK && status != http.StatusSwitchingProtocols
	if !s.hasStatus && !isInterim {
		s.hasStatus = true
		s.onStatus(status)
	}
}

func (s *statusWatcher) Unwrap() http.ResponseWriter { return s.ResponseWriter }

func (s *statusWatcher) WriteHeader(status int) {
	s.note(status)
	s.ResponseWriter.WriteHeader(status)
}

func (s *statusWatcher) Write(b []byte) (int, error) {
	s.note(http.StatusOK)
	return s.ResponseWriter.Write(b)
}

// Flush implements http.Flusher.
func (s *statusWatcher) Flush() { _ = s.FlushError() }

func (s *statusWatcher) FlushError() error {
	if canFlush(s.ResponseWriter) {
		s.note(http.StatusOK)
	}
	return http.NewResponseController(s.ResponseWriter).Flush()
}

func (s *statusWatcher) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(s.ResponseWriter).Hijack()
	if err == nil {
		s.note(http.StatusSwitchingProtocols)
	}
	return conn, rw, err
}

// ReadFrom lets the server use sendfile.
func (s *statusWatcher) ReadFrom(src io.Reader) (n int64, err error) {
	if !s.hasStatus { // if src is empty, the handler may still choose a status
		if n, err = io.CopyN(struct{ io.Writer }{s}, src, sniffLen); err == io.EOF {
			return n, nil
		} else if err != nil {
			return n, err
		}
	}
	rest, err := io.Copy(s.ResponseWriter, src)
	return n + rest, err
}

// CloseNotify implements the deprecated http.CloseNotifier, which Gin takes for granted.
func (s *statusWatcher) CloseNotify() <-chan bool {
	if notifier, ok := s.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}
