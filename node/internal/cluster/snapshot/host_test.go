package snapshot

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

const parts = 7

var hasher = table.NewHasher(nil)

// A host is a machine with a disk. Its nodes run one after the other, and a test sets its wall clock.
type host struct {
	*testing.T
	dir  string
	wall time.Time
	log  bytes.Buffer
	node
}

// A node is one run: a table and its Saver.
type node struct {
	table    *table.Table
	saver    *Saver
	versions []hold.Version
	got      map[int]hold.Version
	loss     string // what Restore has returned
}

func newHost(t *testing.T) *host {
	h := &host{T: t, dir: t.TempDir(), wall: noon}
	h.start(1000)
	t.Cleanup(func() { h.saver.end() })
	return h
}

// start starts a node with an empty table, and restores what is on disk.
func (h *host) start(maxEntries int) {
	h.log.Reset()
	if h.saver != nil {
		h.saver.end()
	}
	h.node = node{
		table:    table.NewTable(table.Config{Partitions: parts, MaxEntries: maxEntries}),
		versions: make([]hold.Version, parts), got: map[int]hold.Version{},
	}
	h.saver = NewSaver(SaverConfig{
		Dir: h.dir, Node: "n0", Cluster: Cluster{HashKey: 7, Partitions: parts, Constants: "c"}, Table: h.table,
		Now: func() bucket.Instant { return bucket.Instant(h.wall.UnixMicro()) }, Wall: func() time.Time { return h.wall },
		Versions: func() []hold.Version { return h.versions }, Log: slog.New(slog.NewTextHandler(&h.log, nil)),
	})
	h.loss = h.saver.Restore(func(p int, v hold.Version) { h.got[p] = v })
}

// hold makes the node the holder of all partitions under an epoch.
func (h *host) hold(epoch uint64) {
	for i := range parts {
		p := h.table.Partition(i)
		p.SetState(table.Open, epoch)
		p.SetGeneration(table.GenerationName{Epoch: epoch, StartID: 5})
		h.versions[i] = hold.Version{Epoch: epoch, StartID: 5}
	}
}

// save saves the table as Run does.
func (h *host) save() { h.saver.save(func() bool { return false }, saveChanges) }

// take spends hits of a limit, and returns its state.
func (h *host) take(key, limit string, hits uint32) bucket.State {
	h.Helper()
	l, err := bucket.Parse(limit)
	if err != nil {
		h.Fatal(err)
	}
	id := hasher.Key([]byte(key)).ID(l.Window, l.Scope("", "inline"))
	out := bucket.Outcome{}
	now := bucket.Instant(h.wall.UnixMicro())
	if err := h.table.Partition(id.Partition(parts)).Take(now, []table.LimitRequest{{ID: id, Limit: l}}, hits, &out); err != nil {
		h.Fatal(err)
	}
	return out.State
}

func (h *host) remaining(key, limit string, want uint32) {
	h.Helper()
	if s := h.take(key, limit, 0); s.Remaining != want {
		h.Errorf("%s under %s: %d remaining, want %d", key, limit, s.Remaining, want)
	}
}

func (h *host) says(want string) {
	h.Helper()
	if !strings.Contains(h.log.String(), want) {
		h.Errorf("no %q in the log:\n%s", want, h.log.String())
	}
}

// slow makes every partition take some simulated time to be read.
func (h *host) slow(d time.Duration) {
	h.saver.cfg.Wall = time.Now
	now := h.saver.cfg.Now
	h.saver.cfg.Now = func() bucket.Instant { time.Sleep(d); return now() }
}
