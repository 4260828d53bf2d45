package history

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// A catalog is what one node knows and holds of some days.
type catalog struct {
	Self RunID     `json:"self"`
	Runs []run     `json:"runs"`
	Held []holding `json:"held"`
	// Horizons says for each unit before which time the node may have dropped blocks.
	Horizons [unitCount]int64 `json:"horizons"`
}

// A holding is how many slices of a run a node has, by the start of their day.
type holding struct {
	Run    RunID         `json:"run"`
	Slices map[int64]int `json:"slices"`
}

func (h *History) catalog(from, to int64) (Answer, error) {
	from = Day.startOf(from)
	h.mu.Lock()
	c := catalog{Self: h.Self, Runs: h.runsSince(from), Horizons: h.horizons}
	blocks := h.cover(Day, from, to, func(RunID) bool { return true })
	h.mu.Unlock()
	for _, r := range c.Runs {
		maps.DeleteFunc(r.Slices, func(day int64, _ int) bool { return day < from || day >= to })
	}
	held := map[RunID]map[int64]int{}
	for _, b := range blocks {
		if held[b.Run] == nil {
			held[b.Run] = map[int64]int{}
			c.Held = append(c.Held, holding{b.Run, held[b.Run]})
		}
		held[b.Run][Day.startOf(b.Start)] += b.slices
	}
	encoded, err := json.Marshal(&c)
	return Answer{Catalog: encoded}, err
}

// A Gap is usage that a report may lack.
type Gap struct {
	// Node is the node that received the requests. It is empty if the gap is not about one node.
	Node   string    `json:"node,omitempty"`
	From   time.Time `json:"from"`
	To     time.Time `json:"to"`
	Reason string    `json:"reason"`
}

// The reasons of gaps.
const (
	reasonStopped  = "the node failed or is unreachable, and its last requests were not replicated"
	reasonLost     = "no node that responded has all of its usage"
	reasonOlder    = "the node ran an earlier release, which keeps no replicas, and its usage is gone"
	reasonSilent   = "the node did not respond"
	reasonExpired  = "usage by the %s is no longer kept; use a longer unit or start earlier"
	reasonInexact  = "more customers than fit: see the error of each row, raise --usage-keys or query a shorter range"
	reasonDiskRead = "its disk cannot be read: %s"
)

// A plan says which node answers for which runs, so that each request is counted once.
type plan struct {
	from, to int64
	catalogs map[string]*catalog
	// older has the nodes of earlier releases. Each answers for all that it has.
	older map[string]bool
	runs  runSet
	// sources has the node that answers for each run.
	sources map[RunID]string
}

// makePlan asks all nodes for their catalogs. It returns the names of those that fail.
func makePlan(ctx context.Context, nodes map[string]Source, from, to time.Time) (p *plan, silent []string) {
	p = &plan{from: from.Unix(), to: to.Unix() + 1, catalogs: map[string]*catalog{}, older: map[string]bool{}, runs: runSet{}, sources: map[RunID]string{}}
	var mu sync.Mutex
	var all sync.WaitGroup
	for name, source := range nodes {
		all.Go(func() {
			// An earlier release ignores the range of the catalog, and answers for no time at all.
			answer, err := source(ctx, Question{CatalogFrom: p.from, CatalogTo: p.to})
			var c catalog
			if err == nil && answer.Catalog != nil {
				err = json.Unmarshal(answer.Catalog, &c)
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				silent = append(silent, name)
			case answer.Catalog == nil:
				p.older[name] = true
			default:
				p.catalogs[name] = &c
			}
		})
	}
	all.Wait()
	p.chooseSources()
	return p, silent
}

// chooseSources gives each run to the node that holds most of it. A live run has the newest counts
// itself, so it gives way only to a replica that has more of its blocks.
func (p *plan) chooseSources() {
	most := map[RunID]int{}
	for name, c := range p.catalogs {
		p.sources[c.Self] = name
		for i := range c.Runs {
			p.runs.learn(&c.Runs[i])
		}
		most[c.Self] = sumOf(c.slicesOf(c.Self))
		if own := c.runOf(c.Self); own == nil || most[c.Self] >= sumOf(own.Slices) {
			most[c.Self] = maxBlock // it lacks nothing, even if a later catalog has a newer block
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.catalogs)) {
		for _, held := range p.catalogs[name].Held {
			if held.Run.isLegacy() && p.older[held.Run.Node] {
				continue // the node was rolled back, and answers for these blocks itself
			}
			n, best := sumOf(held.Slices), p.sources[held.Run]
			keepsLonger := n == most[held.Run] && best != "" && p.catalogs[name].Horizons[Minute] < p.catalogs[best].Horizons[Minute]
			if n > most[held.Run] || best == "" || keepsLonger {
				p.sources[held.Run], most[held.Run] = name, n
			}
		}
	}
}

func sumOf(byDay map[int64]int) int {
	total := 0
	for _, n := range byDay {
		total += n
	}
	return total
}

func (c *catalog) slicesOf(id RunID) map[int64]int {
	if i := slices.IndexFunc(c.Held, func(h holding) bool { return h.Run == id }); i >= 0 {
		return c.Held[i].Slices
	}
	return nil
}

func (c *catalog) runOf(id RunID) *run {
	if i := slices.IndexFunc(c.Runs, func(r run) bool { return r.RunID == id }); i >= 0 {
		return &c.Runs[i]
	}
	return nil
}

// runsFor returns the value of Question.Runs for a node.
func (p *plan) runsFor(name string) []byte {
	if p.older[name] {
		return nil
	}
	runs := []RunID{}
	for id, source := range p.sources {
		if source == name {
			runs = append(runs, id)
		}
	}
	encoded, _ := json.Marshal(runs)
	return encoded
}

// knows reports whether a run of a node has told of itself.
func (p *plan) knows(node string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.runs)), func(r *run) bool { return r.Node == node && !r.Silent })
}

// gaps returns what is known to be missing from the answers for some spans.
func (p *plan) gaps(spans []Span, now time.Time) []Gap {
	var gaps []Gap
	for _, r := range slices.SortedFunc(maps.Values(p.runs), func(a, b *run) int { return a.compare(b.RunID) }) {
		add := func(from, to int64, reason string) {
			gaps = append(gaps, Gap{r.Node, time.Unix(from, 0).UTC(), time.Unix(to, 0).UTC(), reason})
		}
		end := cmp.Or(r.GoneAt, now.Unix()) + 1
		source := p.catalogs[p.sources[r.RunID]]
		isAnswering := source != nil && source.Self == r.RunID
		if r.Silent {
			if !isAnswering && !p.isOnDisk(r) {
				add(r.Began, end, reasonOlder)
			}
			continue
		}
		if !r.Ended && !isAnswering {
			add(r.Through, end, reasonStopped)
		}
		if r.isLegacy() && p.older[r.Node] {
			continue
		}
		expected, held := r.Slices, map[int64]int(nil)
		if source != nil {
			held = source.slicesOf(r.RunID)
		}
		if own := source.ownRun(r.RunID); own != nil {
			expected = own.Slices // a later catalog may know of a block that this one does not have yet
		}
		for _, day := range slices.Sorted(maps.Keys(expected)) {
			if held[day] < expected[day] {
				add(max(day, r.Began), min(day+int64(Day.Length()/time.Second), r.Through+1), reasonLost)
			}
		}
		for _, s := range spans {
			from := max(s.From.Unix(), r.Began)
			if source != nil && s.Unit != Day && len(expected) > 0 && from < min(source.Horizons[s.Unit], s.To.Unix(), r.Through) {
				add(from, min(source.Horizons[s.Unit], s.To.Unix(), r.Through), fmt.Sprintf(reasonExpired, s.Unit))
			}
		}
	}
	return gaps
}

// ownRun returns what a catalog says of a run, if it is that run's own. c may be nil.
func (c *catalog) ownRun(id RunID) *run {
	if c == nil || c.Self != id {
		return nil
	}
	return c.runOf(id)
}

// isOnDisk reports whether the usage of a run of an earlier release is in the answers: because the
// node still runs that release, or because a later run has found its file.
func (p *plan) isOnDisk(r *run) bool {
	legacy := p.runs[RunID{Node: r.Node}]
	return p.older[r.Node] || (legacy != nil && legacy.Through >= r.Began)
}

// clip returns the gaps within a time, sorted, and joins those that follow each other.
func clip(gaps []Gap, from, to time.Time) []Gap {
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(strings.Compare(a.Node, b.Node), strings.Compare(a.Reason, b.Reason), a.From.Compare(b.From))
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
			if last := &clipped[n-1]; last.Node == g.Node && last.Reason == g.Reason && !g.From.After(last.To) {
				last.To = slices.MaxFunc([]time.Time{last.To, g.To}, time.Time.Compare)
				continue
			}
		}
		clipped = append(clipped, g)
	}
	return clipped
}
