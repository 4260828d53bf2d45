package usagehistory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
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

	about string // the subject of a gap that is about neither a node nor a rule
}

// A GapSize says how much a gap can hold.
type GapSize struct {
	// Rules names the rules, each as POLICY/RULE. For a node, they are those that it is known to have counted.
	Rules []string `json:"rules"`
	// Requests and Hits bound what each of the rules lacks.
	Requests int64 `json:"requests"`
	Hits     int64 `json:"hits"`
	// IsEstimate says that they are no bounds, but what the node would have had at its highest rate.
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
	return g.Node != "" || g.Size == nil || slices.Contains(g.Size.Rules, ruleName(r))
}

// subject returns the node or the rule that a gap is about.
func (g *Gap) subject() string {
	switch {
	case g.about != "":
		return g.about
	case g.Node != "":
		return g.Node
	case g.Size != nil:
		return g.Size.Rules[0]
	}
	return "unverified-tokens"
}

// The reasons of gaps.
const (
	reasonStopped     = "the node failed or is unreachable, and its last requests were not replicated"
	reasonLost        = "no node that responded has all of its usage"
	reasonOlder       = "the node ran an earlier release, which keeps no replicas, and its usage is gone"
	reasonDamaged     = "its usage file was damaged, and no other node knows what it had"
	reasonClock       = "its clock was set back, so some usage has a later time; restart the node"
	reasonSilent      = "the node did not respond"
	reasonExpired     = "usage by the %s is no longer kept; use a longer unit or start earlier"
	reasonIdle        = "the node failed while it had no requests"
	reasonUnwitnessed = "the node failed while it had no requests, or its --data is a backup from that time; no other node saw which"
	reasonLeftRunning = "the node saved running requests when it stopped, and has not returned with its --data"
	reasonOverflow    = "there were more customers than --usage-keys allows, so the least active are missing or too low"
	reasonUnsettled   = "the ends of some requests did not arrive, so rows with a hits_error may lack them or still have their estimates"
	reasonDiskRead    = "its disk cannot be read: %s"
	reasonNoRow       = "their rows were removed from the table, so they lack their billing days and columns: %s"
	reasonRegionLost  = "all nodes of region %s have lost their usage at once"
	reasonUnlisted    = "region %[1]s is not in the --regions of this node; add it, or run stint region retire %[1]s if it is gone"
	reasonRetired     = "region %s was retired, and its usage is gone"
	reasonNoKeys      = "the keys to verify some tokens were missing, so their requests were counted as anonymous"
)

// gaps returns what is known to be missing from the responses for some spans.
func (p *plan) gaps(spans []Span, now time.Time) []Gap {
	var gaps []Gap
	adder := func(node string) addGap {
		return func(from, to int64, reason string, size *GapSize) {
			gaps = append(gaps, Gap{Node: node, From: time.Unix(from, 0).UTC(), To: time.Unix(to, 0).UTC(), Reason: reason, Size: size})
		}
	}
	for name, c := range p.catalogs {
		if c.IsLoading {
			adder(name)(p.from, p.to, fmt.Sprintf(reasonDiskRead, errNotOpen), nil)
		}
	}
	for _, r := range p.runs {
		p.findGapsAround(r, now.Unix(), adder(r.Node))
		for from, to := range r.Unidentified {
			adder("")(from, to, reasonNoKeys, nil) // nothing of the node's own usage is absent
		}
		if !r.Silent {
			p.findMissingBlocks(r, spans, adder(r.Node))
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
	case r.hasGoneIdle(): // while it is a member, it may serve behind a network partition
		add(r.Through, end, reasonIdle, nil)
	case r.isIdle() && r.GoneAt != 0:
		add(r.Through, end, reasonUnwitnessed, nil)
	default:
		slices := (min(end, p.to)-max(r.Through, p.from))/int64(usage.SliceTime/time.Second) + 1
		add(r.Through, end, reasonStopped, r.sizeOf(slices, true))
	}
	if r.LeftRunning && !p.hasRun(func(later *run) bool { return slices.Contains(later.Resumed, r.Start) }) {
		add(r.Through, r.Through+1, reasonLeftRunning, nil)
	}
	if r.Through > now+int64(maxRequestDelay/time.Second) {
		add(r.Began, end, reasonClock, nil)
	}
	if r.LostFile && !p.hasRun(func(other *run) bool { return other.Node == r.Node && other.Start < r.Start }) {
		add(p.from, r.Began, reasonDamaged, nil)
	}
}

// findMissingBlocks compares the slices that a run had with those that its source stores.
func (p *plan) findMissingBlocks(r *run, spans []Span, add addGap) {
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
	for _, s := range spans {
		if from, to := p.expiredPart(r, s); from < to {
			add(from, to, fmt.Sprintf(reasonExpired, s.Unit), nil)
		}
	}
}

func (p *plan) hasRun(matches func(*run) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.runs)), matches)
}

// ownRun returns a catalog's record of a run, if the catalog is from that run. c may be nil.
func (c *catalog) ownRun(id RunID) *run {
	if c == nil || c.Self != id {
		return nil
	}
	return c.runOf(id)
}

// isOnDisk reports whether the responses include the usage of a run of an earlier release, because
// a later run has found its file.
func (p *plan) isOnDisk(r *run) bool {
	legacy := p.runs[RunID{Node: r.Node}]
	return legacy != nil && legacy.Began <= r.Through && legacy.Through >= r.Began
}

// clip restricts gaps to a time range, sorts them, and merges adjacent ones.
func clip(gaps []Gap, from, to time.Time) []Gap {
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(strings.Compare(a.subject(), b.subject()), strings.Compare(a.Reason, b.Reason), a.From.Compare(b.From))
	})
	var clipped []Gap
	for _, g := range gaps {
		if g.From.Before(from) {
			g.From = from
		}
		if g.To.After(to) {
			g.To = to
		}
		if !g.From.Before(g.To) {
			continue
		}
		if n := len(clipped); n > 0 {
			if last := &clipped[n-1]; last.subject() == g.subject() && last.Reason == g.Reason && !g.From.After(last.To) {
				last.To = slices.MaxFunc([]time.Time{last.To, g.To}, time.Time.Compare)
				last.Size = last.Size.plus(g.Size)
				continue
			}
		}
		clipped = append(clipped, g)
	}
	return clipped
}
