package metrics

import (
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/proxy"
)

// Sources are what a scrape reads. Every field is required unless it says otherwise.
type Sources struct {
	Node *node.Node
	// Faults returns the node's account of its health.
	Faults func() []health.Fault
	// Policies returns the active policies, and Running says whether they were pushed.
	Policies func() []*policy.Policy
	Running  func() pushes.Running
	// RuleTotals returns the usage under each rule since the node started.
	RuleTotals func() []usage.RuleTotal
	// Regions returns the state of the links to other regions, or nil without any.
	Regions func() *adminapi.Regions
	// Webhooks returns the number of events by policy and result, and how many are queued for each policy.
	Webhooks func() (results map[string]map[string]uint64, waiting map[string]int)
	// Certificate returns when the TLS certificate expires (zero if there is none), whether it is
	// due for renewal, and whether newer TLS files were rejected.
	Certificate func() (end time.Time, soon, refused bool)
	// Tokens are the active access tokens, or nil if none is required.
	Tokens *access.Tokens
	// Guards are the guards of the ports, by the port's name.
	Guards map[string]*access.Guard
	// RefusedChecks counts the checks that got no decision. It may be nil.
	RefusedChecks func() []RefusedChecks
	// HistoryOverflow says whether the usage history has had too many customers. It may be nil.
	HistoryOverflow func() usagehistory.Overflow
	// HistoryStats returns the counters of the history on disk, or nil without one.
	HistoryStats func() *usagehistory.Stats
	// Doors returns the doors' counters.
	Doors func() []DoorStats
	// Proxy returns the counters of the proxy in front of an API, or nil if there is none.
	Proxy func() *proxy.Stats
	// TokenCacheBytes returns the memory of the cached JSON Web Tokens.
	TokenCacheBytes func() int64
	// ReloadFailed reports whether the last reload of the policies was refused.
	ReloadFailed func() bool
	// Peers returns the counters of the peer port.
	Peers func() PeerStats
	// LogDropped returns how many log lines were dropped. nil: nobody counts them.
	LogDropped func() uint64
	// Telemetry returns the latency histograms and the counters of the access log and of spans. It
	// may be nil.
	Telemetry func() Telemetry
	// Shares returns the usage of the ports' resource budgets.
	Shares  func() []budget.Stats
	Version string
}
