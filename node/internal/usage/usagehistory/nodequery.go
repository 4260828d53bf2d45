package usagehistory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// A NodeQuery selects usage from one node's history. The tags are the names on the wire.
type NodeQuery struct {
	Unit   Unit  `msgpack:"Unit"`
	From   int64 `msgpack:"From"`   // Unix seconds, inclusive
	To     int64 `msgpack:"To"`     // Unix seconds, exclusive
	Each   bool  `msgpack:"Each"`   // one period per unit instead of one total
	ByRule bool  `msgpack:"ByRule"` // only the totals of rules
	// ByCalendar asks for an entry for each calendar of a key.
	ByCalendar bool `msgpack:"ByCalendar,omitempty"`
	// Columns names those that the entries should have.
	Columns []string `msgpack:"Columns,omitempty"`
	// Key, Policy and Rule filter the usage. An empty one matches everything.
	Key    string `msgpack:"Key"`
	Policy string `msgpack:"Policy"`
	Rule   string `msgpack:"Rule"`
	// Part of Parts selects keys by their hash. With Parts, the node sets ManyKeys instead of
	// dropping keys.
	Part  int `msgpack:"Part"`
	Parts int `msgpack:"Parts"`
	// Runs lists the runs to count, as JSON.
	Runs []byte `msgpack:"Runs"`
}

// A Period is the usage of one period of a query.
type Period struct {
	Start int64  `msgpack:"Start"`
	Block []byte `msgpack:"Block"` // see block.go
}

const (
	// maxConcurrentRequests bounds the usage queries that a node handles at once.
	maxConcurrentRequests = 2
	// maxKeysPerPeriod bounds the keys of one period while it is added up. Lighter ones are
	// dropped, and the errors say so.
	maxKeysPerPeriod = 20_000
	// maxParts is enough for a month of MaxDayKeys customers.
	maxParts = 64
	// maxEntriesRead bounds the work for one response, for which the sender waits two seconds.
	maxEntriesRead = 250_000
	// maxEntriesHeld bounds the memory for a response with one period per unit.
	maxEntriesHeld = 60_000
)

// wants reports whether the query selects a rule.
func (q *NodeQuery) wants(r usage.Rule) bool {
	return (q.Policy == "" || q.Policy == r.Policy) && (q.Rule == "" || q.Rule == r.Rule)
}

func (q *NodeQuery) wantsKey(key string, r usage.Rule) bool {
	return (q.Key == "" || usage.SameKey(key, q.Key)) && q.wants(r) && part{q.Part, q.Parts}.has(key)
}

// runQuery gives up when ctx ends, because a disk may hang.
func (h *History) runQuery(ctx context.Context, q NodeQuery, maxBytes int) (Response, error) {
	select {
	case h.inFlight <- struct{}{}:
	case <-ctx.Done():
		return Response{}, errors.New("too many concurrent usage queries on this node")
	}
	type result struct {
		response Response
		err      error
	}
	done := make(chan result, 1)
	go func() {
		defer func() { <-h.inFlight }()
		a, err := h.respond(&q, maxBytes)
		done <- result{a, err}
	}()
	select {
	case r := <-done:
		return r.response, r.err
	case <-ctx.Done():
		return Response{}, errors.New("timed out reading the usage history from disk")
	}
}

// selection returns the entries that the query selects.
func (q *NodeQuery) selection() selection {
	sel := selection{hasEntry: q.wantsKey, capacity: usage.Capacity{Addresses: maxKeysPerPeriod, Customers: maxKeysPerPeriod}}
	sel.byCalendar = q.ByCalendar
	sel.columns = q.Columns
	switch {
	case q.ByRule:
		sel.hasEntry = nil
		sel.hasShard = func(shard int) bool { return shard == 0 }
	case q.Key != "":
		sel.hasShard = func(shard int) bool { return shard == shardOf(q.Key) }
	default:
		sel.hasShard = func(shard int) bool { return q.Parts < 2 || shardCount%q.Parts != 0 || shard%q.Parts == q.Part }
	}
	return sel
}

// hasRun returns a function that reports whether the query selects a run.
func (q *NodeQuery) hasRun() (func(RunID) bool, error) {
	var list []RunID
	err := json.Unmarshal(q.Runs, &list)
	set := map[RunID]bool{}
	for _, id := range list {
		set[id] = true
	}
	return func(id RunID) bool { return set[id] }, err
}

// blocksFor returns the blocks that a query selects, including one for the current slice.
func (h *History) blocksFor(q *NodeQuery, hasRun func(RunID) bool, now time.Time) (blocks []block, begins int64) {
	var present usage.Slice
	h.rotating.Lock()
	if hasRun(h.Self) {
		present = h.Recorder.Current(now)
	}
	h.mu.Lock()
	blocks, begins = h.cover(q.Unit, q.From, q.To, hasRun), h.begins()
	id := h.sliceID(&present)
	h.mu.Unlock()
	h.rotating.Unlock()

	if start := q.Unit.startOf(id.Start); len(present.Rules) > 0 && q.From <= start && start < q.To {
		present.Entries = slices.DeleteFunc(present.Entries, func(e usage.Entry) bool { return q.ByRule || !q.wantsKey(e.Key, e.Rule) })
		blocks = append(blocks, block{blockID: id, data: pack(h.booked(&present), 1)})
		begins = cmp.Or(begins, Minute.startOf(id.Start))
	}
	return blocks, begins
}

// isTooMuchWork reports whether the sender should split the query.
func (q *NodeQuery) isTooMuchWork(blocks []block) bool {
	if q.Key != "" || q.ByRule {
		return false
	}
	entries, largest := 0, 0
	for _, b := range blocks {
		entries, largest = entries+b.entries, max(largest, b.entries)
	}
	if q.Parts > 0 && q.Parts < maxParts && q.Policy == "" && q.Rule == "" && largest/q.Parts > maxKeysPerPeriod {
		return true // the sum would not fit either
	}
	entries /= max(q.Parts, 1)
	return entries > maxEntriesRead || (q.Each && entries > maxEntriesHeld)
}

func (h *History) respond(q *NodeQuery, maxBytes int) (a Response, err error) {
	hasRun, err := q.hasRun()
	isValidPart := q.Parts >= 0 && q.Parts <= maxParts && q.Part >= 0 && q.Part < max(q.Parts, 1)
	if err != nil || !slices.Contains(levels[1:], q.Unit) || q.To < q.From || !isValidPart {
		return a, errors.New("invalid usage query; it may come from a newer release")
	}
	h.reading.RLock()
	defer h.reading.RUnlock()
	var blocks []block
	blocks, a.Begins = h.blocksFor(q, hasRun, time.Now())
	mayDrop := q.Parts == 0 || q.Parts == maxParts
	hasSeveralUnits := q.To-q.From > int64(q.Unit.Length()/time.Second)
	if q.isTooMuchWork(blocks) {
		a.TooLong = hasSeveralUnits && (q.Each || mayDrop)
		a.ManyKeys = !a.TooLong && !mayDrop
		if a.TooLong || a.ManyKeys {
			return a, nil
		}
	}
	periods := h.sumPeriods(q, blocks, &a)
	for keys := maxKeysPerPeriod; ; keys /= 2 {
		size, dropped := a.pack(periods, keys, q)
		canSplit := !mayDrop || (q.Parts == maxParts && hasSeveralUnits)
		if size <= maxBytes && (!canSplit || !dropped) {
			return a, nil
		}
		a.Periods = nil
		if (len(periods) > 1 && size > maxBytes) || (q.Parts == maxParts && hasSeveralUnits) {
			a.TooLong = true
			return a, nil
		}
		if !mayDrop {
			a.ManyKeys = true
			return a, nil
		}
		if keys == 0 {
			return a, errors.New("too many rules for one response: query a single policy or rule")
		}
	}
}

// sumPeriods adds up the blocks of each period. It records read errors in a.
func (h *History) sumPeriods(q *NodeQuery, blocks []block, a *Response) map[int64]*summed {
	if h.disk != nil {
		a.OnDisk = true
		if err := h.disk.failure(); err != nil {
			a.Failed = err.Error()
		}
	}
	byPeriod := map[int64][]block{}
	for _, b := range blocks {
		start := q.From
		if q.Each {
			start = q.Unit.startOf(b.Start)
		}
		byPeriod[start] = append(byPeriod[start], b)
	}
	periods := map[int64]*summed{}
	for start, blocks := range byPeriod {
		sums, err := h.sum(blocks, q.selection())
		if err != nil {
			a.Failed = err.Error() // the other blocks may be good
		}
		sums.KeepRules(q.wants)
		periods[start] = &sums
	}
	return periods
}

// pack encodes the periods of the response, each with at most this many keys. It returns their
// size, and whether keys were dropped.
func (a *Response) pack(periods map[int64]*summed, keys int, q *NodeQuery) (size int, dropped bool) {
	a.Periods = nil
	for start, s := range periods {
		s.dropped = s.dropped || len(s.Entries) > keys
		dropped = dropped || s.dropped
		if q.Parts == 0 {
			s.Cut(keys)
		} else {
			s.CutAddressesFirst(keys)
		}
		p := Period{start, encode(&s.Sums)}
		a.Periods = append(a.Periods, p)
		size += len(p.Block) + 64 // with the period's framing
	}
	slices.SortFunc(a.Periods, func(a, b Period) int { return cmp.Compare(a.Start, b.Start) })
	return size, dropped
}
