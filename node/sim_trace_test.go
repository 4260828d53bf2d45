package node

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// simTrace collects events, and what the nodes log.
type simTrace struct {
	mu      sync.Mutex
	entries []string
}

func (t *simTrace) printf(at time.Duration, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries = append(t.entries, fmt.Sprintf("%10.3f ms  ", float64(at)/1e6)+fmt.Sprintf(format, args...))
}

type simWriter struct {
	s    *sim
	name string
}

func (w *simWriter) Write(b []byte) (int, error) {
	w.s.logf("    %s: %s", w.name, strings.TrimSpace(string(b)))
	return len(b), nil
}

func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}
