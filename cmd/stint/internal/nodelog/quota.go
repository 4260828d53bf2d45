package nodelog

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// A persistent problem, such as running out of file descriptors, repeats the same message, which
// would hide other lines and fill the disk. So warnings and errors are limited per message and
// minute. The last allowed line announces the suppression, and the first line of the next minute
// reports how many were suppressed.

const (
	// maxRepeats is the number of warnings and errors per minute with the same message. It allows
	// one line per node of a typical cluster.
	maxRepeats = 20
	// maxMessages bounds the number of distinct messages that are tracked.
	maxMessages = 1000
)

// A quotaHandler drops the records that exceed the quota.
type quotaHandler struct {
	slog.Handler
	quota *logQuota
}

func (h quotaHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn {
		write, more := h.quota.take(r.Message, r.Time)
		if !write {
			return nil
		}
		r = r.Clone()
		r.AddAttrs(more...)
	}
	return h.Handler.Handle(ctx, r)
}

func (h quotaHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quotaHandler{h.Handler.WithAttrs(attrs), h.quota}
}

func (h quotaHandler) WithGroup(name string) slog.Handler {
	return quotaHandler{h.Handler.WithGroup(name), h.quota}
}

// A logQuota counts the lines of each message. The zero value is ready to use.
type logQuota struct {
	mu   sync.Mutex // protects seen
	seen map[string]*messageWindow
}

// A messageWindow counts the lines of one message in the minute since the first.
type messageWindow struct {
	began time.Time
	count int
}

// take reports whether a line may be written, and returns attributes that describe suppressed lines.
func (q *logQuota) take(message string, now time.Time) (write bool, more []slog.Attr) {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.seen[message]
	if s == nil {
		if q.seen == nil || len(q.seen) >= maxMessages {
			q.seen = map[string]*messageWindow{}
		}
		s = &messageWindow{began: now}
		q.seen[message] = s
	}
	if now.Sub(s.began) >= time.Minute {
		if left := s.count - maxRepeats; left > 0 {
			more = append(more, slog.Int("left_out_before", left))
		}
		s.began, s.count = now, 0
	}
	s.count++
	if s.count == maxRepeats {
		more = append(more, slog.String("and_now",
			"this message is suppressed until "+s.began.Add(time.Minute).UTC().Format(time.TimeOnly)+" UTC"))
	}
	return s.count <= maxRepeats, more
}
