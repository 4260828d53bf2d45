package usagehistory

import (
	"context"
	"encoding/json"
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
	// older has the nodes of earlier releases. Each reports everything that it stores.
	older map[string]*Response
	runs  runSet
	// sources has the node that reports each run.
	sources map[RunID]string
}

// makePlan fetches the catalogs of all nodes. It returns the names of those that fail.
func makePlan(ctx context.Context, nodes map[string]Source, from, to time.Time) (p *plan, failed []string) {
	p = &plan{
		from:     from.Unix(),
		to:       to.Unix() + 1,
		catalogs: map[string]*catalog{},
		older:    map[string]*Response{},
		runs:     runSet{},
		sources:  map[RunID]string{},
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for name, source := range nodes {
		all.Go(func() {
			// An earlier release ignores these fields, and responds for an empty time range.
			response, err := source(ctx, Request{CatalogFrom: p.from, CatalogTo: p.to})
			var c catalog
			if err == nil && response.Catalog != nil {
				err = json.Unmarshal(response.Catalog, &c)
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				failed = append(failed, name)
			case response.Catalog == nil:
				p.older[name] = &response
			default:
				p.catalogs[name] = &c
			}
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
			if held.Run.isLegacy() && p.older[held.Run.Node] != nil {
				continue // the node was rolled back, and reports these blocks itself
			}
			n, best := sumOf(held.Slices), p.sources[held.Run]
			// On a tie, prefer the node whose per-minute blocks go back further.
			keepsLonger := n == maxSlices[held.Run] && best != "" && held.Horizons[Minute] < p.catalogs[best].holdingOf(held.Run).Horizons[Minute]
			if n > maxSlices[held.Run] || best == "" || keepsLonger {
				p.sources[held.Run], maxSlices[held.Run] = name, n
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

// runsFor returns the value of Request.Runs for a node.
func (p *plan) runsFor(name string) []byte {
	if p.older[name] != nil {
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

// knows reports whether a run of a node has announced itself.
func (p *plan) knows(node string) bool {
	return p.hasRun(func(r *run) bool { return r.Node == node && !r.Silent })
}
