package manage

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// A file older than 90 days is stale, because its tombstones may be pruned. So a running node
// rewrites it even without changes.
func TestAnUnchangedFileIsRewritten(t *testing.T) {
	c := Config{Name: "n0", StartID: 1, Data: t.TempDir(), Changed: func() {}, Log: slog.New(slog.DiscardHandler)}
	open := func() *Manager {
		s, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	began := time.Now().Add(-100 * 24 * time.Hour)
	s := open()
	if _, err := s.state.Overrides.Put(began, overrides.Record{Kind: overrides.Block, Key: "k"}); err != nil {
		t.Fatal(err)
	}
	for day := range 100 {
		s.save(began.Add(time.Duration(day)*24*time.Hour), false)
	}
	s = open()
	if len(s.state.Overrides.List(time.Now())) != 1 {
		t.Fatal("a block that was set 100 days ago is gone after a restart")
	}
	s.renewFile() // as after each start, once the node knows that it has what the others have
	if !s.unsaved.Load() {
		t.Error("the file of a node that starts every day is never written again")
	}
}

// An old file is ignored if another member kept running, because that one knows of later removals.
func TestAnOldFileIsIgnoredIfTheClusterKeptRunning(t *testing.T) {
	before := time.Now().Add(-400 * 24 * time.Hour)
	policies, err := policyset.New(nil, nil, nil, nil, false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for how, x := range map[string]struct {
		started time.Duration
		records int
	}{"with the others": {-time.Minute, 1}, "an hour after another one": {-time.Hour, 0}} {
		now := time.Now()
		entries, err := state.New(replica.Config{Node: 3}, nil).Overrides.Put(before, overrides.Record{Kind: overrides.Block, Key: "k"})
		if err != nil {
			t.Fatal(err)
		}
		o := &Manager{policies: policies, log: slog.New(slog.DiscardHandler), state: state.New(replica.Config{Node: 2}, nil), stale: replica.Raws(entries)}
		o.view = func() *members.View {
			return &members.View{Self: "n0", Members: []members.Member{{Name: "n1", State: members.Alive, StartID: uint64(now.Add(x.started).UnixNano())}}}
		}
		o.finishStartup(now)
		if len(o.state.Overrides.List(time.Now())) != x.records {
			t.Errorf("a node that starts %s has %d records, want %d", how, len(o.state.Overrides.List(time.Now())), x.records)
		}
	}
}
