package resources

import (
	"cmp"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/budget"
)

// A full table evicts entries or refuses new ones, but a process that outgrows its container is
// killed and loses everything. So the default of --max-counters follows the process's memory limit
// (budgets.go).

const (
	// entryBytes is the total cost of an entry: 64 bytes, plus the free slots of a growing table.
	entryBytes = 96
	// tablePercent is the table's part of the memory that remains after the other budgets. The rest
	// is for incoming replicas, which are staged before they replace the old ones.
	tablePercent = 75
	// usageKeyBytes is what a customer takes while its usage is recorded, summed and reported.
	usageKeyBytes = 5 << 10
	// minEntries is the smallest default capacity.
	minEntries = 1 << 16
	// softLimitPercent is the part of the memory limit at which the garbage collector begins to run
	// more often.
	softLimitPercent = 80
)

// A Config describes the node that the process runs.
type Config struct {
	Open       func(port string) bool // reports whether the node listens on the named port
	MaxBody    int64                  // the longest body of a request that policies read
	MaxEntries int                    // 0: as many as fit
	TLS        bool                   // the ports for clients use TLS
	// OwnsProcess means that nothing else runs in the process, so the garbage collector may be tuned.
	OwnsProcess    bool
	ExtraUsageKeys int   // by how much --usage-keys exceeds its default
	TelemetryBytes int64 // for the queues of the access log and of spans
	MemoryFiles    MemoryFiles
	Log            *slog.Logger

	members    int   // cluster size, rounded up; 0: at most memberStep
	state      int64 // the bytes that the table has given to policies, overrides and blocks
	otherFiles int64 // MemoryFiles.OtherBytes, rounded up
}

// A Watch tracks how much memory this process may use. The limit of a container can change while
// it runs.
type Watch struct {
	Shares Shares // the resource budgets of the ports
	State  *State // the memory budget for policies, overrides and blocks

	cfg           *Config
	files         int64 // the file descriptor limit; 0: unknown
	limit         int64 // the last known memory limit; 0: unknown
	firstLimit    int64 // limit at the start, for other goroutines
	hasGOMEMLIMIT bool  // the operator has set GOMEMLIMIT
	plan          plan
	bounds        atomic.Pointer[map[[2]string]bound] // those of plan, for other goroutines
	pool          *budget.Pool
	lender        tableLender

	deductedChanges int64 // the bytes of StateUsers.Changes that the table has given up
}

const (
	// memoryPollInterval is how often the limit is read.
	memoryPollInterval = 2 * time.Second
	// repayInterval is how often memory moves back from the ports to the table.
	repayInterval = 250 * time.Millisecond
)

// NewWatch reads the limits of the process, and tunes its garbage collector if the node owns it.
func NewWatch(c *Config) *Watch {
	if c.OwnsProcess {
		tuneCollector()
	}
	limit := debug.SetMemoryLimit(-1)
	w := &Watch{cfg: c, files: openFiles(), hasGOMEMLIMIT: limit != math.MaxInt64 && limit != ownLimit.Load()}
	w.lender.cost = c.entryCost()
	w.replan()
	w.observeFiles()
	w.observeLimit(readLimit())
	w.firstLimit = w.limit
	w.open()
	return w
}

// open creates the budgets of the plan.
func (w *Watch) open() {
	w.pool = budget.NewPool(&w.lender)
	w.Shares = newShares(w.plan, w.pool, w.cfg.Log)
	w.State = &State{log: w.cfg.Log}
	w.State.maxBytes.Store(w.plan.state)
	w.State.forChanges.Store(w.plan.state)
}

// replan recomputes all budgets.
func (w *Watch) replan() {
	w.plan = planFor(w.limit, w.files, w.cfg)
	bounds := w.plan.bounds
	w.bounds.Store(&bounds)
}

// ownLimit is the soft memory limit that a node in this process has set, as opposed to an operator.
var ownLimit atomic.Int64

// observeLimit records the current memory limit, and reports whether it has changed. It warns if
// the limit is below what a node needs, or too low for --max-counters.
func (w *Watch) observeLimit(limit int64) bool {
	if w.hasGOMEMLIMIT {
		limit = lowerLimit(limit, debug.SetMemoryLimit(-1))
	}
	if limit == w.limit || limit == 0 {
		return false
	}
	w.limit = limit
	w.replan()
	if limit < minMemoryBytes {
		w.cfg.Log.Warn("memory limit is too low", "memory_mb", limit>>20, "needs_mb", minMemoryBytes>>20,
			"hint", "the process may be OOM-killed and lose its counters; raise the memory limit")
	}
	fits := w.cfg.entryCost().entriesThatFit(w.plan.tableBytes)
	if excess := int64(w.cfg.MaxEntries) - fits; excess*w.cfg.entryCost().planned() > limit/10 {
		w.cfg.Log.Warn("max-counters exceeds the memory limit",
			"max_lines", w.cfg.MaxEntries, "fits", fits, "memory_mb", limit>>20,
			"hint", "the process may be OOM-killed and lose its counters; lower --max-counters or raise the memory limit")
	}
	return true
}

// observeMembers records the size of the cluster, and reports whether the budgets have changed.
func (w *Watch) observeMembers(members int) bool {
	if members <= max(w.cfg.members, memberStep) {
		return false
	}
	w.cfg.members = (members + memberStep - 1) / memberStep * memberStep
	w.replan()
	return true
}

// followState deducts the memory of policies, overrides and blocks from the table's budget, and reports whether that
// has changed. What they have overdrawn is deducted when counters expire.
func (w *Watch) followState(table Table) bool {
	changes := sumOf(w.State.users.Changes)
	room, overdraft := w.roomForChanges(table)
	w.deductedChanges = max(min(changes, room), changes-maxOverdraft*overdraft)
	deducted := (w.deductedChanges + sumOf(w.State.users.Caches)) / stateStep * stateStep
	if deducted == w.cfg.state {
		return false
	}
	w.cfg.state = deducted
	w.replan()
	return true
}

// deductStoredChanges is the first followState. It leaves the restored counters no room to grow, because they had none
// beside these changes before the restart.
func (w *Watch) deductStoredChanges(table Table) {
	spare := w.plan.tableBytes - w.cfg.entryCost().bytesFor(table.Entries())
	w.deductedChanges = min(sumOf(w.State.users.Changes), max(spare, 0))
	w.followState(table)
}

// roomForChanges returns what changes can take while the table keeps its counters, and one part of their overdraft.
func (w *Watch) roomForChanges(table Table) (room, overdraft int64) {
	if w.limit == 0 {
		return 2 * maxStateBytes, 0
	}
	both := w.cfg.state + w.plan.tableBytes
	needed := both / minTableDivisor
	if entries := table.Entries(); w.cfg.MaxEntries == 0 && entries > minEntries { // otherwise the capacity does not give way
		needed = max(needed, w.cfg.entryCost().bytesFor(entries*counterGrowthPercent/100))
	}
	return w.deductedChanges + max(w.plan.tableBytes-w.lender.lentBytes()-needed, 0), both / overdraftDivisor
}

// sizeState updates the budget of the state.
func (w *Watch) sizeState(table Table) {
	state := w.plan.state
	if lent := w.lender.lentBytes(); lent > 0 { // the state grows into the table's memory too
		state = min(state, w.cfg.state+max(w.plan.tableBytes-lent, 0)/100*statePercent)
	}
	room, overdraft := w.roomForChanges(table)
	w.State.maxBytes.Store(state)
	w.State.forChanges.Store(room)
	w.State.overdraft.Store(overdraft)
}

// limitHeap sets the soft limit of the heap. It deducts the bytes of the table and of files in memory,
// which the garbage collector does not see.
func (w *Watch) limitHeap(tableBytes int64) {
	if !w.cfg.OwnsProcess || w.hasGOMEMLIMIT || w.limit == 0 {
		return
	}
	heap := max(w.limit/100*softLimitPercent-tableBytes, programBytes/2)
	if d := heap - ownLimit.Load(); max(d, -d) > w.limit/100 {
		ownLimit.Store(heap)
		debug.SetMemoryLimit(heap)
	}
}

// MaxEntries returns the capacity of the table while it lends nothing: the configured one, or what fits.
func (w *Watch) MaxEntries() int { return cmp.Or(w.cfg.MaxEntries, w.plan.maxEntries) }

// Follow lets the table lend its memory, and updates the budgets whenever the memory limit changes
// or the cluster grows, until the tasks end. members returns the size of the cluster. Follow
// returns at once.
func (w *Watch) Follow(table Table, members func() int, tasks *wait.Tasks) {
	w.deductStoredChanges(table)
	w.lender.resize(table, w.plan.tableBytes, w.cfg.MaxEntries)
	w.rebalance(table)
	if w.cfg.OwnsProcess && !hasGOGC() {
		tasks.Go(func() { new(idleCollector).run(tasks.Running.Done()) })
	}
	polledAt := time.Now()
	tasks.Every(repayInterval, func() {
		if time.Since(polledAt) > memoryPollInterval-repayInterval/2 {
			polledAt = time.Now()
			w.followLimits(table, members())
		}
		w.rebalance(table)
	})
}

// followLimits applies a new plan if what it depends on has changed.
func (w *Watch) followLimits(table Table, members int) {
	grown, changed := w.observeMembers(members), w.observeLimit(readLimit())
	if changed {
		w.cfg.Log.Info("memory limit changed", "memory_mb", w.limit>>20, "max_lines", w.MaxEntries())
	}
	haveFilesChanged := w.observeFiles()
	if w.followState(table) || grown || changed || haveFilesChanged {
		w.Shares.resize(w.plan, w.pool)
		w.lender.resize(table, w.plan.tableBytes, w.cfg.MaxEntries)
	}
}

// rebalance follows the use of memory by the table and the ports.
func (w *Watch) rebalance(table Table) {
	files := w.fileBytes(table)
	w.lender.observe(w.limit, liveBytes()+files)
	w.pool.Repay()
	w.limitHeap(table.EntryBytes() + files)
	w.sizeState(table)
}

// readLimit returns the memory limit of the process.
var readLimit = processMemory

// ReadLimitOnce makes all nodes of this process keep its first memory limit. Call it before any starts.
// It is for simulations, where the polls of a simulated hour would parse the mount table 1,800 times.
func ReadLimitOnce() { readLimit = sync.OnceValue(processMemory) }

// processMemory returns the lowest of the cgroup's memory limits and the host's memory, or 0 if all
// are unknown.
func processMemory() int64 {
	limit := memoryHigh(os.DirFS("/"))
	for _, provider := range []memlimit.Provider{memlimit.FromCgroup, memlimit.FromSystem} {
		if n, err := provider(); err == nil {
			limit = lowerLimit(limit, int64(min(n, math.MaxInt64)))
		}
	}
	return limit
}

// lowerLimit returns the lower of two limits, where 0 means unlimited.
func lowerLimit(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
