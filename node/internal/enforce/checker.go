package enforce

import (
	"log/slog"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/events/notify"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/targets"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Checker wraps the node for all integrations. It applies overrides, denies blocked checks
// without contacting a holder, and keeps the records of requests.
type Checker struct {
	*node.Node
	*Directory
	// OnOutage gets the outages that clients report. Set it before the first record.
	OnOutage func(*lifetime.Outage)
	// Board has the markers of stint verify.
	Board *setupcheck.Board

	usage   *usage.Recorder
	targets *targets.Sampler
	// callerDenials has the denials of each key of a request.
	callerDenials *denials.Store
	// notifier turns decisions into webhook events.
	notifier *notify.Notifier
	denials  *denialLog
	watchers *BlockWatchers
	regions  *charges.Collector

	sent         knownrules.DirectSet
	columns      columnCache
	loggedPauses *rate.Limiter
	log          *slog.Logger
}

// A Config has the parts of a Checker.
type Config struct {
	Node      *node.Node
	Directory *Directory
	Usage     *usage.Recorder
	Denials   *denials.Store
	Notifier  *notify.Notifier
	Watchers  *BlockWatchers
	// Regions collects what other regions must count. It is nil if there are none.
	Regions *charges.Collector
	// LogDenials is the maximum number of denials logged per minute. With 0 or less, none are.
	LogDenials int
	Log        *slog.Logger
}

// Witness lets the integrations see the markers of stint verify.
func (s *Checker) Witness() setupcheck.Witness { return s.Board }

// New returns a Checker.
func New(c Config) *Checker {
	return &Checker{
		Node:      c.Node,
		Directory: c.Directory,
		Board:     new(setupcheck.Board),
		usage:     c.Usage,
		targets:   targets.NewSampler(time.Now()),
		notifier:  c.Notifier,
		denials:   newDenialLog(c.LogDenials, time.Now(), c.Log),
		watchers:  c.Watchers,
		regions:   c.Regions,

		callerDenials: c.Denials,
		loggedPauses:  rate.NewLimiter(loggedPausesPerSecond, loggedPausesBurst),
		log:           c.Log,
	}
}

// Targets returns the sample of what the recorded requests hit.
func (s *Checker) Targets() *targets.Sampler { return s.targets }

var (
	_ lifetime.Node         = (*Checker)(nil)
	_ lifetime.IncidentSink = (*Checker)(nil)
)

// Check decides a request. Unless it is Unrecorded or a record will follow, each of its checks is
// recorded at once.
func (s *Checker) Check(r *transport.Request) {
	isDirect := !lifetime.LeavesUnrecorded(r, s)
	if len(r.Checks) == 1 && isDirect {
		s.usage.Prefetch(r.Checks[0].Key) // its cache miss overlaps with that of the table
	}
	if s.Board.IsWatching() && isOfNoRequest(r) {
		s.Board.NoteBlind(setupcheck.DirectChecks)
	}
	hasPause := s.rememberLimits(r.Checks)
	s.check(r)
	if hasPause {
		s.logPauses(r)
	}
	if s.regions != nil {
		s.regions.Observe(r)
	}
	if isDirect {
		s.recordDirect(r)
	}
}

// isOfNoRequest reports whether checks ask for hits, and no integration of this node has seen their HTTP request.
func isOfNoRequest(r *transport.Request) bool {
	asks := func(c transport.Check) bool { return c.Hits > 0 && (c.Op.Asks() || c.Op == bucket.Charge) }
	return (r.Source == nil || !r.Source.IsOneRequest()) && slices.ContainsFunc(r.Checks, asks)
}

// check decides a request under operators' changes.
func (s *Checker) check(r *transport.Request) {
	if s.Table.HadDirect() {
		s.checkWithJobs(r)
		return
	}
	s.overrideClientChecks(r.Checks)
	s.decideUnlessBlocked(r)
}

// decideUnlessBlocked denies the blocked checks, and passes the others to the node.
func (s *Checker) decideUnlessBlocked(r *transport.Request) {
	blocks := s.blocks(r.Checks)
	if blocks == nil {
		s.decide(r)
		return
	}
	rest := transport.Request{Deadline: r.Deadline, Waits: r.Waits}
	for i := range r.Checks {
		if blocks[i] == nil {
			rest.Checks = append(rest.Checks, r.Checks[i])
		}
	}
	if len(rest.Checks) > 0 {
		s.decide(&rest)
	}
	r.Decisions = r.Decisions[:0]
	for i := range r.Checks {
		if b := blocks[i]; b != nil {
			r.Decisions = append(r.Decisions, s.deny(&r.Checks[i], b))
		} else {
			r.Decisions, rest.Decisions = append(r.Decisions, rest.Decisions[0]), rest.Decisions[1:]
		}
	}
}

// decide decides checks that are not blocked.
func (s *Checker) decide(r *transport.Request) {
	if s.Table.HasDirect() {
		s.decideSuspended(r)
	} else {
		s.decideAtNode(r)
	}
}

// decideAtNode calls the node. Webhooks may need the state of every limit.
func (s *Checker) decideAtNode(r *transport.Request) {
	if w := s.notifier.Watcher(); w != nil {
		w.Check(s.Node, r)
		return
	}
	s.Node.Check(r)
}

// Denied implements transport.Denier. A block is a denial that needs no holder, so a blocked caller
// spends nothing from the request's other keys.
func (s *Checker) Denied(r *transport.Request) bool {
	denied := s.knownDenied(r)
	if denied && !lifetime.LeavesUnrecorded(r, s) {
		s.recordDirect(r)
	}
	return denied
}

func (s *Checker) knownDenied(r *transport.Request) bool {
	s.overrideClientChecks(r.Checks)
	blocks := s.blocks(r.Checks)
	if blocks == nil {
		return s.Node.Denied(r)
	}
	r.Decisions = r.Decisions[:0]
	for range r.Checks {
		notEvaluated := transport.Decision{Outcome: bucket.Outcome{By: -1}, Via: transport.ViaDeniedCache}
		r.Decisions = append(r.Decisions, notEvaluated)
	}
	// One denial is enough, so that the request counts as denied once.
	first := slices.IndexFunc(blocks, func(b *overrides.Record) bool { return b != nil })
	r.Decisions[first] = s.deny(&r.Checks[first], blocks[first])
	return true
}

// match returns the overrides and blocks of a check's caller and of its whole key, or nil.
func (s *Checker) match(c *transport.Check) *overrides.Match {
	if s.Table.Empty() {
		return nil
	}
	var whole [][]byte
	if c.Caller > 0 {
		whole = [][]byte{c.Key}
	}
	if attribute, ok := caller.CutBlockProbe(c.Key); ok && c.Hits == 0 {
		return s.forProbe(attribute)
	}
	switch caller.OriginOf(c) {
	case transport.FromDirectCheck, transport.WithoutPolicy:
		return s.ForClientKey(c.Key[c.Caller:], whole...)
	case transport.FromCode:
		if c.PlainKey != "" {
			return s.forCodeKey(c.Limits[0].Rule, []byte(c.PlainKey), append(whole, c.Key[c.Caller:])...)
		}
		return s.forCodeKey(c.Limits[0].Rule, c.Key[c.Caller:], whole...)
	}
	if c.Limits[0].Policy == overrides.DirectPolicy { // from a client with a key_prefix
		return s.ForClientKey(c.Key[c.Caller:], whole...)
	}
	return s.forPolicyKey(c.Key[c.Caller:], whole...)
}

// NeedsPlainKey reports whether a wildcard applies to a check's limit in code. A user could evade that by sending its ID
// as a token, which makes the limit hash it. Members of release 0.12.0 would refuse a check with a plain key.
func (s *Checker) NeedsPlainKey(c *transport.Check) bool {
	return s.Table.HasWildcards() && caller.OriginOf(c) == transport.FromCode && s.Table.HasWildcardInCode(&c.Limits[0]) &&
		!s.HasOlderMember()
}

// shownKey returns the key by which operators know the caller of a check. A prefix that a client
// adds is shown as a policy and rule name, and the secret of a shared rule as its hash.
func (s *Checker) shownKey(c *transport.Check) []byte {
	switch origin := caller.OriginOf(c); {
	case origin == transport.FromDirectCheck:
		return s.ConcealShared(c.Key)
	case origin.IsOfProgram():
		return c.Key[c.Caller:]
	}
	return c.Key
}

// blockedKey returns the key whose block has denied a check: its own, or another key of its request.
func (s *Checker) blockedKey(c *transport.Check) []byte {
	if len(c.Address) > 0 {
		if now := s.Table.Now(); s.match(c).BlockAt(now) == nil && s.forPolicyKey(c.Address).BlockAt(now) != nil {
			return c.Address
		}
	}
	return s.shownKey(c)
}

// overrideClientChecks applies overrides and shadow mode to the checks of clients that evaluate a
// policy themselves, and overrides to direct checks. This node's own policies apply them while
// planning (policy.Policy.SetOverrides).
func (s *Checker) overrideClientChecks(checks []transport.Check) {
	if s.Table.Empty() && !s.Table.HasShadows() {
		return
	}
	for i := range checks {
		c := &checks[i]
		if hasOwnLimits(c) {
			s.overrideDirect(c)
		} else if caller.OriginOf(c).IsOfProgram() {
			s.Override(c)
			if s.Table.HasShadows() {
				policy.Shadow(c, s.Table.InShadow)
				grantAllSlots(c)
			}
		}
	}
}

// grantAllSlots gives a client's request a slot even beyond a concurrency limit in shadow mode. The
// client does not know of shadow mode, so it would end the request at a renewal that finds no slot.
func grantAllSlots(c *transport.Check) {
	isInShadow := func(l transport.Limit) bool { return l.Shadow && l.Unit == bucket.Slots }
	if !slices.ContainsFunc(c.Limits, isInShadow) {
		return
	}
	c.Limits = slices.Clone(c.Limits)
	for i := range c.Limits {
		if isInShadow(c.Limits[i]) {
			c.Limits[i].Count = bucket.MaxSlots
		}
	}
}

// blocks returns the active block of each check, or nil if no check is blocked. Refunds and
// settlements of admitted work are never blocked, and neither is a pause.
func (s *Checker) blocks(checks []transport.Check) (blocks []*overrides.Record) {
	if s.Table.Empty() {
		return nil
	}
	now := s.Table.Now()
	for i := range checks {
		if checks[i].Hits < 0 || !checks[i].Op.Asks() || checks[i].IsPause() {
			continue
		}
		if b := s.blockOf(&checks[i], s.match(&checks[i]), now); b != nil {
			if blocks == nil {
				blocks = make([]*overrides.Record, len(checks))
			}
			blocks[i] = b
		}
	}
	return blocks
}

// blockOf returns the block that denies a check, or nil. match has the records of the check's own
// key. A block on the caller's address also denies it.
func (s *Checker) blockOf(c *transport.Check, match *overrides.Match, now time.Time) *overrides.Record {
	if b := match.BlockAt(now); b != nil || len(c.Address) == 0 {
		return b
	}
	return s.forPolicyKey(c.Address).BlockAt(now)
}

// Override applies a key's overrides to a check. If the key is blocked and has only
// shadow limits, the first one becomes enforcing, so that the block still denies.
func (s *Checker) Override(c *transport.Check) {
	if s.Table.Empty() {
		return
	}
	if hasOwnLimits(c) {
		s.overrideDirect(c)
		return
	}
	match, now := s.match(c), s.Table.Now()
	isBlocked := s.blockOf(c, match, now) != nil
	if match != nil {
		applyOverrides(c, match, s.Directory.Policies(), isBlocked, now)
	}
	if isBlocked && !slices.ContainsFunc(c.Limits, func(l transport.Limit) bool { return !l.Shadow }) {
		c.Limits = slices.Clone(c.Limits)
		c.Limits[0].Shadow = false
	}
}

// applyOverrides replaces the limits of each rule that has an override. The most specific matching
// override wins. A blocked caller is not made unlimited, because its denial reports a limit.
func applyOverrides(c *transport.Check, match *overrides.Match, policies []*policy.Policy, isBlocked bool, now time.Time) {
	var limits []transport.Limit
	replaced := false
	for rest := c.Limits; len(rest) > 0; {
		rule := firstRuleLimits(rest)
		rest = rest[len(rule):]
		ofRule := match.Under(&rule[0], policies)
		if o := ofRule.LimitsAt(&rule[0], now); o != nil && (!isBlocked || !o.IsUnlimited()) {
			applied := ofRule.Apply(o, rule, now)
			rule, replaced = applied, replaced || &applied[0] != &rule[0]
		}
		limits = append(limits, rule...)
	}
	if replaced && len(limits) <= bucket.MaxCheckLimits {
		c.Limits = transport.FoldLimits(limits)
		if !slices.ContainsFunc(c.Limits, func(l transport.Limit) bool { return !l.Shadow }) {
			c.Unavailable = transport.Allow // an unlimited caller does not depend on a holder
		}
	}
}

// firstRuleLimits returns the leading limits that belong to the same rule.
func firstRuleLimits(limits []transport.Limit) []transport.Limit {
	n := 1
	for n < len(limits) && sameRule(&limits[n], &limits[0]) {
		n++
	}
	return limits[:n]
}

// blockedRetry caps the retry time that a blocked caller gets, because the block may be removed
// before it expires.
const blockedRetry = time.Minute

// deny returns the decision for a blocked check. It names the first limit that is not a shadow limit.
func (s *Checker) deny(c *transport.Check, b *overrides.Record) transport.Decision {
	by := 0
	for by < len(c.Limits)-1 && c.Limits[by].Shadow {
		by++
	}
	left := blockedRetry
	if b.Expires > 0 {
		left = min(left, max(time.UnixMilli(b.Expires).Sub(s.Table.Now()), time.Millisecond))
	}
	d := transport.Decision{Via: transport.ViaDeniedCache, Blocked: true}
	d.By = by
	d.Limit = c.Limits[by].Max()
	d.Reset, d.Retry = left, left
	if c.Each {
		d.Each = make([]bucket.State, len(c.Limits))
		for i := range d.Each {
			d.Each[i] = bucket.State{Limit: c.Limits[i].Max(), Reset: left, Retry: left}
		}
	}
	return d
}
