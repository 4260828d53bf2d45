package usagehistory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// A Gap is usage that a report may lack.
type Gap struct {
	// ID names the gap, so that an operator can accept it.
	ID string `json:"id,omitempty"`
	// Node is the node that received the requests. It is empty if the gap is not about one node.
	Node   string    `json:"node,omitempty"`
	From   time.Time `json:"from"`
	To     time.Time `json:"to"`
	Reason string    `json:"reason"`
	// Size is nil if nothing is known about what is missing.
	Size *GapSize `json:"size,omitempty"`
	// MayClose says that the usage is only out of reach, so a later report may have it.
	MayClose bool `json:"may_close,omitempty"`
	// Policy and Key are empty unless the gap can touch only that policy, or that customer.
	Policy string `json:"policy,omitempty"`
	Key    string `json:"key,omitempty"`

	// about is the subject of its ID, unless that is its node. formerly is the subject that stored
	// acceptances may have for such a gap, if it differs: see formats.go.
	about, formerly string
	// isOneLoss says that the subject has a hash of what is lost, so that a further loss has another.
	isOneLoss bool
	// hidesCustomers says that whole histories are missing, and with them the billing days of their customers.
	hidesCustomers bool
}

// A GapSize says how much a gap can hold.
type GapSize struct {
	// Rules names the rules, each as POLICY/RULE. For a node, they are those that it is known to have counted.
	// It is empty if they are not known.
	Rules []string `json:"rules"`
	// Requests and Hits bound what each of the rules lacks. Hits is 0 if it is not known.
	Requests int64 `json:"requests"`
	Hits     int64 `json:"hits"`
	// IsEstimate says that they are no bounds, but what the node would have had at its highest rate, or
	// what lost requests have reserved.
	IsEstimate bool `json:"estimate,omitempty"`
}

// sizeOf returns the size of a number of slices of a run, or nil if the run does not say.
func (r *run) sizeOf(slices int64, isEstimate bool) *GapSize {
	if len(r.Rules) == 0 {
		return nil
	}
	return &GapSize{Rules: r.Rules, Requests: slices * r.PeakRequests, Hits: slices * r.PeakHits, IsEstimate: isEstimate}
}

// plus returns the size of two gaps together.
func (s *GapSize) plus(other *GapSize) *GapSize {
	if s == nil || other == nil {
		return nil
	}
	rules := slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Rules, other.Rules))))
	return &GapSize{rules, s.Requests + other.Requests, s.Hits + other.Hits, s.IsEstimate || other.IsEstimate}
}

// Affects reports whether a rule may lack usage because of the gap. A node may have counted any rule.
func (g *Gap) Affects(r usage.Rule) bool {
	if g.Policy != "" && g.Policy != r.Policy {
		return false
	}
	namesAllRules := g.Node == "" && g.Size != nil && len(g.Size.Rules) > 0
	return !namesAllRules || slices.Contains(g.Size.Rules, ruleName(r))
}

// Touches is like Affects, for the row of a key. An empty key stands for several.
func (g *Gap) Touches(key string, r usage.Rule) bool {
	return (key == "" || g.affectsKey(key)) && g.Affects(r)
}

func (g *Gap) affectsKey(key string) bool { return g.Key == "" || usage.SameKey(g.Key, key) }

// subject returns the first part of a gap's ID.
func (g *Gap) subject() string { return cmp.Or(g.about, g.Node, "unverified-tokens") }

// unread returns the gap of a node whose usage a report cannot read. It spans much of the report, so accepting
// it must not accept the node's crashes too.
func unread(node string, from, to time.Time, reason string) Gap {
	return Gap{Node: node, From: from, To: to, Reason: reason, about: node + ":unread", formerly: node, hidesCustomers: true}
}

// mayClose reports whether the gap is that of a node or a region that has not responded.
func (g *Gap) mayClose(now time.Time) bool {
	isStillAway := g.Reason == reasonDuplicate || g.Reason == reasonOverlapping || (g.Reason == reasonStopped && g.To.After(now))
	return isStillAway || g.Reason == whySilent(g.Node) || g.Reason == fmt.Sprintf(reasonDiskRead, errNotOpen)
}

// The reasons of gaps.
const (
	reasonStopped     = "the node failed or is unreachable, and its last requests were not replicated"
	reasonLost        = "no node that responded has all of its usage"
	reasonOlder       = "the node ran an earlier release, which keeps no replicas, and its usage is gone"
	reasonDamaged     = "its usage file was damaged, and no other node knows what it had"
	reasonClock       = "its clock was set back, so some usage has a later time; restart the node"
	reasonSkewed      = "its clock differed from those of the other nodes, so its usage is booked at a wrong time"
	reasonSilent      = "the node did not respond"
	reasonDuplicate   = "an earlier node of this name may be serving behind a network partition"
	reasonOverlapping = "the node uses the same --data, and its usage is taken over when it stops"
	reasonExpired     = "usage by the %s is no longer kept; use a longer unit or start earlier"
	reasonIdle        = "the node failed while it had no requests"
	reasonCutOff      = "the node failed while it had no requests, or served behind a network partition; no other node saw which"
	reasonUnwitnessed = "the node's --data ends at an idle moment; any later requests are lost, as after a disk that hung or a restored backup"
	reasonLeftRunning = "the node saved running requests when it stopped, and has not returned with its --data"
	reasonOverflow    = "there were more customers than --usage-keys allows, so the least active are missing or too low"
	reasonUnsettled   = "the ends of some requests did not arrive, so the row may lack them or still have their estimates"
	reasonDiskRead    = "its disk cannot be read: %s"
	reasonNoRow       = "the customer was removed from the table, and the usage was booked without their billing day or columns; restore the row"
	reasonNoNode      = "no node was running, so a gateway may have let requests pass"
	reasonUnstored    = "the nodes keep their history only in memory, so any usage from before their start is gone"
	reasonNoHistory   = "no node knows anything of this period: the cluster did not run then, or it has not started with its --data of that time"
	reasonGivenUp     = "a node did not respond in time, so a gateway may have let requests pass"
	reasonFrozen      = "a node stalled with checks that have an ID, and cannot know which of them their callers repeated at another node"
	reasonUndecided   = "clients let requests pass while no node responded"
	reasonTimedOut    = "checks timed out for more than a second, so clients or gateways may have let requests pass"
	reasonHiccup      = "checks timed out for a moment, so some requests may have passed uncounted"
	reasonNoTable     = "requests passed while a table was not loaded, so the rules that read it did not count them"
	reasonRegionLost  = "all nodes of region %s have lost their usage at once"
	reasonUnlisted    = "region %[1]s is not in the --regions of this node; add it, or run stint region retire %[1]s if it is gone"
	reasonRetired     = "region %s was retired, and its usage is gone"
	reasonNoKeys      = "the keys to verify some tokens were missing, so their requests were counted as anonymous"

	reasonRefusedTable = "a table that had lost many rows was refused, so new customers may have been counted as anonymous"
)

// gaps returns what is known to be missing from the responses for some spans.
func (p *plan) gaps(spans []Span, now time.Time) []Gap {
	var gaps []Gap
	adder := func(node string) addGap {
		return func(from, to int64, reason string, size *GapSize) {
			gap := Gap{Node: node, From: time.Unix(from, 0).UTC(), To: time.Unix(to, 0).UTC(), Reason: reason, Size: size}
			gap.hidesCustomers = reason == reasonLost || reason == reasonDamaged
			gaps = append(gaps, gap)
		}
	}
	for name, c := range p.catalogs {
		if c.IsLoading {
			from, to := window{p.from, p.to}.times()
			gaps = append(gaps, unread(name, from, to, fmt.Sprintf(reasonDiskRead, errNotOpen)))
		}
	}
	for _, r := range p.runs {
		p.findGapsAround(r, now.Unix(), adder(r.Node))
		for from, to := range r.Unidentified {
			adder("")(from, to, reasonNoKeys, nil) // nothing of the node's own usage is absent
		}
		for start, end := range r.Skewed {
			from, to := window{start, end}.times()
			gaps = append(gaps, Gap{Node: r.Node, From: from, To: to, Reason: reasonSkewed, about: r.Node + ":clock"})
		}
		if !r.Silent {
			p.findMissingBlocks(r, adder(r.Node))
			gaps = append(gaps, p.expiredGaps(r, spans)...)
		}
	}
	return gaps
}

// An addGap records a gap of one node, between two times in Unix seconds.
type addGap func(from, to int64, reason string, size *GapSize)

// findGapsAround finds the periods for which a run produced no usable blocks.
func (p *plan) findGapsAround(r *run, now int64, add addGap) {
	end := cmp.Or(r.GoneAt, now) + 1
	source := p.catalogs[p.sources[r.RunID]]
	isAnswering := source != nil && source.Self == r.RunID
	switch {
	case r.Silent && !isAnswering && !p.isOnDisk(r):
		add(r.Began, end, reasonOlder, nil)
	case r.Silent || r.Ended || isAnswering:
	case r.hasGoneIdle() && r.mayHaveServedUnseen():
		add(r.Through, end, reasonCutOff, nil)
	case r.hasGoneIdle(): // while it is a member, it may serve behind a network partition
		add(r.Through, end, reasonIdle, nil)
	case r.isIdle() && r.GoneAt != 0:
		add(r.Through, end, reasonUnwitnessed, nil)
	default:
		add(r.Through, end, reasonStopped, r.sizeOf(slicesIn(max(r.Through, p.from), min(end, p.to)), true))
	}
	if r.LeftRunning && !p.hasRun(func(later *run) bool { return slices.Contains(later.Resumed, r.Start) }) {
		add(r.Through, r.Through+1, reasonLeftRunning, nil)
	}
	if r.Through > now+int64(maxRequestDelay/time.Second) {
		add(r.Began, end, reasonClock, nil)
	}
	if r.LostFile || r.LostRun.Node != "" {
		p.findLostRuns(r, add)
	}
}

// findLostRuns finds the time for which only a lost file knew a node's runs. A run passes on all earlier ones
// when it joins, so nothing is unknown if the last one is known.
func (p *plan) findLostRuns(r *run, add addGap) {
	from := p.from
	for _, other := range p.runs {
		if other.Node != cmp.Or(r.LostRun.Node, r.Node) || other.Start >= r.Start {
			continue
		}
		if other.Start >= r.LostRun.Start {
			return
		}
		from = max(from, other.Through)
	}
	add(from, r.Began, reasonDamaged, nil)
}

// findMissingBlocks compares the slices that a run had with those that its source stores.
func (p *plan) findMissingBlocks(r *run, add addGap) {
	source := p.catalogs[p.sources[r.RunID]]
	expected, held := r.Slices, source.holdingOf(r.RunID)
	if own := source.ownRun(r.RunID); own != nil {
		expected = own.Slices // a later catalog may know of a block that this one does not have yet
	}
	for day, n := range expected {
		if held.Slices[day] < n {
			add(max(day, r.Began), min(day+secondsPerDay, r.Through+1), reasonLost, r.sizeOf(int64(n-held.Slices[day]), false))
		}
	}
}

// expiredGaps returns the parts of spans for which a run's usage is no longer kept in such detail.
func (p *plan) expiredGaps(r *run, spans []Span) (gaps []Gap) {
	for _, s := range spans {
		if start, end := p.expiredPart(r, s); start < end {
			from, to := window{start, end}.times()
			gaps = append(gaps, unread(r.Node, from, to, fmt.Sprintf(reasonExpired, s.Unit)))
		}
	}
	return gaps
}

func (p *plan) hasRun(matches func(*run) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.runs)), matches)
}

// startOf returns when the run began that responds under a name. If none does, it returns the start of the plan.
func (p *plan) startOf(node string) time.Time {
	began := p.from
	if c := p.catalogs[node]; c != nil && p.runs[c.Self] != nil {
		began = p.runs[c.Self].Began
	}
	return time.Unix(began, 0).UTC()
}

// ownRun returns a catalog's record of a run, if the catalog is from that run. c may be nil.
func (c *catalog) ownRun(id RunID) *run {
	if c == nil || c.Self != id {
		return nil
	}
	return c.runOf(id)
}

func sortGaps(gaps []Gap) {
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(strings.Compare(a.subject(), b.subject()), strings.Compare(a.Reason, b.Reason), a.From.Compare(b.From))
	})
}

// join sorts gaps, and merges the adjacent ones of one cause.
func join(gaps []Gap) (joined []Gap) {
	sortGaps(gaps)
	for _, g := range gaps {
		if !g.From.Before(g.To) {
			continue
		}
		if n := len(joined); n > 0 {
			if last := &joined[n-1]; last.subject() == g.subject() && last.Reason == g.Reason && !g.From.After(last.To) {
				last.To = maxTime(last.To, g.To)
				last.Size = last.Size.plus(g.Size)
				continue
			}
		}
		joined = append(joined, g)
	}
	return joined
}
