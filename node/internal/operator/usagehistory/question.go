package usagehistory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// A Request asks one node for what it was asked.
type Request struct {
	Format int   `msgpack:"Format"` // of blocks that the asker reads; 0 and 1: the first
	Unit   Unit  `msgpack:"Unit"`
	From   int64 `msgpack:"From"`   // Unix seconds; blocks that began between them
	To     int64 `msgpack:"To"`     // Unix seconds; blocks that began between them
	Each   bool  `msgpack:"Each"`   // each unit for itself. Else all are one period
	ByRule bool  `msgpack:"ByRule"` // the totals of rules alone
	// Key, Policy and Rule choose what is counted. "": all of them.
	Key    string `msgpack:"Key"`
	Policy string `msgpack:"Policy"`
	Rule   string `msgpack:"Rule"`
	// Part of Parts chooses keys by their hash. With Parts, the node drops no key, and says
	// ManyKeys instead.
	Part  int `msgpack:"Part"`
	Parts int `msgpack:"Parts"`
	// Runs lists the runs to count, as JSON. An earlier release sends none, and gets this node's own.
	Runs []byte `msgpack:"Runs"`

	// With CatalogTo, the question is instead what the node holds of that time (plan.go).
	CatalogFrom int64 `msgpack:"CatalogFrom"`
	CatalogTo   int64 `msgpack:"CatalogTo"`
	// With Sync, it is instead a message of replication (receive.go).
	Sync []byte `msgpack:"Sync"`
}

// An Response is that of one node.
type Response struct {
	Begins  int64  `msgpack:"Begins"` // when the node's history begins, in Unix seconds. 0: it has none
	OnDisk  bool   `msgpack:"OnDisk"`
	Failed  string `msgpack:"Failed"`  // why the history on disk is missing in this answer
	TooLong bool   `msgpack:"TooLong"` // ask for less time at once
	// ManyKeys says that there are too many keys for one answer: ask for them in more parts.
	ManyKeys bool     `msgpack:"ManyKeys"`
	Periods  []Period `msgpack:"Periods"`

	// Catalog and Sync answer those kinds of questions, as JSON. An earlier release sends neither.
	Catalog []byte `msgpack:"Catalog"`
	Sync    []byte `msgpack:"Sync"`
}

// A Period is what was asked in one of the question's times.
type Period struct {
	Start int64  `msgpack:"Start"`
	Block []byte `msgpack:"Block"` // see block.go
}

const (
	// maxConcurrentRequests is how many questions a node answers at the same time.
	maxConcurrentRequests = 2
	// maxKeysPerPeriod bounds the keys of one period while it is added up. Lighter ones are dropped, and
	// the errors say so.
	maxKeysPerPeriod = 20_000
	// maxParts is more than a month of the most keys needs.
	maxParts = 64
	// maxEntriesRead bounds the work for one answer, which the asker awaits for two seconds.
	maxEntriesRead = 400_000
	// maxEntriesHeld bounds the memory for an answer that has a period for each unit.
	maxEntriesHeld = 60_000
)

// wants reports whether a rule is asked for.
func (q *Request) wants(r usage.Rule) bool {
	return (q.Policy == "" || q.Policy == r.Policy) && (q.Rule == "" || q.Rule == r.Rule)
}

func (q *Request) wantsKey(key string, r usage.Rule) bool {
	return (q.Key == "" || usage.SameKey(key, q.Key)) && q.wants(r) && (q.Parts < 2 || int(crc32.ChecksumIEEE([]byte(key))%uint32(q.Parts)) == q.Part)
}

// Handle answers a question, with at most so many bytes. It gives up when ctx ends: a disk may hang.
func (h *History) Handle(ctx context.Context, q Request, maxBytes int) (Response, error) {
	if q.Sync != nil {
		return h.sync(q.Sync)
	}
	if q.CatalogTo != 0 {
		return h.catalog(q.CatalogFrom, q.CatalogTo)
	}
	select {
	case h.inFlight <- struct{}{}:
	case <-ctx.Done():
		return Response{}, errors.New("too many concurrent usage queries on this node")
	}
	type result struct {
		answer Response
		err    error
	}
	done := make(chan result, 1)
	go func() {
		defer func() { <-h.inFlight }()
		a, err := h.respond(&q, maxBytes)
		done <- result{a, err}
	}()
	select {
	case r := <-done:
		return r.answer, r.err
	case <-ctx.Done():
		return Response{}, errors.New("timed out reading the usage history from disk")
	}
}

// selection returns which entries the question is about.
func (q *Request) selection() selection {
	sel := selection{hasEntry: q.wantsKey, capacity: usage.Capacity{Addresses: maxKeysPerPeriod, Customers: maxKeysPerPeriod}}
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

// hasRun returns a function that reports whether a run is asked for.
func (q *Request) hasRun(self RunID) (func(RunID) bool, error) {
	if q.Runs == nil {
		return func(id RunID) bool { return id.Node == self.Node }, nil
	}
	var list []RunID
	err := json.Unmarshal(q.Runs, &list)
	set := map[RunID]bool{}
	for _, id := range list {
		set[id] = true
	}
	return func(id RunID) bool { return set[id] }, err
}

// blocksFor returns the blocks that a question is about, with one for the slice that has not ended.
func (h *History) blocksFor(q *Request, hasRun func(RunID) bool, now time.Time) (blocks []block, begins int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	blocks, begins = h.cover(q.Unit, q.From, q.To, hasRun), h.begins()
	if !hasRun(h.Self) {
		return blocks, begins
	}
	present := h.Recorder.Current(now)
	id := h.sliceID(&present)
	if start := q.Unit.startOf(id.Start); len(present.Rules) > 0 && q.From <= start && start < q.To {
		present.Entries = slices.DeleteFunc(present.Entries, func(e usage.Entry) bool { return q.ByRule || !q.wantsKey(e.Key, e.Rule) })
		blocks = append(blocks, block{blockID: id, data: pack(new(netSums(&present)), 1)})
		begins = cmp.Or(begins, Minute.startOf(id.Start))
	}
	return blocks, begins
}

// isTooMuchWork reports whether the asker should split the question. bytesPerEntry is typical of a
// stored block.
func (q *Request) isTooMuchWork(blocks []block) bool {
	const bytesPerEntry = 8
	if q.Key != "" || q.ByRule || q.Runs == nil {
		return false
	}
	size := 0
	for _, b := range blocks {
		size += b.size
	}
	entries := size / bytesPerEntry / max(q.Parts, 1)
	return entries > maxEntriesRead || (q.Each && entries > maxEntriesHeld)
}

func (h *History) respond(q *Request, maxBytes int) (a Response, err error) {
	hasRun, err := q.hasRun(h.Self)
	isValidPart := q.Parts >= 0 && q.Parts <= maxParts && q.Part >= 0 && q.Part < max(q.Parts, 1)
	if err != nil || q.Unit >= unitCount || q.To < q.From || !isValidPart {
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
		if size <= maxBytes && (mayDrop || !dropped) {
			return a, nil
		}
		a.Periods = nil
		if len(periods) > 1 && size > maxBytes {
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

// sumPeriods adds up blocks for each period of a question, and notes in a what cannot be read.
func (h *History) sumPeriods(q *Request, blocks []block, a *Response) map[int64]*summed {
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
		sums.Rules = slices.DeleteFunc(sums.Rules, func(r usage.RuleTotal) bool { return !q.wants(r.Rule) })
		periods[start] = &sums
	}
	return periods
}

// pack makes the periods of the answer, each with at most so many keys. It returns how many bytes
// they take, and whether keys are missing.
func (a *Response) pack(periods map[int64]*summed, keys int, q *Request) (size int, dropped bool) {
	a.Periods = nil
	for start, s := range periods {
		s.dropped = s.dropped || len(s.Entries) > keys
		dropped = dropped || s.dropped
		if q.Parts == 0 {
			s.Cut(keys)
		} else {
			s.CutAddressesFirst(keys)
		}
		p := Period{start, encode(&s.Sums, min(max(q.Format, 1), blockFormat))}
		a.Periods = append(a.Periods, p)
		size += len(p.Block) + 64 // and what surrounds it
	}
	slices.SortFunc(a.Periods, func(a, b Period) int { return cmp.Compare(a.Start, b.Start) })
	return size, dropped
}

// HandleEncoded answers another node: question and answer are MessagePack.
func (h *History) HandleEncoded(ctx context.Context, question []byte, maxBytes int) ([]byte, error) {
	var q Request
	if err := read(question, &q); err != nil {
		return nil, err
	}
	a, err := h.Handle(ctx, q, maxBytes)
	if err != nil {
		return nil, err
	}
	return msgpack.Marshal(&a)
}

// RemoteSource returns a Source that asks another node by a function that takes a question there, and
// returns the answer.
func RemoteSource(send func(ctx context.Context, question []byte) ([]byte, error)) Source {
	return func(ctx context.Context, q Request) (a Response, err error) {
		question, err := msgpack.Marshal(&q)
		if err != nil {
			return a, err
		}
		answer, err := send(ctx, question)
		if err == nil {
			err = read(answer, &a)
		}
		return a, err
	}
}
