// Package nodelog creates a node's logger. It never blocks the node (buffer.go), and it rate limits
// repeated warnings (quota.go).
package nodelog

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"golang.org/x/term"
)

// FlushTimeout is how long an exiting node waits for its last log lines to be written.
const FlushTimeout = 300 * time.Millisecond

// New returns a non-blocking logger that writes to w, and its buffer.
func New(w *os.File, format, level string) (*slog.Logger, *Buffer, error) {
	if format == "auto" {
		format = "json"
		if term.IsTerminal(int(w.Fd())) {
			format = "text"
		}
	}
	dropReport := func(dropped uint64) []byte {
		var line bytes.Buffer
		if log, err := newLog(&line, format, "warn"); err == nil {
			log.Warn("log lines dropped", "lines", dropped, "hint", "standard error was blocked or closed; check the log collector")
		}
		return line.Bytes()
	}
	lines := newLogBuffer(w, dropReport)
	log, err := newLog(lines, format, level)
	if err != nil {
		return nil, lines, err
	}
	return slog.New(quotaHandler{log.Handler(), &logQuota{}}), lines, nil
}

// newLog returns a log as text or JSON.
func newLog(w io.Writer, format, level string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("--log-level %q: want debug, info, warn or error", level)
	}
	opts := &slog.HandlerOptions{Level: l, ReplaceAttr: readableTimes}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, opts)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, opts)), nil
	}
	return nil, fmt.Errorf("--log-format %q: want auto, text or json", format)
}

// readableTimes writes a duration as "1.5s". The JSON handler would write nanoseconds.
func readableTimes(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return a
}
