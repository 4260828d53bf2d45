package table

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Random histories run on several holders of one partition. The holders fail over, hand off, restart
// and merge in any order. In the end every order of merges must give what one counter would have that
// saw each operation once.

// Nothing expires or refills during a history, so that one counter is a number.
var historyLimits = []bucket.Limit{
	sliding(10, 24*time.Hour),
	sliding(900, 24*time.Hour),
	withAlgorithm(sliding(900, 24*time.Hour), bucket.FixedWindow, 0),
	withAlgorithm(sliding(900, 24*time.Hour), bucket.FirstHitWindow, 0),
	withAlgorithm(sliding(1, 300*24*time.Hour), bucket.TokenBucket, 900),
}

// A holder is one side of a history.
type holder struct {
	p *Partition
	// resets is how many resets it knows of. One that has missed a reset only spends, because its
	// refunds would take hits that the one counter no longer has.
	resets int
}

// A spend is a check that may still be refunded, or a reservation that may still be settled.
type spend struct {
	hits    uint32
	receipt bucket.Receipt
	job     bucket.JobID
	isReset bool
}

type history struct {
	t          *testing.T
	r          *rand.Rand
	now        bucket.Instant
	hits, slot LimitRequest
	holders    []*holder
	late       []*Partition // copies that return at any time, like the snapshot of a node that has left
	epoch      uint64
	jobs       int
	log        lazyLog

	// claimsApart counts the generations begun while there were several holders. A partition has room
	// for only so many whose writer may still return.
	claimsApart   int
	staysTwoSides bool // until they have merged

	// The one counter.
	used, resets         int
	spends, reservations []spend
}

func (h *history) logf(format string, args ...any) {
	h.log.addf("%5ds "+format, append([]any{(h.now - noon) / second}, args...)...)
}

func (h *history) newJob() bucket.JobID { h.jobs++; return jobNumber(h.jobs) }

// decider picks a holder that knows all resets.
func (h *history) decider() (int, *Partition) {
	for {
		if i := h.r.IntN(len(h.holders)); h.holders[i].resets == h.resets {
			return i, h.holders[i].p
		}
	}
}

// copyOf moves a partition through its encoding, as a handoff, a replica and a snapshot do.
func (h *history) copyOf(p *Partition) *Partition {
	export, _, err := ReadExport(AppendExport(nil, returnOf(p, h.now)))
	if err != nil {
		h.t.Fatal(err)
	}
	q := openPartition(10000)
	q.Replace(prepare(h.t, q, h.now, export))
	h.epoch += 2
	q.SetState(Open, h.epoch)
	q.table.ExpectMerges(len(h.holders) > 1)
	return q
}

// returnOf exports a partition as a holder does that steps down. The partition then goes on.
func returnOf(p *Partition, now bucket.Instant) *Export {
	epoch, access := p.State()
	p.SetState(Closed, epoch)
	defer p.SetState(access, epoch)
	return p.Snapshot(now, true)
}

func (h *history) claim(p *Partition) *Partition {
	q := h.copyOf(p)
	q.SetGeneration(GenerationName{h.epoch, h.epoch})
	return q
}

func (h *history) merge(into, from *Partition) {
	into.Merge(prepare(h.t, into, h.now, returnOf(from, h.now)))
}

func pick[T any](r *rand.Rand, list *[]T) T {
	i := r.IntN(len(*list))
	x := (*list)[i]
	*list = slices.Delete(*list, i, i+1)
	return x
}

// end decides an end that is safe to retry. Its response may be lost, and the retry may reach any
// holder, or one that takes over from a replica that has missed the end.
func (h *history) end(job Job, hits int64, reqs ...LimitRequest) {
	i, p := h.decider()
	h.endAt(i, p, job, hits, reqs...)
}

func (h *history) endAt(i int, p *Partition, job Job, hits int64, reqs ...LimitRequest) {
	var claimer *Partition
	if h.maySplit() && h.r.IntN(3) == 0 {
		claimer = h.claim(p)
	}
	h.logf("%d: %v %d of %x", i, job.Op, hits, job.ID)
	do(h.t, p, h.now, job, hits, reqs...)
	h.now += second / 4
	switch {
	case claimer != nil:
		h.addHolder(i, claimer)
		i, p = len(h.holders)-1, claimer
	case h.r.IntN(3) == 0:
		i, p = h.decider()
	default:
		return
	}
	h.logf("%d: retry", i)
	do(h.t, p, h.now, job, hits, reqs...)
}

func (h *history) maySplit() bool {
	return h.claimsApart == 0 || (h.claimsApart < maxGenerations-2 && !h.staysTwoSides)
}

func (h *history) addHolder(from int, p *Partition) {
	h.logf("%d claims from %d", len(h.holders), from)
	h.holders = append(h.holders, &holder{p, h.holders[from].resets})
	h.claimsApart++
	for _, x := range h.holders {
		x.p.table.ExpectMerges(true)
	}
}

func (h *history) operate() {
	n := 1 + h.r.Uint32N(4)
	fits := h.used+int(n) <= 200
	switch op := h.r.IntN(22); {
	case op == 0 && fits && h.claimsApart == 1 && len(h.late) == 0:
		// If a third side is merged first, a refund whose own hits are missing may take these.
		h.staysTwoSides = true
		i := h.r.IntN(len(h.holders))
		h.logf("%d: spend %d for good", i, n)
		do(h.t, h.holders[i].p, h.now, Job{Op: bucket.Charge}, int64(n), h.hits)
		h.used += int(n)
	case op < 5 && fits:
		i, p := h.decider()
		h.logf("%d: spend %d", i, n)
		s := spend{hits: n, receipt: do(h.t, p, h.now, Job{Op: bucket.Charge}, int64(n), h.hits).Receipt}
		h.used, h.spends = h.used+int(n), append(h.spends, s)
	case op < 9 && fits:
		h.reserve(n)
	case op < 13 && len(h.reservations) > 0:
		s, cost := pick(h.r, &h.reservations), h.r.Int64N(7)-1
		h.end(Job{bucket.Settle, s.job}, cost, h.hits, h.slot)
		if more := int(cost) - int(s.hits); cost != bucket.AsReserved && (more > 0 || !s.isReset) {
			h.used += more
		}
	case op < 19 && len(h.spends) > 0:
		h.refund(pick(h.r, &h.spends))
	case op == 19 && fits:
		h.reserveTwice(n)
	case op == 20 && fits:
		h.rollBack(n)
	case op == 21:
		i, p := h.decider()
		h.logf("%d: reset", i)
		refund(h.t, p, h.now, bucket.MaxHits, 0, h.hits)
		h.resets++
		h.holders[i].resets = h.resets
		for k := range h.spends {
			h.spends[k].isReset = true
		}
		h.now += 2 * second
		h.begin(p)
		for k := range h.reservations {
			h.reservations[k].isReset = true
		}
	}
}

// begin spends hits that are never refunded, if the counter begins with its first hit. A holder that has
// emptied it would otherwise begin it again, and take older receipts for those of an earlier window.
func (h *history) begin(p *Partition) {
	h.used = 0
	if a := h.hits.Limit.Algorithm; a == bucket.FirstHitWindow || a == bucket.TokenBucket {
		h.used = 20
		allowed(h.t, p, h.now, 20, h.hits)
	}
}

func (h *history) reserve(n uint32) {
	s := spend{hits: n, job: h.newJob()}
	i, p := h.decider()
	h.logf("%d: reserve %d of %x", i, n, s.job)
	if do(h.t, p, h.now, Job{bucket.Reserve, s.job}, int64(n), h.hits, h.slot).Allowed {
		h.used, h.reservations = h.used+int(n), append(h.reservations, s)
	}
}

// reserveTwice runs a job whose reservation is retried at another holder.
func (h *history) reserveTwice(n uint32) {
	job, isAllowed := h.newJob(), false
	for range 2 {
		i, p := h.decider()
		h.logf("%d: reserve %d of %x", i, n, job)
		isAllowed = do(h.t, p, h.now, Job{bucket.Reserve, job}, int64(n), h.hits, h.slot).Allowed || isAllowed
	}
	if cost := h.r.IntN(7); isAllowed {
		h.end(Job{bucket.Settle, job}, int64(cost), h.hits, h.slot)
		h.used += cost
	}
}

// rollBack undoes a check that was just made.
func (h *history) rollBack(n uint32) {
	job := Job{[]bucket.Op{bucket.Once, bucket.Reserve}[h.r.IntN(2)], h.newJob()}
	i, p := h.decider()
	h.logf("%d: %v %d of %x", i, job.Op, n, job.ID)
	if do(h.t, p, h.now, job, int64(n), h.hits).Allowed {
		h.endAt(i, p, Job{bucket.Undo, job.ID}, int64(n), h.hits)
	}
}

func (h *history) refund(s spend) {
	i, p := h.decider()
	if s.isReset {
		h.logf("%d: refund %d with receipt %x from before a reset", i, s.hits, s.receipt)
		refund(h.t, p, h.now, s.hits, s.receipt, h.hits)
		return
	}
	h.used -= int(s.hits)
	// Nothing shows when the hits of a refund without a receipt were spent, so it needs a holder that has
	// enough. TestRefundSurvivesMergesOnce has the other case.
	hasEnough := func(x *holder) bool { return take(h.t, x.p, h.now, 0, h.hits).Current > uint64(s.hits) }
	switch how := h.r.IntN(3); {
	case how == 0 && !slices.ContainsFunc(h.holders, func(x *holder) bool { return x.resets == h.resets && !hasEnough(x) }):
		h.end(Job{bucket.Once, h.newJob()}, -int64(s.hits), h.hits)
		return
	case how == 1 && hasEnough(h.holders[i]):
		s.receipt = 0
	}
	h.logf("%d: refund %d with receipt %x", i, s.hits, s.receipt)
	refund(h.t, p, h.now, s.hits, s.receipt, h.hits)
}

func (h *history) move() {
	i, k := h.r.IntN(len(h.holders)), h.r.IntN(len(h.holders))
	x, isAlone := h.holders[i], len(h.holders) == 1
	switch op := h.r.IntN(8); {
	case op == 0:
		h.logf("%d: hand off", i)
		x.p = h.copyOf(x.p)
	case op == 1 && isAlone:
		h.late = append(h.late, h.copyOf(x.p))
		restarts := 1 + h.r.IntN(2)*h.r.IntN(12)
		h.logf("leave a copy, and restart %d times", restarts)
		for range restarts {
			x.p = h.claim(x.p)
		}
	case op == 2 && h.maySplit():
		if isAlone && h.r.IntN(2) == 0 {
			h.late = append(h.late, h.copyOf(x.p))
		}
		h.addHolder(i, h.claim(x.p))
	case op == 3 && len(h.late) > 0:
		k = h.r.IntN(len(h.late))
		h.logf("%d: merge late copy %d", i, k)
		h.merge(x.p, h.late[k])
	case op == 4:
		x.p.table.Expire(h.now, 1)
	case op >= 5 && i != k:
		h.logf("%d: merge %d", i, k)
		h.merge(x.p, h.holders[k].p)
		x.resets = max(x.resets, h.holders[k].resets)
		if op == 5 {
			return // the other holder goes on, and returns again
		}
		h.logf("%d steps down", k)
		if h.holders = slices.Delete(h.holders, k, k+1); len(h.holders) == 1 {
			// Compaction spares the generations with the highest names. In a cluster, the holder with the
			// higher epoch is the one that stays.
			if slices.ContainsFunc(x.p.others, func(gen *generation) bool { return gen.name.compare(x.p.own.name) > 0 }) {
				x.p = h.claim(x.p)
			}
			h.claimsApart, h.staysTwoSides = 0, false
			x.p.table.ExpectMerges(false)
		}
	}
}

// verify merges everything in a random order, some parts twice, and compares the result.
func (h *history) verify() {
	order := h.r.Perm(len(h.holders))
	p, parts := h.copyOf(h.holders[order[0]].p), slices.Clone(h.late)
	for _, i := range order[1:] {
		parts = append(parts, h.holders[i].p, h.holders[order[h.r.IntN(len(order))]].p)
	}
	h.r.Shuffle(len(parts), func(i, k int) { parts[i], parts[k] = parts[k], parts[i] })
	for _, part := range parts {
		h.merge(p, part)
		if h.r.IntN(3) == 0 {
			p = h.copyOf(p)
		}
	}
	used, slots := take(h.t, p, h.now, 0, h.hits).Current, take(h.t, p, h.now, 0, h.slot).Current
	if !countsAbout(h.hits, used, uint64(h.used)) || slots != uint64(len(h.reservations)) {
		h.t.Fatalf("%s\nmerged into %d: %d hits and %d slots count, want %d and %d",
			h.log.tail(len(h.log)), order[0], used, slots, h.used, len(h.reservations))
	}
	if n := p.table.Stats().Entries; n != int64(p.Len()) {
		h.t.Fatalf("%d entries are counted, %d exist", n, p.Len())
	}
}

func TestMergesEqualOneCounter(t *testing.T) {
	for _, l := range historyLimits {
		t.Run(l.String(), func(t *testing.T) {
			for seed := range seeds(2000, 3334, 4417) {
				h := &history{t: t, r: rand.New(rand.NewPCG(uint64(seed), 7)), now: noon, epoch: 3}
				h.hits, h.slot = scoped(l, "k"), scoped(concurrencyLimit(100, 2*time.Hour), "k")
				h.holders = []*holder{{p: h.claim(openPartition(1))}}
				h.begin(h.holders[0].p)
				h.logf("seed %d", seed)
				for range 5 + h.r.IntN(45) {
					h.now += []bucket.Instant{2 * second, 3 * second, 70 * second}[h.r.IntN(3)]
					if h.r.IntN(5) < 3 {
						h.operate()
					} else {
						h.move()
					}
				}
				for range 3 {
					h.verify()
				}
			}
		})
	}
}
