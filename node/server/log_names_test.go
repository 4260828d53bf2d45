package server

import (
	"context"
	"log/slog"
	"sync"
	"testing"
)

// A roomRecorder notes the attributes of the loggers that are derived from it.
type roomRecorder struct{ seen sync.Map }

func (r *roomRecorder) Enabled(context.Context, slog.Level) bool  { return false }
func (r *roomRecorder) Handle(context.Context, slog.Record) error { return nil }
func (r *roomRecorder) WithGroup(string) slog.Handler             { return r }

func (r *roomRecorder) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		r.seen.Store(a.String(), true)
	}
	return r
}

// Users' log filters match these names.
func TestLogsKeepTheReleasedComponents(t *testing.T) {
	t.Parallel()
	var r roomRecorder
	s, err := Start(Config{Port: freeBasePort(t), Log: slog.New(&r)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, want := range []string{"room=doors", "room=steering", "room=notices", "room=usage"} {
		if _, ok := r.seen.Load(want); !ok {
			t.Errorf("no logger has %s", want)
		}
	}
}
