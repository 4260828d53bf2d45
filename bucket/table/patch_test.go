package table

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A disk has what a node has saved of a partition.
type disk struct {
	Stored
	patcher Patcher
}

func (d *disk) saveAll(p *Partition, now bucket.Instant) {
	p.MarkSaved()
	d.Stored = Stored{Full: AppendExport(nil, p.Snapshot(now, false)), FullAt: now}
}

func (d *disk) saveChanges(p *Partition, now bucket.Instant) {
	patch, _ := d.patcher.Take(p, now)
	d.Patches = append(d.Patches, Patch{bytes.Clone(patch.Generations), bytes.Clone(patch.Sections), patch.At})
}

func (d *disk) restore(t *testing.T, now bucket.Instant) *Partition {
	t.Helper()
	q := openPartition(10000)
	var pr Prepared
	if err := q.PrepareStored(&pr, now, d.Stored); err != nil {
		t.Fatal(err)
	}
	q.Replace(&pr)
	return q
}

type savedEntry struct {
	generation GenerationName
	id         ID
}

// liveEntries says of each entry that counts whether it is denying.
func liveEntries(p *Partition, now bucket.Instant) map[savedEntry]bool {
	live := map[savedEntry]bool{}
	for _, c := range p.ExportAll(now, false).Generations {
		for _, r := range c.Records {
			live[savedEntry{c.Name, r.ID}] = r.IsDenying()
		}
	}
	return live
}

// Checks of all kinds, evictions, claims and merges happen on a holder, which also has a replica. For both, a
// snapshot with its patches must restore what a new snapshot does.
func TestPatchesRestoreWhatASnapshotDoes(t *testing.T) {
	for seed := range seeds(400) {
		r := rand.New(rand.NewPCG(uint64(seed), 11))
		holder, replica, now := openPartition(10+r.IntN(60)), openPartition(10000), noon
		holder.SetGeneration(GenerationName{1, 1})
		replica.SetState(Closed, 0)
		some, hasReplica := twoLimits(t, r), r.IntN(2) == 0
		if scoped(some[0], "k").ID == scoped(some[1], "k").ID {
			some = some[:1]
		}
		quota := func(i int) LimitRequest { return scoped(sliding(50, time.Hour), fmt.Sprint("quota", i)) }
		disks := map[*Partition]*disk{holder: {}, replica: {}}
		disks[holder].saveAll(holder, now)
		disks[replica].saveAll(replica, now)
		if hasReplica {
			replica.Replace(prepare(t, replica, now, holder.ExportAll(now, false)))
		}
		for step := range uint64(80) {
			now += bucket.Instant(r.Int64N(int64(second)))
			switch r.IntN(20) {
			case 0:
				holder.SetGeneration(GenerationName{step + 2, 1})
			case 1:
				other := openPartition(10)
				other.SetGeneration(GenerationName{step + 2, 2})
				take(t, other, now, 1, quota(r.IntN(40)))
				if pr, err := holder.Prepare(now, other.ExportAll(now, false)); err == nil {
					holder.Merge(pr)
				}
			case 2, 3:
				holder.table.Expire(now, 1)
			case 4, 5:
				refund(t, holder, now, bucket.MaxHits, 0, quota(r.IntN(40)))
			case 6:
				expendable := quota(r.IntN(40))
				expendable.Refundable = ExpendableRecord
				do(t, holder, now, Job{bucket.Once, jobNumber(100 + int(step))}, 1, expendable)
			case 7, 8, 9, 10, 11:
				take(t, holder, now, 1, quota(r.IntN(40)))
			default:
				mixedCheck(t, r, holder, now, some)
			}
			if hasReplica {
				replica.Apply(prepare(t, replica, now, holder.ExportChanges(now, false)))
			}
			if r.IntN(3) > 0 {
				continue
			}
			for p, d := range disks {
				d.saveChanges(p, now)
				whole := disk{Stored: Stored{Full: AppendExport(nil, p.Snapshot(now, false)), FullAt: now}}
				got, want := d.restore(t, now), whole.restore(t, now)
				if problem := compareRestored(t, got, want, now, append(requestsOf(some, now), quota(r.IntN(40)))); problem != "" {
					t.Fatalf("seed %d, %v, step %d, holder %v: %s\nfrom patches:\n%s\nfrom a snapshot:\n%s",
						seed, some, step, p == holder, problem, dump(got), dump(want))
				}
			}
		}
	}
}

func requestsOf(limits []bucket.Limit, now bucket.Instant) (reqs []LimitRequest) {
	for _, l := range limits {
		req := scoped(l, "k")
		req.Calendar = l.CalendarAt(now)
		reqs = append(reqs, req)
	}
	return reqs
}

func compareRestored(t *testing.T, got, want *Partition, now bucket.Instant, reqs []LimitRequest) (problem string) {
	if got.Seq() != want.Seq() || got.own.name != want.own.name {
		return fmt.Sprintf("generation %v with Seq %d, want %v with %d", got.own.name, got.Seq(), want.own.name, want.Seq())
	}
	if !maps.Equal(liveEntries(got, now), liveEntries(want, now)) {
		return "the entries differ"
	}
	for _, req := range reqs {
		a, b := take(t, got, now, 0, req), take(t, want, now, 0, req)
		rounding := uint64(0)
		if req.Limit.Algorithm == bucket.TokenBucket {
			rounding = 1
		}
		if max(a.Current, b.Current)-min(a.Current, b.Current) > rounding || a.LockedOut != b.LockedOut {
			return fmt.Sprintf("%v has %+v, want %+v", req.Limit, a, b)
		}
	}
	return ""
}

// The layers of a history have other keys than their bucket.
func TestAHistoryIsRestoredOnlyWithItsBucket(t *testing.T) {
	p, d := openPartition(100), new(disk)
	kept, ended := scoped(mustParse(t, "1000/100s token_bucket"), "kept"), scoped(mustParse(t, "1000/100s token_bucket"), "ended")
	do(t, p, noon, Job{bucket.Reserve, 1}, 500, kept)
	do(t, p, noon, Job{bucket.Reserve, 2}, 500, ended)
	d.saveAll(p, noon)
	do(t, p, noon+second, Job{bucket.Settle, 2}, 100, ended)
	d.saveChanges(p, noon+second)
	if q := d.restore(t, noon+second); q.historyOf(&kept) == nil || q.historyOf(&ended) != nil {
		t.Errorf("the histories are %v and %v; want only that of the open reservation", q.historyOf(&kept), q.historyOf(&ended))
	}
}

func TestPatchesNeedASnapshotUnlessTheyAreComplete(t *testing.T) {
	p, d, req := openPartition(100), new(disk), scoped(sliding(5, time.Hour), "k")
	allowed(t, p, noon, 2, req)
	d.saveChanges(p, noon)
	if err := openPartition(100).PrepareStored(new(Prepared), noon, d.Stored); !errors.Is(err, ErrIncomplete) {
		t.Errorf("PrepareStored() = %v, want ErrIncomplete", err)
	}
	p.MarkUnsaved()
	d.saveChanges(p, noon)
	if got := take(t, d.restore(t, noon), noon, 0, req).Current; got != 2 {
		t.Errorf("%d hits count, want 2", got)
	}
}

func FuzzPatch(f *testing.F) {
	p, d := openPartition(100), new(disk)
	d.saveAll(p, noon)
	var out bucket.Outcome
	if err := p.Take(noon, []LimitRequest{scoped(sliding(50, time.Hour), "k")}, 1, &out); err != nil {
		f.Fatal(err)
	}
	d.saveChanges(p, noon)
	good := d.Patches[0]
	for n := range len(good.Sections) + 1 {
		f.Add(good.Generations, good.Sections[:n])
	}
	f.Fuzz(func(t *testing.T, generations, sections []byte) {
		q := openPartition(100)
		var pr Prepared
		if q.PrepareStored(&pr, noon, Stored{d.Full, noon, []Patch{{generations, sections, noon}}}) == nil {
			q.Replace(&pr)
		}
		if n := q.table.Stats().Entries; n != int64(q.Len()) {
			t.Errorf("%d entries are counted, %d exist", n, q.Len())
		}
	})
}
