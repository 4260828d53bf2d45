package nodelog

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// A duration is as readable in JSON as in text.
func TestLogHasReadableTimes(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		log, err := newLog(&out, format, "info")
		if err != nil {
			t.Fatal(err)
		}
		log.Info("ready", "after", 1500*time.Millisecond)
		if !strings.Contains(out.String(), "1.5s") {
			t.Errorf("%s log = %s, want the duration as 1.5s", format, &out)
		}
	}
}

// A repeated warning is limited per minute, whichever component logs it. Other lines are not affected.
func TestRepeatedWarningsAreSuppressed(t *testing.T) {
	var out bytes.Buffer
	var h slog.Handler = quotaHandler{slog.NewTextHandler(&out, nil), &logQuota{}}
	began := time.Date(2026, 5, 4, 3, 0, 0, 0, time.UTC)
	write := func(level slog.Level, message string, after time.Duration) string {
		t.Helper()
		out.Reset()
		if err := h.WithAttrs([]slog.Attr{slog.String("room", "peer")}).Handle(context.Background(),
			slog.NewRecord(began.Add(after), level, message, 0)); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	for i := range 3 * maxRepeats {
		line := write(slog.LevelError, "no free files", time.Duration(i)*time.Second/2)
		if written := line != ""; written != (i < maxRepeats) ||
			strings.Contains(line, "suppressed until 03:01:00 UTC") != (i == maxRepeats-1) {
			t.Errorf("line %d = %q, want %d lines, the last announcing the suppression", i, line, maxRepeats)
		}
		if write(slog.LevelInfo, "denied", 0) == "" {
			t.Error("an info line was suppressed, want it written")
		}
	}
	if line := write(slog.LevelWarn, "something else", 30*time.Second); line == "" {
		t.Error("a different message was suppressed, want it written")
	}
	if line := write(slog.LevelError, "no free files", time.Minute); !strings.Contains(line, "left_out_before=40") {
		t.Errorf("line after a minute = %s, want left_out_before=40", line)
	}
	if line := write(slog.LevelError, "no free files", time.Minute); strings.Contains(line, "left_out") {
		t.Errorf("next line = %s, want no second report of suppressed lines", line)
	}
}
