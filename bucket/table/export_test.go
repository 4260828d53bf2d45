package table

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

// A pair is a holder and the member that keeps its replica. Their clocks differ.
type pair struct {
	t               testing.TB
	r               *rand.Rand
	holder, replica *Partition
	now, shift      bucket.Instant
	exportedAt      bucket.Instant // when changes were last exported
	lost            []*Packed      // sent, but not acknowledged
	sent            []*Packed      // everything that was sent since the last whole copy
	receipts        []spentOn
	log             []string
	direct          int // changes that went from bytes to the table directly
}

type spentOn struct {
	w LimitRequest
	n uint32
	r bucket.Receipt
}

func newPair(t testing.TB, seed uint64) *pair {
	r := rand.New(rand.NewPCG(seed, 11))
	p := &pair{t: t, r: r, holder: openPartition(1000), replica: openPartition(1000), now: noon, shift: bucket.Instant(r.Int64N(int64(5 * minute)))}
	// fixed windows end at the same time on both clocks, so that only the replica makes a difference
	p.shift -= p.shift % minute
	p.holder.SetGeneration(GenerationName{Epoch: 1, StartID: seed})
	return p
}

func (p *pair) logf(format string, args ...any) {
	p.log = append(p.log, fmt.Sprintf("%v ", (p.now-noon).Sub(0))+fmt.Sprintf(format, args...))
}

func (p *pair) fail(format string, args ...any) {
	p.t.Helper()
	for _, l := range p.log {
		p.t.Log(l)
	}
	p.t.Fatalf(format, args...)
}

// request returns a limit request of one of a few keys. The windows of all limits are copied.
func (p *pair) request() LimitRequest {
	w := lawRequests[p.r.IntN(len(lawRequests))]
	if isShort(w.ID) {
		w = lawRequests[0]
	}
	return request(w.Limit, strconv.Itoa(p.r.IntN(4)))
}

func (p *pair) step() {
	if p.r.IntN(3) == 0 {
		p.now += bucket.Instant(p.r.Int64N(int64(3 * second)))
	}
	var out bucket.Outcome
	switch p.r.IntN(10) {
	case 0:
		p.now += bucket.Instant(p.r.Int64N(int64(40 * second)))
	case 1:
		// otherwise an expired entry may be removed before its change was exported
		if p.now < p.exportedAt+keepChangedFor {
			p.holder.table.Expire(p.now, 1)
		}
		p.replica.table.Expire(p.now+p.shift, 1)
		p.logf("expire")
	case 2, 3:
		if n := len(p.receipts); n > 0 {
			x := p.receipts[n-1]
			p.receipts = p.receipts[:n-1]
			p.holder.Refund(p.now, []LimitRequest{x.w}, x.n, x.r, &out)
			p.logf("give %d of %v", x.n, x.w.Limit)
		}
	default:
		w := p.request()
		n := 1 + p.r.Uint32N(w.Limit.Count/3)
		p.holder.Take(p.now, []LimitRequest{w}, n, &out)
		p.logf("take %d of %v: %v", n, w.Limit, out.Allowed)
		if out.Allowed {
			p.receipts = append(p.receipts, spentOn{w, n, out.Receipt})
		}
	}
}

func (p *pair) deliver(c *Packed) {
	p.t.Helper()
	var arrived Packed
	arrived.Reset(c.At())
	arrived.AddBytes(c.Bytes(0))
	var ls Export
	if err := arrived.ReadInto(&ls, 0); err != nil {
		p.fail("%v", err)
	}
	if arrived.Apply(0, p.replica, ls.Seq, p.now+p.shift) {
		p.direct++
		return
	}
	p.replica.Apply(prepare(p.t, p.replica, p.now+p.shift, &ls))
}

func (p *pair) sendAll() {
	p.lost = nil
	p.sent = nil
	p.exportedAt = p.now
	p.replica.Replace(prepare(p.t, p.replica, p.now+p.shift, p.holder.ExportAll(p.now, false)))
	p.logf("whole")
}

// sendChanges sends what changed. Sometimes it is lost.
func (p *pair) sendChanges() {
	for _, c := range p.lost {
		var ls Export
		if err := c.ReadInto(&ls, 0); err != nil {
			p.fail("%v", err)
		}
		p.holder.MarkChangedAgain(&ls)
	}
	p.lost = nil
	c := new(Packed)
	c.Reset(p.now)
	if p.r.IntN(4) == 0 { // changes for a handoff
		c.Add(p.holder.ExportChanges(p.now, false))
	} else {
		c.AddChanges(p.holder)
	}
	p.exportedAt = p.now
	p.sent = append(p.sent, c)
	lose := p.r.IntN(3) == 0
	p.logf("changes to %d: %d entries, lost %v", p.holder.Seq(), c.Len(), lose)
	if lose {
		p.lost = append(p.lost, c)
		return
	}
	p.deliver(c)
}

// compare verifies that the replica decides as the holder does without its spacings, from now until everything has expired.
func (p *pair) compare() {
	p.t.Helper()
	p.holder.forgetSpacings()
	for _, k := range []string{"0", "1", "2", "3"} {
		for _, l := range lawRequests {
			w := request(l.Limit, k)
			if isShort(w.ID) {
				continue
			}
			late := strictness(w.Limit.Window, w.Limit.Count)*3/128 + 3
			for at := p.now; at < p.now+2*w.ID.Window().Micros(); at += w.ID.Window().Micros() / 53 {
				got, want := take(p.t, p.replica, at+p.shift, 0, w).Current, take(p.t, p.holder, at, 0, w).Current
				before := take(p.t, p.holder, max(at-late, p.now), 0, w).Current
				if w.Limit.Algorithm == bucket.TokenBucket {
					before++ // each entry rounds a part of a token up
				}
				if got < want || got > before {
					p.fail("%v of %s: %v later the replica has %d, the holder %d, and a little before %d", w.Limit, k, at-p.now, got, want, before)
				}
			}
		}
	}
	p.holder.table.Expire(p.now+10*second, 1)
	p.replica.table.Expire(p.now+p.shift+10*second, 1)
	if a, b := ids(p.replica), ids(p.holder); !maps.Equal(a, b) {
		p.fail("the replica has entries %v, the holder %v", a, b)
	}
}

func TestReplicaDecidesAsTheHolder(t *testing.T) {
	for seed := range uint64(randomRuns(300)) {
		p := newPair(t, seed)
		for range 30 {
			p.step()
			if p.r.IntN(10) == 0 {
				p.holder.SetGeneration(GenerationName{Epoch: uint64(p.now)})
				p.logf("claim")
			}
		}
		p.sendAll()
		p.compare()
	}
}

// The replica and all changes since are what the holder has, even if some changes were lost at first.
func TestChangesKeepTheReplicaEqual(t *testing.T) {
	direct := 0
	defer func() {
		if direct == 0 {
			t.Error("all changes took the general path, want some on the fast path")
		}
	}()
	for seed := range uint64(randomRuns(300)) {
		p := newPair(t, seed)
		for range p.r.IntN(20) {
			p.step()
		}
		if p.r.IntN(3) == 0 {
			p.holder.SetGeneration(GenerationName{Epoch: 2})
			p.step()
		}
		p.sendAll()
		for range 5 + p.r.IntN(20) {
			for range p.r.IntN(6) {
				p.step()
			}
			if p.r.IntN(20) == 0 {
				s := newSource(seed, GenerationName{Epoch: 9, StartID: uint64(p.now)})
				s.now = p.now - 10*second
				s.spend(5)
				if s.now <= p.now {
					p.holder.Merge(prepare(t, p.holder, p.now, s.p.Snapshot(s.now, false)))
					p.logf("absorb")
				}
			}
			p.sendChanges()
		}
		for len(p.lost) > 0 {
			p.sendChanges()
		}
		p.compare()
		direct += p.direct
	}
}

func ids(p *Partition) map[ID]bool {
	m := map[ID]bool{}
	for h := range p.generations {
		for i := range h.size() {
			if l := h.at(i); !l.IsEmpty() {
				m[l.ID] = true
			}
		}
	}
	return m
}

func dump(p *Partition) string {
	s := ""
	for h := range p.generations {
		s += fmt.Sprint(h.name, h.seq)
		for i := range h.size() {
			if l := *h.at(i); !l.IsEmpty() {
				l.ClearChanged()
				s += fmt.Sprintf("\n%x", l)
			}
		}
	}
	return s
}

// Applying changes twice changes nothing, also some time later, and neither do changes that come
// after newer ones.
func TestLateAndRepeatedChanges(t *testing.T) {
	for seed := range uint64(randomRuns(300)) {
		p := newPair(t, seed)
		p.sendAll()
		for range 8 {
			for range p.r.IntN(6) {
				p.step()
			}
			p.sendChanges()
		}
		for len(p.lost) > 0 {
			p.sendChanges()
		}
		before := dump(p.replica)
		p.now += bucket.Instant(p.r.IntN(2000))
		for range 10 {
			p.deliver(p.sent[p.r.IntN(len(p.sent))])
			if after := dump(p.replica); after != before {
				p.fail("changes that came late or twice changed\n%s\nto\n%s", before, after)
			}
		}
	}
}
