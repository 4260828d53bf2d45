package transport

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Size and time limits of a request.
const (
	MaxKey     = 512       // maximum key length, in bytes
	MaxChecks  = 1000      // maximum checks per request, so one request cannot starve others
	MaxRequest = 1 << 20   // maximum request body size, in bytes
	MaxLimits  = 16        // maximum inline limits per check
	MaxHits    = 1<<32 - 1 // maximum hits that one check spends or refunds
	MaxID      = 128       // maximum length of a job ID, in bytes

	DefaultTimeout = time.Second      // used when a request has no timeout_ms
	MinTimeout     = time.Millisecond // smallest valid timeout_ms
	MaxTimeout     = 10 * time.Second // largest valid timeout_ms
)

// A Mode is a failure mode. It selects whether a check fails open or fails closed when no node can
// decide it.
type Mode uint8

const (
	ByDefault Mode = iota // use the node's --failure-mode, which defaults to allow
	Allow                 // fail open
	Deny                  // fail closed
)

// OnSplit selects how much of a limit each side of a network partition may grant.
type OnSplit uint8

const (
	SplitDefault OnSplit = iota // use the node's setting, or else follow the failure mode
	SplitFull                   // each side grants the full limit
	SplitShare                  // each side grants its share of the limit
	SplitDeny                   // fail closed
)

// A Limit is a [bucket.Limit] together with the policy and rule that define it. Create it once with
// [NewLimit] and share it among checks. It must not be modified once it is in use.
type Limit struct {
	bucket.Limit
	Policy string // policy name; empty for an inline limit
	Rule   string // rule name; Inline for a limit sent with the request
	Text   string // cached result of bucket.Limit.String
	Scope  uint64 // cached result of bucket.Limit.Scope

	// Shadow makes the limit a dry run: it reports what it would deny, but never denies.
	Shadow bool
	// CountDenied counts denied attempts as well as allowed ones.
	CountDenied bool
	// PolicyZone is the policy's time zone. It also applies to overrides of this limit.
	PolicyZone bucket.TimeZone
	// BillingDay is the day that the rule's renews_on gives the caller, or 0. It also applies to
	// overrides of this limit.
	BillingDay uint8
	// Shared reports whether the limit uses the same counter as an identical inline limit. See
	// [Limit.Share].
	Shared bool

	// Role and Origin are set once: by the policy, or where a client's check is parsed. Peers do not get them.
	Role   Role
	Origin Origin
	// IsOverride marks a limit of a direct check whose key has an operator's override. A check that is sent
	// again still has the limit, and the node must not take it for one that the caller has sent.
	IsOverride bool
	// Former is what release 0.12.0 took this limit for, if that was another counter. A node carries its hits over.
	Former *bucket.Limit `json:"-"`
}

// Blocked is the Text of a limit that denies every request. Such a limit counts nothing, because
// every request costs more than it allows.
const Blocked = "blocked"

// UnreadableCost is the Text of the limit by which a rule refuses a request whose cost it cannot read.
const UnreadableCost = "unreadable cost"

// Inline is the rule name of limits that are sent with a request instead of defined in a policy.
const Inline = "inline"

// NewLimit returns l as a limit of the given policy and rule.
func NewLimit(policy, rule string, l bucket.Limit) Limit {
	return Limit{Limit: l, Policy: policy, Rule: rule, Text: l.String(), Scope: l.Scope(policy, rule)}
}

// Share makes l use the same counter as an identical inline limit on the same key.
func (l *Limit) Share() {
	l.Shared, l.Scope = true, l.Limit.Scope("", Inline)
}

// A Check asks whether a key may spend hits. It is atomic: the hits are spent under all of its
// limits or under none.
type Check struct {
	// Key identifies what is counted: 1 to MaxKey bytes of UTF-8. The caller must not modify it
	// until Checker.Check returns.
	Key []byte
	// Limits holds 1 to bucket.MaxCheckLimits limits. No two may use the same counter; see FoldLimits.
	Limits []Limit
	// Hits is the number of hits to spend, from -MaxHits to MaxHits. Zero reads the state without
	// spending, and a negative number is a refund. With bucket.Settle it is the actual cost, or
	// bucket.AsReserved.
	Hits int64
	// Receipt identifies the window slot to refund when Hits is negative. Zero means the oldest
	// slot.
	Receipt bucket.Receipt
	// Job identifies the job that the check belongs to (see bucket.NewJobID), or is zero. It
	// requires an Op other than bucket.Ask.
	Job bucket.JobID
	// Value is the hash (see bucket.NewJobID) of the value that a distinct limit counts, such as an
	// account name, or is zero.
	Value bucket.JobID
	// Unavailable is the failure mode that applies if no node can decide. Unless the node has other settings,
	// Deny also applies if its table is full, and makes the limits hold during a network partition.
	Unavailable Mode
	// OnSplit selects how much the check may be granted during a network partition.
	OnSplit OnSplit
	// Op is the operation. The zero value, bucket.Ask, spends the hits if all limits allow it.
	Op bucket.Op
	// Refundable says what the settlement of a bucket.Reserve may refund.
	Refundable bucket.Refundable
	// Renewer says who renews the concurrency slots of a bucket.Reserve or a bucket.Renew. It is not
	// sent by a client.
	Renewer bucket.Renewer
	// Each requests the state of every limit, not only of the deciding one.
	Each bool
	// Caller is the offset in Key at which the caller's identity starts. Any bytes before it name a
	// rule or a limit.
	Caller uint16
	// Address is another key of the same request, such as the client's address "ip=203.0.113.9". A
	// block of that key denies the check too. It is never sent to other nodes.
	Address []byte
	// FormerKey is the Key that release 0.12.0 gave this caller, or "" if it is the same. A node carries its hits over.
	// It has a secret, and is never sent or shown.
	FormerKey string `json:"-"`
	// PlainKey is the readable form of a caller that a limit in code has hashed, such as "key=corp-7". A node compares
	// it with wildcards. It may be a secret, so a client sends it only to a node that asks. It is never stored, shown or
	// sent to other nodes.
	PlainKey string `json:"-"`
	// Columns has what a policy's tables say about the key's customer, for usage reports. It is valid as
	// long as Key, and is not sent with the check.
	Columns []byte
	// Tenant makes the limits fair: the tenants of a key share them by weighted max-min fairness. It
	// applies to the limits for which bucket.Limit.CanBeFair holds, and may be nil. A Checker that
	// ignores it enforces the plain limits.
	Tenant *Tenant
	// Waiter lets the check wait for its turn, and may be nil. Only checks that a limit can deny use it.
	Waiter *Waiter
	// Pause is how long the check pauses its key. Set it with [NewPause].
	Pause time.Duration
}

// IsRefund reports whether the check is a refund or undoes an earlier check.
func (c *Check) IsRefund() bool { return (c.Hits < 0 && c.Op <= bucket.Once) || c.Op == bucket.Undo }

// Via identifies the source of a decision.
type Via uint8

const (
	ViaHolder      Via = iota // the holder of the key's partition
	ViaLease                  // a lease that the holder granted to the receiving node
	ViaDeniedCache            // a cached denial
	ViaClaimed                // a holder that took over less than one window ago
	ViaFull                   // the on_full setting: the holder's counter table was full
	ViaUnavailable            // the failure mode: no node could decide
	ViaLocal                  // a client's share of the limit: no node could decide
	viaCount
)

// Vias is the number of Via values that a node's decision can have, which are all but ViaLocal. Use it
// to size arrays indexed by those.
const Vias = int(ViaLocal)

var viaNames = [viaCount]string{"holder", "lease", "denied-cache", "claimed", "full", "unavailable", "local"}

// String returns the name of v as it appears in the API and in metrics.
func (v Via) String() string {
	if v < viaCount {
		return viaNames[v]
	}
	return "unknown"
}

// A Decision is the result of one check.
type Decision struct {
	// Outcome is the verdict and the state of the deciding limit. Its By field is an index into the
	// check's Limits. If no node could decide or the counter table was full, By is -1 and only
	// Allowed is valid.
	bucket.Outcome
	// Via is the source of the decision.
	Via Via
	// Blocked means that an operator has blocked the caller. No limit was checked.
	Blocked bool
	// KeepsEnds comes with ViaUnavailable for the check of a job. It means that the Checker delivers the
	// job's end in the background, so that it need not be sent again. It also means that an Undo is safe
	// whether or not the reservation has arrived.
	KeepsEnds bool
	// Epoch and Holder identify the node that decided. They are used by explain and by refunds.
	// Holder is empty if no node decided.
	Epoch  uint64
	Holder string
}

// A Request is a batch of checks that share a deadline.
type Request struct {
	// Checks holds the checks to decide.
	Checks []Check
	// Deadline is the wall-clock time at which undecided checks fall back to the failure mode. A node
	// extends it if its own process stalls.
	Deadline time.Time
	// Decisions holds one entry per check after Checker.Check returns. Check reuses the slice if it
	// has enough capacity.
	Decisions []Decision
	// Unrecorded keeps the checks out of a node's usage and webhooks. They still change counters.
	// Set it for checks that are not a request of their own.
	Unrecorded bool
	// Undo marks the checks as the rollback of an earlier request, one of whose checks was denied.
	// A node then takes that request out of its usage.
	Undo bool
	// Waits indicates that the caller will retry a denied check, so a node does not record a denial.
	Waits bool
	// Source is set by Stint's integrations, which record whole requests. A Checker that wraps another
	// should pass on the Request itself, or a copy of it. Otherwise usage counts each check as a request.
	Source Source
}

// A Checker decides checks. It can be a node, a client of a cluster, or a fake in a test. Every
// integration works with any Checker.
//
// Check is all that a Checker needs. Integrations do more with one that also implements these:
//
//   - [Denier]: a group of checks spends nothing if one of them is known to be denied.
//   - [Blocker]: the same for a group that an operator has blocked.
//   - [BlockWatcher]: a stream ends when its caller is blocked.
//   - lifetime.RecordSink and lifetime.IncidentSink: it gets the record of each request, and outages.
//   - lifetime.Remote: it sends the checks to another process, so blocks need a query of their own.
//
// Stint's nodes and clients also have a setupcheck.Witness, for stint verify. A Checker that wraps one
// of them need only pass the Request on: see [Request.Source].
type Checker interface {
	// Check decides every check in r and sets r.Decisions. It returns no later than shortly after
	// r.Deadline. Checks on the same key are decided in order.
	//
	// Check never fails: a check that no node can decide gets the failure mode's decision, with
	// ViaUnavailable. The checks must be valid (see Check.Valid). Check is safe for concurrent use
	// with distinct requests.
	Check(r *Request)
}
