// Package watch counts what the rules of a policy do to requests, so that package findings can tell whether they fit
// the traffic. It reads the policy and never changes it.
//
// A request may be planned several times, or only for a peek. So a plan merely keeps notes, and they count once the
// request has happened:
//
//	outline.go   [New] selects the parts of a policy that traffic can contradict
//	sample.go    [Watch.Pick] and [Watch.Note] take notes about some requests, while they are planned
//	count.go     the Count methods add each request, and its notes
//	evidence.go  [Watch.Outline] and [Watch.Counts] report the result
//
// Package policy makes these calls for its plans.
package watch

import (
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// A Watch has the counts of one policy, and is safe for concurrent use. It can outlast that policy, and go on with an equal
// one. So it does not keep the policy, and with it its tables: the methods that need it take it as an argument.
type Watch struct {
	since   time.Time
	outline findings.Outline
	// names has those of all attributes, and then of all tables.
	names []string

	patterns []watchedPattern
	byRoute  pattern.Index      // its IDs are indexes of patterns
	withHost []*pattern.Pattern // one of patterns for each host
	// provenBefore is an index of patterns before which all have matched.
	provenBefore atomic.Int64
	vocabulary   pattern.Vocabulary
	attributes   []watchedAttribute
	tables       []watchedTable
	exemptions   map[int]*findings.Exemption // those of the outline, by their index in Policy.AllExempt
	rules        []watchedRule               // by Rule.Index

	// publicWords and isWholePathSecret say what a route may show.
	publicWords       pattern.Words
	isWholePathSecret bool

	// These are the proofs of evidence.Proxies, evidence.Hosts and evidence.RejectedTokens.
	hasClient, hasHost, hasValidToken evidence.Proof

	picker                             evidence.Picker
	collector                          evidence.Collector
	requests, exempt, noRule, unserved atomic.Uint64
}

type watchedPattern struct {
	pattern.Neighborhood
	hasMatched evidence.Proof
}

type watchedAttribute struct {
	index       int
	search      *callers.Search // may be nil
	showsValues bool
	isVerified  bool // see findings.Attribute
	wasPresent  evidence.Proof
	// keyHeader is the header that identifies callers only if a trusted proxy sends it, or "".
	keyHeader   string
	wasBelieved evidence.Proof
	// extraPicks counts the requests that were sampled only because they had the attribute.
	extraPicks atomic.Uint32
}

type watchedTable struct {
	index  int
	hadRow evidence.Proof
}

type watchedRule struct {
	byKey                             []atomic.Uint64 // by Rule.Alternatives
	withoutKey, unreadable, unlimited atomic.Uint64
	denied, wouldDeny                 atomic.Uint64 // unlike the statistics of a rule, these outlast a reload
	responses, countedResponses       atomic.Uint64 // only of a rule with outcomes
	hasCountedStatus                  evidence.Proof
}

// HasLayoutOf reports whether two watches have everything at the same index.
func (w *Watch) HasLayoutOf(other *Watch) bool {
	return reflect.DeepEqual(w.outline, other.outline) && reflect.DeepEqual(w.exemptions, other.exemptions) && slices.Equal(w.names, other.names)
}
