package policy

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/jwks"
)

// A Policy is a validated, compiled policy file, as returned by [Parse]. It is safe for concurrent
// use once its Set methods have been called.
//
// It has these fields:
//
//	Name string // part of the identity of every counter
//	File string // the file name, for messages
//	Line int    // the line of `name`
type Policy engine.Policy

func (p *Policy) own() *engine.Policy { return (*engine.Policy)(p) }

// Blocks gives a policy the blocks that operators have set. Its methods must be safe for concurrent
// use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type Blocks interface {
	// Attributes returns the attribute names of the blocked keys, indexed by the first name. For
	// blocks of user=42 and of user=7,seller=1, the entry "user" is [[user] [user seller]]. It is
	// called for every request. The map must not change afterward.
	Attributes() map[string][][]string
	// Blocked reports whether a block applies to a key. It must not retain key.
	Blocked(key []byte) bool
}

// SetBlocks makes [Policy.Plan] compare the attributes of each request with blocks, whether or not
// a rule counts by them. Every check of a blocked request has the blocked key as its Address, for
// the Checker to deny. If no enforced rule counts the request, it gets a check of its own.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) SetBlocks(blocks Blocks) { p.own().SetBlocks(blocks) }

// AttributeNames returns the names of the policy's attributes, including ip.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) AttributeNames() []string { return p.own().AttributeNames() }

// SetHashKey sets the key used to hash secrets (`--hash-key-file`). All nodes of a cluster need the
// same key. Without one, secrets are hashed with plain SHA-256. SetHashKey must be called before
// the policy is first used.
func (p *Policy) SetHashKey(hashKey []byte) { p.own().SetHashKey(hashKey) }

// SetShadows sets a function that reports whether an operator has put a limit into shadow mode. It
// must be safe for concurrent use, and be set before the policy is first used.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) SetShadows(inShadow func(*transport.Limit) bool) { p.own().SetShadows(inShadow) }

// SetOverrides sets a function that [Policy.Plan] calls for each check. The function may replace
// the check's limits with an operator's override for its key, but must not modify them in place. It
// must be safe for concurrent use. SetOverrides must be called before the policy is first used.
func (p *Policy) SetOverrides(applyOverrides func(*transport.Check)) {
	p.own().SetOverrides(applyOverrides)
}

// SetAddresses sets a function that reports whether checks currently need their Address field. The
// function must be safe for concurrent use. SetAddresses must be called before the policy is first
// used.
func (p *Policy) SetAddresses(needed func() bool) { p.own().SetAddresses(needed) }

// Delays reports whether any rule queues excess requests.
func (p *Policy) Delays() bool { return p.own().Delays() }

// PlanAll calls [Policy.Plan] for each descriptor of one Envoy request, filling plans[i] from
// requests[i]. A rule that another matching rule replaces is left out of all plans. PlanAll returns
// the most severe error.
func (p *Policy) PlanAll(requests []Request, now bucket.Instant, plans []*Plan) error {
	var buffer [fewPlans]*engine.Plan
	return p.own().PlanAll(requests, now, appendOwnPlans(buffer[:0], plans))
}

// Domain returns the Envoy rate limit domain of the policy. It defaults to the policy's name.
func (p *Policy) Domain() string { return p.own().Domain() }

// Digest returns a hash of the policy's meaning, which nodes use to compare policies. Comments, key
// order, quoting, equivalent spellings such as `5/60s` and `5/1m`, and explicit defaults do not
// affect it. The digest is never 0.
//
// The digest is stable across machines and releases, so that an upgrade does not look like a policy
// change. A new field must therefore add nothing to the hashed text when it has its default value.
func (p *Policy) Digest() uint64 { return p.own().Digest() }

// SetTokenCache replaces the cache that all policies of a process share by default. It is safe for
// concurrent use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) SetTokenCache(c *TokenCache) { p.own().SetTokenCache(c) }

// FetchKeys makes f load the keys of the policy's issuers, unless they already have a source. Until
// then, only tokens of issuers with a `jwks_file` can be verified. Nodes and integrations call it
// themselves. It does not wait, and is safe for concurrent use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) FetchKeys(f *jwks.Fetcher) { p.own().FetchKeys(f) }

// Bytes estimates the memory that the policy and its tables take.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) Bytes() int64 { return p.own().Bytes() }

// A Notification is an entry of `notify`: a webhook and the events it subscribes to.
type Notification struct {
	URL string
	// SecretFile is the file with the secrets that sign events. If empty, events are not signed.
	SecretFile string
	// Percent lists usage thresholds such as 80, in ascending order. An event is sent when a caller
	// has used that percentage of a limit.
	Percent []int
	// These fields subscribe to the other event types:
	//
	//   - Denied: a limit denied a request.
	//   - WouldDeny: a shadow limit would have denied a request.
	//   - Blocked: an operator's block denied a request.
	//   - Recovered: usage fell below the lowest threshold again.
	//   - NodeFault: a node of the cluster is missing or not ready.
	Denied, WouldDeny, Blocked, Recovered, NodeFault bool
}

// Event types accepted in a webhook's `at` list, in addition to percentages such as 80%.
const (
	MarkDenied    = engine.MarkDenied    // "denied"
	MarkWouldDeny = engine.MarkWouldDeny // "would-deny"
	MarkBlocked   = engine.MarkBlocked   // "blocked"
	MarkRecovered = engine.MarkRecovered // "recovered"
	MarkNodeFault = engine.MarkNodeFault // "node-fault"
)

// Notify returns the policy's webhooks in file order. The caller must not modify them.
func (p *Policy) Notify() []Notification {
	var list []Notification
	for _, to := range p.own().Notify() {
		list = append(list, Notification(to))
	}
	return list
}

// Plan matches a request against the rules and fills plan with the resulting checks. now determines
// which overrides have expired. In steady state Plan does not allocate.
//
// A rule applies if one of its patterns matches and all of its `when` conditions hold. `otherwise`
// applies to requests that no other rule matches, whether or not that rule found a key. If routers
// could interpret the path in several ways, every interpretation is matched. A rule uses the first
// of its keys whose parts are all present. If there is none, the rule is skipped, unless a part was
// sent but is unreadable; all such requests share a key such as email=?.
//
// Shadow rules are planned last and get the remaining capacity. They never displace `otherwise`, a
// key or a limit of another rule, and never cause an error.
//
// A request that is exempt from the policy has no checks. A request that is exempt from a rule
// still counts as matched by that rule.
//
// An error ([ErrKeys], [ErrLimits] or [ErrPlaces]) means that the policy cannot be applied in full.
// The integration can then apply [FailureMode], or continue with the checks that fit. Keys that
// callers cannot spoof are kept first, then the others in file order. There is also an error if the
// key to verify the request's token is missing. The checks are then those of a request without a token.
func (p *Policy) Plan(r *Request, now bucket.Instant, plan *Plan) error {
	return p.own().Plan(r, now, plan.own())
}

// PlanHead is like [Policy.Plan], but does not read a body over [SmallBody]. Unless the result is
// HeadComplete, a request must not be allowed by this plan: call Plan next.
//
// If r.Stream has a method Length() int64, a body that is known to be larger is not even opened.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) PlanHead(r *Request, now bucket.Instant, plan *Plan) (Head, error) {
	return p.own().PlanHead(r, now, plan.own())
}

// RecordedAttributes returns the attributes that an access log must have recorded, because they
// follow from neither the client's address nor the path.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) RecordedAttributes() (names []string) { return p.own().RecordedAttributes() }

// KeyForLog returns the key of one of the policy's checks. If it contains a credential header such
// as X-Api-Key that the policy does not mark as secret, the whole key is hashed.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) KeyForLog(key []byte) string { return p.own().KeyForLog(key) }

// PathForLog returns an escaped path, with a hash in place of each secret that the policy reads
// from it.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) PathForLog(path string) string { return p.own().PathForLog(path) }

// Render builds the response from the decisions for a plan's checks. now must be wall clock time,
// because clients compare the response's timestamps with its Date header.
//
// One decision determines the response. For a denial it is the denying decision with the longest
// wait. Otherwise it is the one with the fewest remaining hits, with ties going to the later reset.
// It is never the decision of a shadow rule.
//
// Times are rounded up once, from their exact values. `reset_unix` and `reset_time` are the first
// whole second at or after the reset; for fixed windows they are the nearest second. `reset` and
// `retry_after` are the whole seconds from now until then. Neither is ever early or a full second
// late, and `retry_after` never exceeds a window of whole seconds. When a single hit is denied, the
// two are equal.
//
// A request that costs more than its limit can never be allowed, so its response does not invite a
// retry. Headers that contain a wait time are omitted. If the policy's body contains one, it is
// replaced by the default body, which states the cost and the limit.
//
// If no node could decide, failure_mode applies. Failing open gives 200 without headers. Failing
// closed gives 503 with the policy's body, those of its headers that contain no limit values, and
// Retry-After: 1.
func (p *Policy) Render(plan *Plan, decisions []transport.Decision, now bucket.Instant, a *Answer) {
	p.own().Render(plan.own(), decisions, now, a)
}

// HashedKey returns the key by which operators name the caller of a rule's key, if it has a plain
// value of an attribute that also has a secret source. For any other key it returns nil.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) HashedKey(key []byte) []byte { return p.own().HashedKey(key) }

// A SenderSampler receives a sample of the credentials and addresses behind the keys that rules
// count by. Its methods must be safe for concurrent use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type SenderSampler interface {
	// Pick decides whether a request is in the sample. It returns the number of requests that this
	// one represents, or 0. It is called for every request.
	Pick() (weight uint32)
	// Add records one key of a picked request. secret is the request's first secret attribute, such
	// as api_key=sha256:1ec1c26b50d5d3c5, and address is its ip attribute. Either may be empty. Add
	// must not retain them.
	Add(key, secret, address []byte, weight uint32, allowed bool)
}

// SetSenderSampler makes [Policy.Tally] report the requests that the sampler picks.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) SetSenderSampler(sampler SenderSampler) { p.own().SetSenderSampler(sampler) }

// Tally records a request in the rule statistics. Call it after [Policy.Render], once per decided
// request and not for peeks. It is safe for concurrent use and does not allocate.
func (p *Policy) Tally(plan *Plan, decisions []transport.Decision, a *Answer) {
	p.own().Tally(plan.own(), decisions, a)
}

// Tables returns the tables that the policy uses, sorted by name.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) Tables() []TableInfo { return p.own().Tables() }
