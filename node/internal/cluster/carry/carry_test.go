package carry

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/local/tablecheck"
)

// A holder has all counters in one partition.
type holder struct {
	*testing.T
	now   bucket.Instant
	table *table.Table
	// before runs once before the next charge.
	before func()
	// after runs after each call.
	after  func()
	isDown bool
}

func newHolder(t *testing.T, text string) (*holder, Counter) {
	limit, err := bucket.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	h := &holder{T: t, table: table.NewTable(table.Config{Partitions: 1, MaxEntries: 1000})}
	h.now = bucket.Instant(time.Date(2027, 1, 10, 0, 1, 0, 0, time.UTC).UnixMicro())
	h.table.Partition(0).SetState(table.Open, 1)
	hasher := table.NewHasher(nil)
	return h, Counter{From: hasher.Key([]byte("former")), To: hasher.Key([]byte("new")), Limit: transport.NewLimit("", transport.Inline, limit)}
}

func (h *holder) CheckHashed(r *transport.Request, keys []table.KeyHash) {
	if before := h.before; before != nil && r.Checks[0].Hits > 0 {
		h.before = nil
		before()
	}
	if h.after != nil {
		defer h.after()
	}
	r.Decisions = make([]transport.Decision, len(r.Checks))
	for i := range r.Checks {
		c := &r.Checks[i]
		check := tablecheck.Check{Limits: tablecheck.AppendLimits(nil, h.now, c, keys[i]), Job: table.Job{Op: c.Op, ID: c.Job}, Hits: c.Hits}
		if h.isDown {
			tablecheck.ApplyFailureMode(transport.Allow, c, &r.Decisions[i])
		} else if err := check.Decide(h.table.Partition(0), h.now, &r.Decisions[i].Outcome); err != nil {
			h.Fatal(err)
		}
	}
}

// spend returns the hits that count afterward.
func (h *holder) spend(key table.KeyHash, c Counter, hits int64) uint64 {
	r := transport.Request{Checks: []transport.Check{{Limits: []transport.Limit{c.Limit}, Hits: hits}}}
	h.CheckHashed(&r, []table.KeyHash{key})
	return r.Decisions[0].Current
}

func (h *holder) raise(c Counter) bool { return Raise(h, []Counter{c}, time.Time{})[0] }

func (h *holder) wait(d time.Duration) { h.now = h.now.Add(d) }

// The new counter has the same hits at first, and then loses each a little later than the former one.
func TestHitsKeepTheirTime(t *testing.T) {
	for _, text := range []string{
		"100/1h", "100000/1h", "100/1h requests", "100/1h lockout=1h",
		"100/1h fixed_window", "100/1h first_hit_window", "50/1h token_bucket", "100/month fixed_window",
	} {
		t.Run(text, func(t *testing.T) {
			h, c := newHolder(t, text)
			for range 50 {
				h.wait(time.Minute)
				h.spend(c.From, c, 1)
			}
			spent := h.spend(c.From, c, 0)
			if !h.raise(c) || h.spend(c.To, c, 0) != spent || spent == 0 {
				t.Fatalf("%d of %d hits are carried", h.spend(c.To, c, 0), spent)
			}
			const lag = 15 // minutes: two of the longest slots
			past := slices.Repeat([]uint64{spent}, lag)
			for minute := range 70 {
				h.wait(time.Minute)
				h.raise(c)
				former, carried := h.spend(c.From, c, 0), h.spend(c.To, c, 0)
				if carried < former || carried > past[minute] {
					t.Fatalf("after %d minutes %d hits count, want %d to %d", minute+1, carried, former, past[minute])
				}
				past = append(past, former)
			}
		})
	}
}

func TestTwoNodesCarryOnce(t *testing.T) {
	h, c := newHolder(t, "100/1h")
	h.spend(c.From, c, 40)
	h.before = func() { h.raise(c) }
	h.raise(c)
	if got := h.spend(c.To, c, 1); got != 41 {
		t.Errorf("%d hits count, want 41", got)
	}
}

func TestARefundStays(t *testing.T) {
	for _, text := range []string{"100/1h", "100/1h token_bucket", "100/month fixed_window", "100/366d"} {
		h, c := newHolder(t, text)
		h.spend(c.From, c, 40)
		h.raise(c)
		want := h.spend(c.To, c, -30)
		h.wait(5 * time.Minute) // until the jobs of the carry are forgotten
		if isDone, got := h.raise(c), h.spend(c.To, c, 0); !isDone || got > want {
			t.Errorf("%s: %d hits count after a refund (done: %v), want at most %d", text, got, isDone, want)
		}
		if mark := c.markLimit()[0]; !mark.Valid() || table.IsCompared(mark.Window, mark.Algorithm) {
			t.Errorf("%s: the mark %+v is invalid, or reaches other regions", text, mark.Limit)
		}
	}
}

func TestAMarkLastsForOneRound(t *testing.T) {
	h, c := newHolder(t, "100/30d")
	h.spend(c.From, c, 40)
	Mark(h, []Counter{c}, time.Time{})
	h.wait(29 * 24 * time.Hour)
	for _, want := range []uint64{0, 40} {
		h.raise(c)
		if got := h.spend(c.To, c, 0); got != want {
			t.Errorf("round %d: %d hits count, want %d", c.Round, got, want)
		}
		c.Round++
	}
}

func TestAnUndecidedCarryIsNotDone(t *testing.T) {
	h, c := newHolder(t, "100/month fixed_window")
	h.spend(c.From, c, 40)
	h.before = func() { h.isDown = true }
	for attempt := range 2 {
		if h.raise(c) {
			t.Errorf("attempt %d is done without a holder", attempt)
		}
	}
}

func TestAHigherCountStays(t *testing.T) {
	h, c := newHolder(t, "100/1h")
	h.spend(c.From, c, 10)
	h.spend(c.To, c, 40)
	if isDone, got := h.raise(c), h.spend(c.To, c, 0); !isDone || got != 40 {
		t.Errorf("%d hits count (done: %v), want 40", got, isDone)
	}
}

func TestAFailedChargeLeavesNoMark(t *testing.T) {
	h, c := newHolder(t, "100/1h")
	h.spend(c.From, c, 40)
	h.before = func() {
		h.isDown = true
		h.after = func() { h.isDown = false }
	}
	h.raise(c)
	if isDone, got := h.raise(c), h.spend(c.To, c, 0); !isDone || got != 40 {
		t.Errorf("%d hits count after the second attempt (done: %v), want 40", got, isDone)
	}
}
