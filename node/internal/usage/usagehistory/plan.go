package usagehistory

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// A plan decides which node reports what in a query. The usage of a run, the lifetime of one node
// process, is replicated to other nodes. So the plan assigns each run to one node, its source, and
// each request is counted once.
type plan struct {
	from, to int64               // Unix seconds
	catalogs map[string]*catalog // what each node stores, by its name
	runs     runSet
	// sources has the node that reports each run.
	sources map[RunID]string
}

// makePlan fetches the catalogs of all nodes. It returns the names of those that fail.
func makePlan(ctx context.Context, nodes map[string]Source, from, to time.Time) (p *plan, failed []string) {
	p = &plan{
		from:     from.Unix(),
		to:       to.Unix() + 1,
		catalogs: map[string]*catalog{},
		runs:     runSet{},
		sources:  map[RunID]string{},
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for name, source := range nodes {
		all.Go(func() {
			response, err := source(ctx, Request{CatalogRange: CatalogRange{CatalogFrom: p.from, CatalogTo: p.to}})
			var c catalog
			if err == nil {
				err = json.Unmarshal(response.Catalog, &c)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = append(failed, name)
				return
			}
			p.catalogs[name] = &c
		})
	}
	all.Wait()
	p.chooseSources()
	return p, failed
}

// chooseSources assigns each run to the node that stores most of its slices (five seconds of usage
// each). A live run has the newest counts itself, so a replica is preferred only if it has more
// slices.
func (p *plan) chooseSources() {
	maxSlices := map[RunID]int{}
	for name, c := range p.catalogs {
		p.sources[c.Self] = name
		for i := range c.Runs {
			p.runs.learn(&c.Runs[i])
		}
		maxSlices[c.Self] = sumOf(c.holdingOf(c.Self).Slices)
		if own := c.runOf(c.Self); own == nil || maxSlices[c.Self] >= sumOf(own.Slices) {
			// The node lacks nothing, so it stays the source even if a later catalog has a newer
			// block. maxBlock serves only as a number that no count of slices reaches.
			maxSlices[c.Self] = maxBlock
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.catalogs)) {
		for _, held := range p.catalogs[name].Held {
			n, best := sumOf(held.Slices), p.sources[held.Run]
			// On a tie, prefer the node whose finer blocks go back further.
			keepsLonger := n == maxSlices[held.Run] && best != "" && held.Horizons.isBefore(p.catalogs[best].holdingOf(held.Run).Horizons)
			if n > maxSlices[held.Run] || best == "" || keepsLonger {
				p.sources[held.Run], maxSlices[held.Run] = name, n
			}
		}
	}
}

// replaces reports whether a plan without some nodes has all usage of an earlier plan, and the same gaps.
func (p *plan) replaces(earlier *plan, without []string, spans []Span, now time.Time) bool {
	for id := range earlier.runs {
		if p.runs[id] == nil {
			return false
		}
	}
	for id, source := range earlier.sources {
		if !slices.Contains(without, source) {
			continue
		}
		held, wanted := p.catalogs[p.sources[id]].holdingOf(id), earlier.catalogs[source].holdingOf(id)
		// The blocks of a legacy run do not say how many slices they have.
		if sumOf(held.Slices) < sumOf(wanted.Slices) || len(held.Slices) < len(wanted.Slices) {
			return false
		}
	}
	isSame := func(a, b Gap) bool { return a.Node == b.Node && a.Reason == b.Reason && a.From.Equal(b.From) }
	return slices.EqualFunc(join(p.gaps(spans, now)), join(earlier.gaps(spans, now)), isSame)
}

func (h horizons) isBefore(other horizons) bool {
	return cmp.Or(cmp.Compare(h[Hour], other[Hour]), cmp.Compare(h[quarter], other[quarter]), cmp.Compare(h[Minute], other[Minute])) < 0
}

// expiredPart returns the part of a span for which a run's source lacks blocks of the span's unit.
// It is empty unless from < to.
func (p *plan) expiredPart(r *run, s Span) (from, to int64) {
	if s.Unit == Day {
		return 0, 0
	}
	horizon := p.catalogs[p.sources[r.RunID]].holdingOf(r.RunID).Horizons[s.Unit]
	return max(s.From.Unix(), r.Began), min(horizon, s.To.Unix(), r.Through+1)
}

// keeps reports whether the nodes still have the units of these spans.
func (p *plan) keeps(spans []Span) bool {
	for _, s := range spans {
		for _, r := range p.runs {
			if from, to := p.expiredPart(r, s); from < to {
				return false
			}
		}
	}
	return true
}

func sumOf(byDay map[int64]int) int {
	total := 0
	for _, n := range byDay {
		total += n
	}
	return total
}

// holdingOf returns what a catalog has of a run. c may be nil.
func (c *catalog) holdingOf(id RunID) holding {
	if c == nil {
		return holding{}
	}
	if i := slices.IndexFunc(c.Held, func(h holding) bool { return h.Run == id }); i >= 0 {
		return c.Held[i]
	}
	return holding{}
}

func (c *catalog) runOf(id RunID) *run {
	if i := slices.IndexFunc(c.Runs, func(r run) bool { return r.RunID == id }); i >= 0 {
		return &c.Runs[i]
	}
	return nil
}

// runsFor returns the value of NodeQuery.Runs for a node.
func (p *plan) runsFor(name string) []byte {
	runs := []RunID{}
	for id, source := range p.sources {
		if source == name {
			runs = append(runs, id)
		}
	}
	encoded, _ := json.Marshal(runs)
	return encoded
}

// reportedRuns returns the runs that have begun before the end of the plan, sorted by their IDs.
func (p *plan) reportedRuns(now time.Time) (list []ReportedRun) {
	for id, r := range p.runs {
		if r.Began >= p.to {
			continue
		}
		end := now.Unix()
		if r.Ended || r.GoneAt != 0 {
			end = r.Through
		}
		from, to := window{r.Began, end}.times()
		list = append(list, ReportedRun{ID: fmt.Sprintf("%s@%d", id.Node, id.Start), From: from, To: to})
	}
	slices.SortFunc(list, func(a, b ReportedRun) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// knows reports whether a run of a node has announced itself.
func (p *plan) knows(node string) bool {
	return p.hasRun(func(r *run) bool { return r.Node == node && !r.Silent })
}
