package members

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"sync"
	"time"
)

const (
	maxRecent   = 256         // entries that recentLogs remembers
	maxLine     = 300         // bytes of one of memberlist's lines; some have a member's whole metadata
	repeatAfter = time.Minute // before the same entry is logged again
)

// recentLogs has the time at which each entry was last logged.
type recentLogs struct {
	mu   sync.Mutex // protects last
	last map[string]time.Time
}

// seenRecently reports whether the entry was logged within repeatAfter. If not, it records that the
// entry is logged now.
func (r *recentLogs) seenRecently(key string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.last[key]; ok && now.Sub(last) < repeatAfter {
		return true
	}
	if r.last == nil || len(r.last) >= maxRecent {
		r.last = map[string]time.Time{}
	}
	r.last[key] = now
	return false
}

// logOnce logs a message at most once a minute for each key.
func (m *Members) logOnce(level slog.Level, key, text string, args ...any) {
	if !m.recentLogs.seenRecently(text+key, time.Now()) {
		m.cfg.Log.Log(context.Background(), level, text, args...)
	}
}

func (m *Members) warn(key, text string, args ...any) { m.logOnce(slog.LevelWarn, key, text, args...) }

// memberlistLog receives memberlist's log lines, which look like "[LEVEL] memberlist: text". It
// logs errors as warnings, each kind once a minute, because a bad packet can cause one each time.
// All other lines are logged as debug: most of memberlist's warnings are about normal events, such
// as a quick restart.
type memberlistLog struct{ *Members }

func (m *Members) newMemberlistLog() *log.Logger { return log.New(memberlistLog{m}, "", 0) }

func (w memberlistLog) Write(b []byte) (int, error) {
	level, text, ok := strings.Cut(strings.TrimSpace(string(b[:min(len(b), maxLine)])), "] ")
	if !ok {
		level, text = "", level
	}
	text = strings.TrimPrefix(text, "memberlist: ")
	// This node has logged its refusals itself, and NotifyConflict reports conflicts.
	reported := strings.Contains(text, refusalPrefix) || strings.HasPrefix(text, "Conflicting address")
	// A probe that is in progress during Close fails on the closed socket.
	closed := w.ctx.Err() != nil
	if level == "[ERR" && !reported && !closed {
		w.warn(lineKind(text), "gossip error", "what", text)
	} else {
		w.cfg.Log.Debug("gossip", "what", text)
	}
	return len(b), nil
}

// lineKind returns the beginning of a line, up to the first name, number or address. Lines of one
// kind have the same one.
func lineKind(text string) string {
	if i := strings.IndexAny(text, ":'\"(0123456789"); i >= 0 {
		text = text[:i]
	}
	return text[:min(len(text), 40)]
}
