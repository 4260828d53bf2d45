package policy

import (
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/spec"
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
	mode      transport.Mode
	onSplit   transport.OnSplit
	notify    []Notification
	directory string // see SetDirectory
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

// A Rule is one compiled rule: what the file says, and what plans derive from that. The views read its exported fields, and
// must not modify them.
type Rule struct {
	spec.Rule
	Counters ruleCounters
	// servedSuffixes has css while the rule's route answers requests such as /search.css. See Plan.spareAsset.
	servedSuffixes sync.Map

	// These are set by compile.
	sortedOverrides []*override          // most specific first
	settling        *cost.SettlementRule // nil if the cost is known in advance
	limitSets       [2]*combination
	refusal         *combination // see newRefusal
	isNarrow        func() bool  // see IsOfNarrowRule
}

// An override is one of a rule's Overrides, compiled.
type override struct {
	spec.Override
	limitSets [2]*combination
}
