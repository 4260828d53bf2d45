package charges

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/operator/wiretest"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

var (
	hasher = table.NewHasher(nil)
	noon   = bucket.Instant(time.Date(2027, 1, 10, 12, 0, 0, 0, time.UTC).UnixMicro())
)

func limitOf(t testing.TB, text string) transport.Limit {
	t.Helper()
	l, err := bucket.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return transport.NewLimit("", transport.Inline, l)
}

// sumOf returns hits that the key with a number has spent at an instant.
func sumOf(key int, l *transport.Limit, hits int64, at bucket.Instant) Sum {
	of := Counter{hasher.Key(binary.AppendVarint(nil, int64(key))), l.Scope}
	return Sum{of, sum{limit: l.Limit, since: at, parts: [maxParts]part{{hits, expiry(&l.Limit, at)}}}}
}

func newCollector() *Collector {
	return &Collector{Clock: transport.NewClock(), Hash: hasher.Key, IsLocal: func(_, rule string) bool { return rule == "local" }}
}

func TestCollectorSharesOnlyRatesAndQuotas(t *testing.T) {
	local := limitOf(t, "9/2h")
	local.Rule = "local"
	limits := []transport.Limit{
		limitOf(t, "9/1h lockout=1h"), limitOf(t, "8/1d requests"), limitOf(t, "7/1w"), local,
		limitOf(t, "9 concurrent max=1m"), limitOf(t, "9/3h distinct"), limitOf(t, "9/1s"),
	}
	c := newCollector()
	c.Record(&lifetime.Record{
		Checks:    []transport.Check{{Key: []byte("k"), Limits: limits, Hits: 3, Tenant: &transport.Tenant{}}},
		Decisions: []transport.Decision{{Outcome: bucket.Outcome{Allowed: true, Shadowed: 1 << 2}}},
	})
	got := map[string]int64{}
	for _, s := range c.Drain(nil) {
		charge, _ := s.charge(c.Clock.Now(), s.of)
		got[charge.Limit.String()] = charge.Hits
	}
	if want := map[string]int64{"9/1h": 3, "8/1d": 1}; !reflect.DeepEqual(got, want) {
		t.Errorf("charges = %v, want %v", got, want)
	}
}

func TestCollectorDoesNotAllocate(t *testing.T) {
	c := newCollector()
	r := &lifetime.Record{
		Checks:    []transport.Check{{Key: []byte("k"), Limits: []transport.Limit{limitOf(t, "9/1h")}, Hits: 1}},
		Decisions: []transport.Decision{{Outcome: bucket.Outcome{Allowed: true}}},
	}
	var sums []Sum
	if n := testing.AllocsPerRun(100, func() { c.Record(r); sums = c.Drain(sums[:0]) }); n != 0 || len(sums) != 1 {
		t.Errorf("a record makes %v allocations and %d sums, want 0 and 1", n, len(sums))
	}
}

// A caller spends one hit a second for an hour, during which the region is away.
func TestQueueKeepsWhatStillCounts(t *testing.T) {
	for text, want := range map[string][2]int64{
		"9000/month fixed_window":     {3600, 3600},
		"9000/40m fixed_window":       {1200, 1200}, // the window began at 12:40
		"60/1m":                       {59, 81},
		"60/1m first_hit_window":      {59, 81},
		"60/1m token_bucket burst=15": {14, 21},
	} {
		var q Queue
		l, now := limitOf(t, text), noon
		for range 3600 {
			q.Add(now, []Sum{sumOf(1, &l, 1, now)}, 10)
			now = now.Add(time.Second)
		}
		if list, _ := q.Take(now, 10, now); len(list) != 1 || list[0].Hits < want[0] || list[0].Hits > want[1] {
			t.Errorf("%s: Take = %+v, want one charge of %d to %d hits", text, list, want[0], want[1])
		}
	}
}

func TestFullQueueDropsShortWindowsAndSaysSo(t *testing.T) {
	var q Queue
	month, hour, minute := limitOf(t, "9/month fixed_window"), limitOf(t, "9/1h"), limitOf(t, "9/1m")
	for key := range 100 {
		q.Add(noon, []Sum{sumOf(key, &minute, 1, noon), sumOf(key, &month, 1, noon), sumOf(key, &hour, 1, noon)}, 150)
	}
	if q.Len() != 150 || q.Dropped != 150 || q.LongestDropped != hour.Window {
		t.Errorf("the queue has %d sums, and has dropped %d up to %v; want 150, 150 and 1h", q.Len(), q.Dropped, q.LongestDropped)
	}
	first, _ := q.Take(noon, 100, noon)
	for _, c := range first {
		if c.Limit != month.Limit {
			t.Fatalf("a charge under %v is among the first 100, want all the months", c.Limit)
		}
	}
}

func TestRefundWaits(t *testing.T) {
	var q Queue
	l := limitOf(t, "9/1h")
	q.Add(noon, []Sum{sumOf(1, &l, -2, noon)}, 10)
	if list, _ := q.Take(noon, 10, noon-1); len(list) != 0 {
		t.Errorf("Take before its time = %+v, want nothing", list)
	}
	if list, _ := q.Take(noon, 10, noon); len(list) != 1 || list[0].Hits != -2 {
		t.Errorf("Take = %+v, want the refund", list)
	}
}

func TestSumBytesCoverTheHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	var q Queue
	l, before := limitOf(t, "9/1h"), heap()
	for key := range 60_000 { // just after the map has grown
		q.Add(noon, []Sum{sumOf(key, &l, 1, noon)}, 1<<20)
	}
	if each := (heap() - before) / int64(q.Len()); each > SumBytes {
		t.Errorf("a sum takes %d bytes, want at most SumBytes = %d", each, SumBytes)
	}
	runtime.KeepAlive(&q)
}

func sampleBlock(t testing.TB) *Block {
	b := &Block{Stream: 1 << 60, Sequence: 2, Receipt: 3, Sealed: noon, Age: time.Second}
	for i, text := range []string{"9/1h", "9/1h", "9/month fixed_window time_zone=Asia/Tokyo renews_on=7", "9/1s token_bucket burst=2"} {
		l := limitOf(t, text)
		s := sumOf(i, &l, int64(100*i-1), noon)
		c, _ := s.charge(noon, s.of)
		b.Charges = append(b.Charges, c)
	}
	distinct := limitOf(t, "9/1h distinct lockout=1h")
	b.Charges = append(b.Charges, Reset(noon, hasher.Key([]byte("k")), &distinct))
	NewNumbering(1 << 50).Assign(b)
	return b
}

// Regions upgrade one after another, and a stopped node stores blocks.
func TestRecordedBlock(t *testing.T) {
	want := sampleBlock(t)
	wiretest.Bytes(t, "block.bin", want.Encode())
	if got, err := Decode(want.Encode()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Decode = %+v, %v; want %+v", got, err, want)
	}
	for n := range len(want.Encode()) {
		if _, err := Decode(want.Encode()[:n]); err == nil {
			t.Errorf("Decode accepts the first %d bytes of a block", n)
		}
	}
}

func TestALimitOfALaterReleaseHoldsUpNoOther(t *testing.T) {
	want := sampleBlock(t)
	got, err := Decode(bytes.Replace(want.Encode(), []byte("token_bucket"), []byte("leaky_barrel"), 1))
	want.Charges[3], want.Unreadable = Charge{}, 1
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Decode = %+v, %v; want %+v", got, err, want)
	}
}

// docs/guarantees.md has these figures.
func TestBytesOfACharge(t *testing.T) {
	l := limitOf(t, "9/1h")
	for hits, want := range map[int64]int{1: 21, bucket.MaxHits: 25} {
		b := new(Block)
		for key := range 1000 {
			s := sumOf(key, &l, hits, noon)
			c, _ := s.charge(noon, s.of)
			b.Charges = append(b.Charges, c)
		}
		if got := len(b.Encode()) / 1000; got != want {
			t.Errorf("a charge of %d hits takes %d bytes, want %d", hits, got, want)
		}
	}
}

// A tableNode decides like a cluster of one node.
type tableNode struct {
	t           testing.TB
	now         bucket.Instant
	table       *table.Table
	unavailable map[table.KeyHash]bool
}

func newTableNode(t testing.TB) *tableNode {
	return &tableNode{t: t, now: noon, table: table.NewTable(table.Config{Partitions: ring.Partitions, MaxEntries: 1 << 16})}
}

func (n *tableNode) partitionOf(key table.KeyHash) *table.Partition {
	p := n.table.Partition(key.Partition(ring.Partitions))
	p.SetState(table.Open, 1)
	return p
}

func (n *tableNode) HashKey(key []byte) table.KeyHash { return hasher.Key(key) }

func (n *tableNode) CheckHashed(r *transport.Request, keys []table.KeyHash) {
	for i, c := range r.Checks {
		l, d := &c.Limits[0], &r.Decisions[i]
		if n.unavailable[keys[i]] {
			d.Via = transport.ViaUnavailable
			continue
		}
		limits := []table.LimitRequest{{ID: keys[i].ID(l.Window, l.Scope), Limit: l.Limit, Calendar: l.CalendarAt(n.now)}}
		job := table.Job{Op: c.Op, ID: c.Job}
		if job.ID != 0 {
			job.Op = table.InSeries
		}
		if err := n.partitionOf(keys[i]).Do(n.now, limits, job, c.Hits, &d.Outcome); err != nil {
			n.t.Fatalf("the table rejects %+v: %v", c, err)
		}
	}
}

func (n *tableNode) spent(c *Charge) uint64 {
	r := transport.Request{Checks: []transport.Check{{Limits: []transport.Limit{{Limit: c.Limit, Scope: c.Scope}}, Op: bucket.Charge}}}
	r.Decisions = make([]transport.Decision, 1)
	n.CheckHashed(&r, []table.KeyHash{c.Key})
	return r.Decisions[0].Current
}

// Responses are lost and one holder is away, for longer than a mark lasts.
func TestApplyCountsOnce(t *testing.T) {
	n, l := newTableNode(t), limitOf(t, "9/1d")
	b := &Block{Stream: 1, Sequence: 1, Sealed: noon}
	for key := range 2 {
		s := sumOf(key, &l, 20, noon)
		c, _ := s.charge(noon, s.of)
		b.Charges = append(b.Charges, c)
	}
	NewNumbering(2).Assign(b)
	attempt := func(after time.Duration) *Result {
		n.now = n.now.Add(after)
		b.Age = n.now.Sub(b.Sealed)
		return new(Apply(n, b, n.now, time.Time{}))
	}
	n.unavailable = map[table.KeyHash]bool{b.Charges[1].Key: true}
	attempt(0)
	for range 3 {
		if b.Acknowledge(attempt(25 * time.Second)) {
			t.Fatal("the block is done while a holder is away")
		}
	}
	n.unavailable = nil
	attempt(time.Second)
	if !b.Acknowledge(attempt(time.Hour)) {
		t.Error("the block is not done")
	}
	for i := range b.Charges {
		if got := n.spent(&b.Charges[i]); got != 20 {
			t.Errorf("counter %d is %d, want 20", i, got)
		}
	}
}

// Six streams send blocks for one key with many limits, so one partition has far more charges in flight
// than a mark tells apart. Each block is delayed, repeated and acknowledged at random.
func TestBlocksInAnyOrderCountOnce(t *testing.T) {
	n, l, numbering := newTableNode(t), limitOf(t, "9/1d"), NewNumbering(1)
	random := rand.New(rand.NewPCG(1, 2))
	chargeOf := func(scope int) Charge {
		return Charge{Counter: Counter{hasher.Key([]byte("k")), uint64(scope)}, Limit: l.Limit, Expires: expiry(&l.Limit, noon)}
	}
	var streams [6]Block
	var done []Block
	var want [70]uint64
	for range 3000 {
		i := random.IntN(1 + random.IntN(len(streams))) // the last streams are slow
		switch b := &streams[i]; {
		case b.Charges == nil:
			b.Stream, b.Sealed = uint64(i+1)<<20, noon
			for scope := range 1 + random.IntN(len(want)) {
				c := chargeOf(scope)
				c.Hits = 1
				b.Charges = append(b.Charges, c)
				want[scope]++
			}
			numbering.Assign(b)
		case len(done) > 0 && random.IntN(4) == 0:
			Apply(n, &done[random.IntN(len(done))], noon, time.Time{})
		case random.IntN(2) == 0:
			Apply(n, b, noon, time.Time{})
		default:
			sent := *b
			sent.Charges = slices.Clone(b.Charges)
			if !b.Acknowledge(new(Apply(n, b, noon, time.Time{}))) {
				t.Fatal("the block is not done")
			}
			numbering.Release(b)
			b.Charges, done = nil, append(done, sent)
		}
	}
	for i := range streams {
		Apply(n, &streams[i], noon, time.Time{})
	}
	for scope := range want {
		if got := n.spent(new(chargeOf(scope))); got != want[scope] {
			t.Errorf("counter %d is %d, want %d", scope, got, want[scope])
		}
	}
	if got := n.table.Stats().Entries; got > int64(len(want))+100 {
		t.Errorf("the table has %d entries after %d blocks, want %d counters and a few marks", got, len(done), len(want))
	}
}

// A reset is overtaken by as many charges as its series allows, and is repeated after the next hit.
func TestARepeatedResetClearsOnce(t *testing.T) {
	n, l, numbering := newTableNode(t), limitOf(t, "9/1d"), NewNumbering(1)
	send := func(c Charge) *Block {
		b := &Block{Stream: 1 << 20, Sealed: noon, Charges: []Charge{c}}
		numbering.Assign(b)
		return b
	}
	hit := Charge{Counter: Counter{hasher.Key([]byte("k")), 1}, Limit: l.Limit, Hits: 1, Expires: expiry(&l.Limit, noon)}
	reset, otherReset := hit, hit
	reset.Clears, otherReset.Clears, otherReset.Scope = true, true, 2
	Apply(n, send(hit), noon, time.Time{})
	late := send(reset)
	for range table.SeriesWindow {
		Apply(n, send(otherReset), noon, time.Time{})
	}
	Apply(n, late, noon, time.Time{})
	Apply(n, send(hit), noon, time.Time{})
	Apply(n, late, noon, time.Time{})
	if got := n.spent(&hit); got != 2 {
		t.Errorf("the counter is %d, want 2: the hit of the reset, and the one after it", got)
	}
}

func TestManyKeysLeaveOneMarkInEachPartition(t *testing.T) {
	const keys, rounds = 20_000, 5
	n, l, numbering := newTableNode(t), limitOf(t, "9/1d"), NewNumbering(1)
	b := &Block{Stream: 1 << 20, Sealed: noon}
	for first := 0; first < rounds*keys; first += MaxCharges {
		b.Charges = nil
		for i := range MaxCharges {
			s := sumOf((first+i)%keys, &l, 1, noon)
			c, _ := s.charge(noon, s.of)
			b.Charges = append(b.Charges, c)
		}
		numbering.Assign(b)
		b.Acknowledge(new(Apply(n, b, noon, time.Time{})))
		numbering.Release(b)
	}
	const receiptAndItsMark = 2
	if got := n.table.Stats(); got.Entries > keys+ring.Partitions+receiptAndItsMark || got.Evicted > 0 {
		t.Errorf("the table has %d entries and has evicted %d, want %d counters and a mark in each partition", got.Entries, got.Evicted, keys)
	}
}

func TestApplyDropsAWindowThatHasEnded(t *testing.T) {
	n, l := newTableNode(t), limitOf(t, "9/1h fixed_window")
	s := sumOf(1, &l, 5, noon-1)
	c, _ := s.charge(noon-1, s.of)
	if r := Apply(n, &Block{Sealed: noon - 1, Charges: []Charge{c}}, noon, time.Time{}); r.Expired != 1 || n.spent(&c) != 0 {
		t.Errorf("Apply = %+v, and the next hour has %d hits; want one expired charge and none", r, n.spent(&c))
	}
}

// Whatever is decoded, the table accepts.
func FuzzDecode(f *testing.F) {
	f.Add(sampleBlock(f).Encode())
	f.Fuzz(func(t *testing.T, message []byte) {
		if b, err := Decode(message); err == nil {
			Apply(newTableNode(t), b, noon, time.Time{})
		}
	})
}
