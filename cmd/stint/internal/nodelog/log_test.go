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
			t.Errorf("%s: %s", format, &out)
		}
	}
}

// A warning that repeats is written a few times a minute, whichever part of the node has it. Other
// lines are not affected.
func TestLogDoesNotRepeatItselfForEver(t *testing.T) {
	var out bytes.Buffer
	var h slog.Handler = quotaHandler{slog.NewTextHandler(&out, nil), &logQuota{}}
	began := time.Date(2026, 5, 4, 3, 0, 0, 0, time.UTC)
	write := func(level slog.Level, message string, after time.Duration) string {
		t.Helper()
		out.Reset()
		if err := h.WithAttrs([]slog.Attr{slog.String("room", "peer")}).Handle(context.Background(), slog.NewRecord(began.Add(after), level, message, 0)); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	for i := range 3 * maxRepeats {
		line := write(slog.LevelError, "no free files", time.Duration(i)*time.Second/2)
		if written := line != ""; written != (i < maxRepeats) || strings.Contains(line, "suppressed until 03:01:00 UTC") != (i == maxRepeats-1) {
			t.Errorf("line %d: %s", i, line)
		}
		if write(slog.LevelInfo, "denied", 0) == "" {
			t.Error("it has a limit of its own")
		}
	}
	if line := write(slog.LevelWarn, "something else", 30*time.Second); line == "" {
		t.Error("another message is left out")
	}
	if line := write(slog.LevelError, "no free files", time.Minute); !strings.Contains(line, "left_out_before=40") {
		t.Errorf("after a minute: %s", line)
	}
	if line := write(slog.LevelError, "no free files", time.Minute); strings.Contains(line, "left_out") {
		t.Errorf("said twice: %s", line)
	}
}
