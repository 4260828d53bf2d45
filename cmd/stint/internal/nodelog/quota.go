package nodelog

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Trouble that lasts, such as a node without free file descriptors, repeats its log lines again and
// again. They would hide all others and fill the disk. So the log has only a few warnings and
// errors a minute with the same message. The last of them says so, and the next one after that
// minute says how many were left out.

const (
	// sameMost is how many warnings and errors a minute have the same message. It is enough for one
	// line for each node of a usual cluster.
	sameMost = 20
	// sameMessages bounds the messages that are counted.
	sameMessages = 1000
)

// A quotaHandler passes on what the quota allows.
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

// A logQuota counts the lines of each message. The zero value has seen none.
type logQuota struct {
	mu   sync.Mutex // protects seen
	seen map[string]*sameLines
}

// sameLines are the lines of one message in the minute that began with the first.
type sameLines struct {
	began time.Time
	count int
}

// take reports whether a line may be written, and what it has to say of others that are left out.
func (q *logQuota) take(message string, now time.Time) (write bool, more []slog.Attr) {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.seen[message]
	if s == nil {
		if q.seen == nil || len(q.seen) >= sameMessages {
			q.seen = map[string]*sameLines{}
		}
		s = &sameLines{began: now}
		q.seen[message] = s
	}
	if now.Sub(s.began) >= time.Minute {
		if left := s.count - sameMost; left > 0 {
			more = append(more, slog.Int("left_out_before", left))
		}
		s.began, s.count = now, 0
	}
	s.count++
	if s.count == sameMost {
		more = append(more, slog.String("and_now", "this message is suppressed until "+s.began.Add(time.Minute).UTC().Format(time.TimeOnly)+" UTC"))
	}
	return s.count <= sameMost, more
}
