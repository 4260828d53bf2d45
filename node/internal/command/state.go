package command

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A State is what one command can know about the cluster. None of its functions changes anything.
type State struct {
	Now func() time.Time
	// Policies are the active policies.
	Policies []*policy.Policy
	// Regions is nil unless the cluster is joined with others.
	Regions *adminapi.Regions
	Store   Reader
	// Callers returns the callers that a text may name: policy.Callers for Policies.
	Callers func(text string) []policy.Named
	// Override applies the overrides of a check's key to its limits.
	Override func(*transport.Check)
	// Hash returns the key under which a record is stored for a text that may be a secret.
	Hash func(text string) string
	// Usage returns the usage of the last minute. With records, it has only the keys to which one of them
	// applies. QuickUsage does not wait for a slow member.
	Usage, QuickUsage func([]overrides.Record) adminapi.Usage
	// Live returns the current rates, with the same filter.
	Live func([]overrides.Record) adminapi.Live
	// SearchHistory streams earlier usage. It fails if that takes too long.
	SearchHistory func(*usagehistory.Export) (adminapi.History, error)
	// HasUsage reports whether the result of a query has a row.
	HasUsage func(usagehistory.Query) bool
	// Denials returns the denials of the last day for the keys of some records, or nil if they are not wanted.
	Denials func([]overrides.Record) *denials.Report
	// Peek reads one counter for each check, and ExplainPeeks describes them.
	Peek         func([]transport.Check) []transport.Decision
	ExplainPeeks func(key []byte, peeks []transport.Check) node.Explanation
	// Pauses reads the pause of each key.
	Pauses func(keys []string) []transport.Decision
}

// A Reader reads the overrides, blocks and pushed policies of the cluster.
type Reader interface {
	// Page returns at most limit active overrides and blocks that follow a cursor.
	Page(after string, limit int) (overrides.Page, error)
	// OfKey returns those that have exactly this key.
	OfKey(key string) []overrides.Record
	// Find returns those that apply to a key, the most exact first, and the block that denies it.
	// nil: it is not blocked.
	Find(key string) (list []overrides.Record, blocked *overrides.Record)
	// Within returns records of the callers and smaller groups in a group.
	Within(group string) []overrides.Record
	// Rulings asks the enforcing code about some checks, as if the pending records were stored.
	Rulings(checks []transport.Check, pending []overrides.Record) []overrides.Ruling
	// CounterKinds returns a limit for each kind of counter that overrides use or have used.
	CounterKinds() []bucket.Limit
	// Pushes returns the pushed policies and their history.
	Pushes() *pushes.Snapshot
}

func (st *State) ruleCount() (n int) {
	for _, p := range st.Policies {
		n += len(p.RuleStats())
	}
	return n
}
