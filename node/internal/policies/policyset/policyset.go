// Package policyset loads a node's policies, and swaps them on a reload or a push.
package policyset

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Set has the active policies: those of the node's local files, unless a push has replaced or removed them, and the
// pushed ones. Doors read them once per request, and a change replaces them atomically.
type Set struct {
	// Region is the name of the cluster among joined regions, or "". Set it before the first Follow.
	Region string
	// HasCredentials reports whether a regular file has secrets of the node itself, which no push may name.
	// It may be nil. Set it before the first push.
	HasCredentials func(path string) bool

	paths   []string
	inline  []yamlfile.File // count as local files
	hashKey []byte
	log     *slog.Logger
	// override applies a key's overrides to a check.
	override func(*transport.Check)
	// operator may be nil.
	operator Operator
	// isProxy says that the node has a proxy, which is the only door of its own that sees the API's responses.
	isProxy bool

	active                atomic.Pointer[activeSet]
	local                 atomic.Pointer[[]*policy.Policy] // own, for readers without the lock
	node                  atomic.Pointer[pushes.Node]
	failed                atomic.Bool
	ownBytes, pushedBytes atomic.Int64
	refused               atomic.Pointer[[]shrink]          // why the last reload of valid files has failed
	ignored               atomic.Pointer[[]*pushes.Version] // what overrules edits of the local files

	mu       sync.Mutex                // protects the following fields, and writes to active
	tokens   *Tokens                   // nil until SetTokens
	tables   *tablesync.Mirror         // nil until SetTables
	budget   Budget                    // nil: memory is not limited
	own      []*policy.Policy          // from the local files
	told     []string                  // see SetDefaults
	pushes   *pushes.Snapshot          // the last that Follow has seen
	known    knownSums                 // of the local files
	ownFiles map[string]ownFiles       // by policy; "" has those of all
	onChange func([]peer.PolicyDigest) // nil until Subscribe
	senders  policy.SenderSampler      // nil until SampleSenders
}

// An Operator knows the callers that are blocked, and the limits that are in shadow mode.
type Operator interface {
	policy.Blocks
	InShadow(*transport.Limit) bool
}

// A PolicyError reports invalid policy files.
type PolicyError struct{ Problems yamlfile.Problems }

// maxProblemsShown bounds the problems in an error's text. One problem often causes others.
const maxProblemsShown = 3

func (e *PolicyError) Error() string {
	var texts []string
	for _, p := range e.Problems[:min(len(e.Problems), maxProblemsShown)] {
		texts = append(texts, fmt.Sprintf("%s:%d:%d: %s", p.File, p.Line, p.Col, p.Message))
	}
	if more := len(e.Problems) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("%d more", more))
	}
	return strings.Join(texts, ", ")
}

// New loads the local policy files. It returns a *PolicyError if any is invalid, and logs warnings.
func New(
	paths []string, hashKey []byte, override func(*transport.Check), operator Operator, isProxy bool, log *slog.Logger, inline ...yamlfile.File,
) (*Set, error) {
	s := &Set{paths: paths, inline: inline, hashKey: hashKey, override: override, operator: operator, isProxy: isProxy, log: log}
	s.pushes = new(pushes.Snapshot)
	s.active.Store(&activeSet{})
	loaded := s.load(s.loader(0), nil, nil)
	s.logWarnings(loaded.problems)
	if loaded.problems.Err() {
		return nil, &PolicyError{loaded.problems.Of(yamlfile.Error)}
	}
	s.setOwn(&loaded)
	s.use(s.combine(&s.pushes.Heads, map[string]pushedPolicy{}))
	return s, nil
}

// SetDefaults names the policies for the proxy, and for requests that name none. Call it before the first Follow.
func (s *Set) SetDefaults(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := *s.Node()
	s.told, n.Told = names, names
	s.node.Store(&n)
	s.use(s.combine(&s.pushes.Heads, s.active.Load().pushed))
}

// SampleSenders makes the active policies, and all later ones, report to a sampler.
func (s *Set) SampleSenders(sampler policy.SenderSampler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.senders = sampler
	s.attachSampler(s.All())
}

func (s *Set) attachSampler(policies []*policy.Policy) {
	if s.senders == nil {
		return
	}
	for _, p := range policies {
		p.SetSenderSampler(s.senders)
	}
}

// Failed reports whether the last Reload failed.
func (s *Set) Failed() bool { return s.failed.Load() }

// Follow activates the pushed policies.
func (s *Set) Follow(latest func() *pushes.Snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.pushes
	s.pushes = latest() // under the lock, so that an earlier snapshot never replaces a later one
	if s.pushes.HasSameHeads(was) {
		return
	}
	s.noteIgnoredEdits(s.ownFiles)
	s.apply(false)
}

// Subscribe calls node with the digests of the active policies, now and after each change. Members
// compare these digests.
func (s *Set) Subscribe(node func([]peer.PolicyDigest)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onChange = node
	node(s.digests())
}

func (s *Set) digests() []peer.PolicyDigest {
	var list []peer.PolicyDigest
	for _, p := range s.All() {
		list = append(list, peer.PolicyDigest{Name: p.Name, Digest: p.Digest()})
	}
	return list
}

// Limit returns a limit that uses the counter of a policy's rule.
func (s *Set) Limit(policyName, rule string, of bucket.Limit) transport.Limit {
	l := transport.NewLimit(policyName, rule, of)
	for _, p := range s.All() {
		if p.Name == policyName && p.Shares(rule) {
			l.Share()
		}
	}
	return l
}

// Names returns the names of the active policies.
func (s *Set) Names() []string { return namesOf(s.All()) }
