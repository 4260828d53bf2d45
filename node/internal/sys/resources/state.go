package resources

import (
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport/budget"
)

const (
	// StateShare names the State in metrics and in the manual. It is listed with the admin port.
	StateShare = "state"
	// stateStep is the granularity with which the table gives way to the state.
	stateStep = 1 << 20
	// NearlyFullPercent is how much of a maximum is in use when health warns.
	NearlyFullPercent = 80
	// The overdraft comes out of what the table reserves for incoming replicas. Each of its parts is 1/overdraftDivisor
	// of the memory of table and state.
	overdraftDivisor = 16
	// Overrides and blocks may use its first part, and policies also the second. The third is for the changes that a node
	// with fewer counters has accepted. Beyond it the table evicts, because the process would else be killed.
	overrideOverdraft, policyOverdraft, maxOverdraft = 1, 2, 3
	// Beside the state, the table keeps room for counterGrowthPercent of its entries, and 1/minTableDivisor of the memory.
	counterGrowthPercent, minTableDivisor = 110, 5
	// loadHeadroom is what loading a policy may use beyond the budget. It comes out of the
	// allowance for garbage in programBytes, so the collector runs more often while it is in use.
	loadHeadroom = 24 << 20
	// A verified token takes about 300 bytes.
	minTokenCacheBytes, maxTokenCacheBytes = 256 << 10, 64 << 20
	// The denials of a caller take about 350 bytes.
	minDenialBytes, maxDenialBytes = 512 << 10, 8 << 20
)

// A State is the memory budget for what operators configure: policies with their tables, overrides
// and blocks. It is safe for concurrent use, except for Track.
//
// The state takes its memory from the counter table, and must evict no counter. So it can grow by what the table does
// not need, and by an overdraft, with which a node whose table is full still takes ordinary changes.
type State struct {
	log      *slog.Logger
	users    StateUsers
	maxBytes atomic.Int64
	// forChanges is what StateUsers.Changes can take without the overdraft, while the table keeps its counters.
	forChanges atomic.Int64
	overdraft  atomic.Int64 // one of its parts
	refused    atomic.Uint64
}

// StateUsers has the functions that return how many bytes are in use.
type StateUsers struct {
	Changes   []func() int64 // what operators have configured
	Overrides func() int64   // the part of Changes that overrides and blocks use; may be nil
	// Caches grow with the traffic. They get no overdraft, so that a flood leaves it to the blocks that end the flood.
	Caches []func() int64
}

// Track sets the users. Call it before Watch.Follow.
func (s *State) Track(users StateUsers) { s.users = users }

func (s *State) used() int64 { return sumOf(s.users.Changes) + sumOf(s.users.Caches) }

func sumOf(users []func() int64) (bytes int64) {
	for _, user := range users {
		bytes += user()
	}
	return bytes
}

// A ceiling is how large the whole state may become through one kind of change.
type ceiling struct {
	bytes        int64
	isByCounters bool // the budget has room, but the counters need it
}

// besideCounters returns how large the whole state can be without the overdraft.
func (s *State) besideCounters() int64 { return s.forChanges.Load() + sumOf(s.users.Caches) }

func (s *State) ceilingOf(budget, overdraftParts int64) ceiling {
	besideCounters := s.besideCounters() + overdraftParts*s.overdraft.Load()
	return ceiling{bytes: min(budget, besideCounters), isByCounters: besideCounters < budget}
}

func (s *State) overrideCeiling() ceiling { return s.ceilingOf(s.maxBytes.Load(), overrideOverdraft) }

// policyBudget does not count overrides and blocks, so that a script which sets many keeps no push out.
func (s *State) policyBudget() int64 { return s.maxBytes.Load() + s.overrideBytes() }

func (s *State) overrideBytes() int64 {
	if s.users.Overrides == nil {
		return 0
	}
	return s.users.Overrides()
}

// Admit returns an error for the operator if this many more bytes of policies or tables do not fit.
func (s *State) Admit(bytes int64) error {
	return s.admit(bytes, s.ceilingOf(s.policyBudget(), policyOverdraft))
}

// AdmitOverride is Admit for an override or a block.
func (s *State) AdmitOverride(bytes int64) error { return s.admit(bytes, s.overrideCeiling()) }

func (s *State) admit(bytes int64, c ceiling) error {
	used := s.used()
	if bytes <= 0 || used+bytes <= c.bytes {
		return nil
	}
	s.CountRefusal()
	return fmt.Errorf("not enough memory: %s, and this change needs %d KiB more; %s", c.describe(used), (bytes+1023)>>10, c.remedy())
}

func (c ceiling) describe(used int64) string {
	if c.isByCounters {
		return fmt.Sprintf("policies, overrides and blocks use %.1f of the %.1f MiB that they can have without evicting this node's counters",
			float64(used)/(1<<20), float64(c.bytes)/(1<<20))
	}
	return fmt.Sprintf("policies, overrides and blocks use %.1f of this node's %.1f MiB for them", float64(used)/(1<<20), float64(c.bytes)/(1<<20))
}

func (c ceiling) remedy() string {
	if c.isByCounters {
		return "remove some, give the nodes more memory, or set a lower --max-counters"
	}
	return "remove some, or give the nodes more memory"
}

// Shortage returns a warning for the operator if changes will soon be refused, or else "".
func (s *State) Shortage() string {
	used, c := s.used(), s.overrideCeiling()
	others := int64(0)
	if c.isByCounters { // large policies beside a full table still leave the overdraft
		others = used - s.overrideBytes()
	}
	if (used-others)*100 < (c.bytes-others)*NearlyFullPercent {
		return ""
	}
	return fmt.Sprintf("The memory for changes is nearly full: %s. Beyond that, overrides and blocks are refused. To make room, %s.",
		c.describe(used), c.remedy())
}

// Free returns how much of the budget is unused.
func (s *State) Free() int64 { return max(s.maxBytes.Load()-s.used(), 0) }

// LoadCapacity returns how many bytes loading a policy may use temporarily.
func (s *State) LoadCapacity() int64 {
	budget := max(s.maxBytes.Load(), min(s.policyBudget(), s.besideCounters()))
	return max(budget-s.used(), 0) + loadHeadroom
}

// TokenCacheBytes returns how much of the budget the cache of verified tokens may use.
func (s *State) TokenCacheBytes() int64 {
	return min(max(s.maxBytes.Load()/4, minTokenCacheBytes), maxTokenCacheBytes)
}

// DenialBytes returns how much of the budget the recent denials of callers may use.
func (s *State) DenialBytes() int64 {
	return min(max(s.maxBytes.Load()/16, minDenialBytes), maxDenialBytes)
}

// CountRefusal records that something did not fit.
func (s *State) CountRefusal() {
	if refused := s.refused.Add(1); refused&(refused-1) == 0 { // at powers of two
		s.log.Warn("resource budget exhausted", "port", Admin, "share", StateShare, "most", s.maxBytes.Load(), "refused", refused,
			"hint", "remove overrides, blocks or table rows, or give the node more memory")
	}
}

// Stats returns the usage, for metrics.
func (s *State) Stats() budget.Stats {
	return budget.Stats{Port: Admin, Share: StateShare, Used: s.used(), Max: s.maxBytes.Load(), Refused: s.refused.Load()}
}
