package resources

import (
	"cmp"
	"log/slog"
	"math"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// The table of lines may fill, and then it evicts or refuses. A process that outgrows its container
// is killed, and forgets everything. So the default of --max-lines follows the memory that the
// process may use (shares.go).

const (
	// lineBytes is what a line takes in all: 64 bytes, and the free places of a table that grows.
	lineBytes = 96
	// linesPart is how much of what the ports leave the lines may have, in percent. A copy that
	// arrives is built aside before it takes the place of the old one.
	linesPart = 75
	// usageKeyBytes is what a customer takes while its usage is recorded, summed and reported.
	usageKeyBytes = 5 << 10
	// leastLines is the smallest default.
	leastLines = 1 << 16
	// softPart is where the garbage collector begins to run more often, in percent of the memory
	// that the process may use.
	softPart = 80
)

// A Config says what the node is that the process runs.
type Config struct {
	Open     func(port string) bool // reports whether the node has a port
	MaxBody  int64                  // the longest body of a request that policies read
	MaxLines int                    // 0: as many as fit
	// nothing else runs in the process, so the garbage collector is told of its limit
	OwnsProcess    bool
	ExtraUsageKeys int // by how much --usage-keys exceeds its default
	Log            *slog.Logger

	members int   // of the cluster, rounded up; 0: they are few
	state   int64 // bytes of policies, overrides and blocks, rounded down
}

// A Watch follows how much memory this process may use. The limit of a container can change while
// it runs.
type Watch struct {
	Shares Shares
	State  *State

	cfg     *Config
	files   int64 // how many the process may open; 0: not known
	limit   int64 // the last one; 0: nothing is known
	softSet bool  // GOMEMLIMIT is set, and is the operator's
	plan    plan
}

// memoryEvery is how often the limit is read.
const memoryEvery = 2 * time.Second

// NewWatch looks at the limits of the process, and tunes its garbage collector if the node owns it.
func NewWatch(c *Config) *Watch {
	if c.OwnsProcess {
		tuneCollector()
	}
	limit := debug.SetMemoryLimit(-1)
	w := &Watch{cfg: c, files: openFiles(), softSet: limit != math.MaxInt64 && limit != ownLimit.Load()}
	w.share()
	w.look(processMemory())
	w.Shares = newShares(w.plan, c.Log)
	w.State = &State{log: c.Log}
	w.State.most.Store(w.plan.state)
	return w
}

// share plans anew who may use how much.
func (w *Watch) share() { w.plan = planFor(w.limit, w.files, w.cfg) }

// ownLimit is what a node in this process has told the garbage collector, and no operator.
var ownLimit atomic.Int64

// look takes in how much the process may use now, and returns whether that has changed. It warns if
// that is less than a node needs, or less than --max-lines asks for.
func (w *Watch) look(limit int64) bool {
	if w.softSet {
		limit = least(limit, debug.SetMemoryLimit(-1))
	}
	if limit == w.limit || limit == 0 {
		return false
	}
	w.limit = limit
	w.share()
	if limit < leastBytes {
		w.cfg.Log.Warn("memory limit is too low", "memory_mb", limit>>20, "needs_mb", leastBytes>>20,
			"hint", "the process may be OOM-killed and lose its counters; raise the memory limit")
	}
	if w.cfg.MaxLines > w.plan.lines && int64(w.cfg.MaxLines-w.plan.lines)*lineBytes > limit/10 {
		w.cfg.Log.Warn("max-counters exceeds the memory limit",
			"max_lines", w.cfg.MaxLines, "fits", w.plan.lines, "memory_mb", limit>>20,
			"hint", "the process may be OOM-killed and lose its counters; lower --max-counters or raise the memory limit")
	}
	return true
}

// grow takes in how many members the cluster has, and returns whether the shares have changed with it.
func (w *Watch) grow(members int) bool {
	if members <= max(w.cfg.members, memberStep) {
		return false
	}
	w.cfg.members = (members + memberStep - 1) / memberStep * memberStep
	w.share()
	return true
}

// followState takes the memory of policies, overrides and blocks from the lines, and returns
// whether it has changed.
func (w *Watch) followState() bool {
	used := w.State.used() / stateStep * stateStep
	if used == w.cfg.state {
		return false
	}
	if most := w.State.most.Load(); used > most && w.cfg.state <= most {
		w.cfg.Log.Warn("policies, overrides and blocks exceed their memory budget", "used_mb", used>>20, "budget_mb", most>>20,
			"hint", "they were stored earlier or accepted by a larger node; raise this node's memory limit")
	}
	w.cfg.state = used
	w.share()
	return true
}

// limitHeap tells the garbage collector how much the heap may have beside so many bytes of lines,
// which the collector does not see.
func (w *Watch) limitHeap(lines int64) {
	if !w.cfg.OwnsProcess || w.softSet || w.limit == 0 {
		return
	}
	heap := max(w.limit/100*softPart-lines, programBytes/2)
	if d := heap - ownLimit.Load(); max(d, -d) > w.limit/100 {
		ownLimit.Store(heap)
		debug.SetMemoryLimit(heap)
	}
}

// MaxLines returns how many lines the node may keep: what was asked for, or what fits.
func (w *Watch) MaxLines() int { return cmp.Or(w.cfg.MaxLines, w.plan.lines) }

// Follow tells a node what it may use whenever the limit changes or the cluster has grown, until
// the node has ended. taken returns how much memory its lines take, and members how many members
// the cluster has.
func (w *Watch) Follow(setMaxLines func(int), taken func() int64, members func() int, ended <-chan struct{}) {
	w.limitHeap(taken())
	tick := time.NewTicker(memoryEvery)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		grown, changed := w.grow(members()), w.look(processMemory())
		if changed {
			w.cfg.Log.Info("memory limit changed", "memory_mb", w.limit>>20, "max_lines", w.MaxLines())
		}
		if w.followState() || grown || changed {
			w.State.most.Store(w.plan.state)
			w.Shares.follow(w.plan)
			setMaxLines(w.MaxLines())
		}
		w.limitHeap(taken())
	}
}

// processMemory returns the least of what the process's control group and the machine have; 0:
// nothing is known.
func processMemory() (limit int64) {
	for _, of := range []memlimit.Provider{memlimit.FromCgroup, memlimit.FromSystem} {
		if n, err := of(); err == nil {
			limit = least(limit, int64(min(n, math.MaxInt64)))
		}
	}
	return limit
}

// least returns the smaller of two limits, of which 0 is none.
func least(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
