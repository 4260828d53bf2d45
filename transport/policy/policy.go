package policy

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// A Policy is a validated, compiled policy file, as returned by [Parse]. It is safe for concurrent
// use once its Set methods have been called.
type Policy struct {
	Name string // part of the identity of every counter
	File string // the file name, for messages
	Line int    // the line of `name`

	identity   callers.Config
	domain     string  // the Envoy domain; "" means Name
	rules      []*Rule // in file order
	defaultKey []callers.Key
	// unlimitedKeys are the keys under which unlimited rules are reported. compile sets them.
	unlimitedKeys []callers.Alternative
	denied        response.Denied
	shown         []int // the attributes that templates show
	countDenied   bool
	timeZone      bucket.TimeZone // where calendar days, weeks and months start
	// mode and onSplit are the defaults, already copied to rules that set none.
	mode    transport.Mode
	onSplit transport.OnSplit
	notify  []Notification
	// quotaPage is the path at which integrations serve the caller's usage, or "".
	quotaPage    string
	customerPage CustomerPage
	exempt       []callers.Exemption
	bytes        int64  // see Bytes
	source       string // see Source
	version      uint64 // see Version

	applicationWarnings applicationWarnings
	passedWithoutTable  atomic.Int64 // see CountPassed

	compiled
}

// Source returns the text of the policy file, so that a comparison can show values as they are written.
func (p *Policy) Source() string { return p.source }

func (p *Policy) spoofable(a int) bool { return p.identity.Attributes[a].Spoofable }

func (p *Policy) IsNetwork(a int) bool { return p.identity.Attributes[a].IsNetwork() }

// A Rule is one compiled rule. The views read its exported fields, and must not modify them.
type Rule struct {
	Name      string
	at        *rulePositions
	Index     int
	Patterns  []pattern.Pattern
	Per       Subject
	Otherwise bool // `match: otherwise`: for requests that no other rule matches
	// Descriptor has the entries that an Envoy descriptor must match. It is nil for a rule that
	// matches requests.
	Descriptor []callers.DescriptorPart
	Replaces   []string // rules that do not apply when this one matches
	envoyName  string   // the limit name reported to Envoy, or ""
	When       []callers.Condition
	Exempt     []callers.Exemption
	Keys       []callers.Key       // empty if the rule counts by the whole descriptor
	Limits     []transport.Limit   // with scope, shadow and count_denied
	Quota      *Quota              // nil unless the limit comes with the request
	Renewal    *Renewal            // nil if months start on the same day for all callers
	Fair       *Fairness           // nil unless tenants share the limits fairly
	Unlimited  bool                // `limits: unlimited`: matching requests are exempt from the whole policy
	Blocked    bool                // `limits: blocked`: matching requests are denied
	lockout    bucket.Lockout      // how long a caller that exceeds a limit is locked out
	Distinct   callers.Alternative // the attribute whose distinct values are counted; no parts if unused
	Cost       cost.Cost
	Outcomes   cost.Outcomes // the response statuses that count
	Overrides  []override
	Shadow     bool
	Shared     bool // uses the same counters as checks that specify their own limits
	Regions    Reach
	Mode       transport.Mode
	onSplit    transport.OnSplit
	Denied     *response.Denied // merged with the policy's; nil to use the policy's
	Delay      time.Duration    // how long a request may be queued; 0 denies it immediately
	Counters   ruleCounters

	OnDisconnect OnDisconnect

	// These are set by compile.
	Alternatives    []callers.Alternative
	sortedOverrides []*override          // most specific first
	settling        *cost.SettlementRule // nil if the cost is known in advance
	limitSets       [2]*combination
	isNarrow        func() bool // see IsOfNarrowRule
}

// rulePositions holds the YAML nodes of a rule's fields, for messages. It is released after parsing.
type rulePositions struct {
	name, descriptor              *yaml.Node
	lockoutReset                  *yaml.Node   // nil unless the lockout says whether it resets
	match, replaces, keys, limits []*yaml.Node // parallel to the rule's lists; nil if the field is absent
}

// An override replaces a rule's limits for one caller.
type override struct {
	match     []callers.Condition
	limits    []transport.Limit // empty if the caller is unlimited
	until     time.Time         // zero if it never expires
	limitSets [2]*combination
}

// ListsPeer is like [Policy.TrustsPeer], but ignores `private` and a number of proxies.
func (p *Policy) ListsPeer(peer netip.Addr) bool {
	return slices.ContainsFunc(p.identity.ClientIP.Listed, func(listed netip.Prefix) bool { return listed.Contains(caller.PlainAddr(peer)) })
}
