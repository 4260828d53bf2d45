package table

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

func TestACorrectionChangesTheSumOfRefundsAndNoHits(t *testing.T) {
	for _, text := range []string{"100/1h", "100/1h fixed_window", "100/1h token_bucket burst=200"} {
		p, req := openPartition(100), scoped(mustParse(t, text), "k")
		p.table.SetRegions(Regions{Count: 2})
		allowed(t, p, noon, 7, req)
		for i, c := range []struct {
			change int64
			want   uint64
		}{{40, 40}, {5, 45}, {-15, 30}, {-50, 0}} {
			job, correction := Job{ID: JobInSeries(1, uint16(i))}, req
			job.Op, correction.Limit = RefundCorrection(req.Limit, c.change)
			if got, want := Lifetime(&correction.Limit), Lifetime(&req.Limit); got != want {
				t.Errorf("%s: the limit of a correction has the Lifetime %d, want %d", text, got, want)
			}
			out := do(t, p, noon, job, 0, correction)
			if got := p.endsOf(noon, req.ID).Refunded; got != c.want || !out.Allowed || take(t, p, noon, 0, req).Current != 7 {
				t.Errorf("%s: a correction by %d got %+v and left the sum %d, want it allowed, the sum %d and 7 hits", text, c.change, out, got, c.want)
			}
		}
	}
}

func TestALateResetIsDatedBack(t *testing.T) {
	for _, c := range []struct{ age, least, most time.Duration }{
		{2 * time.Second, 0, time.Millisecond}, // it is within the tolerance
		{100 * time.Second, 100 * time.Second, 115 * time.Second},
	} {
		p, req := openPartition(100), scoped(sliding(100, time.Hour), "k")
		p.table.SetRegions(Regions{Count: 2})
		allowed(t, p, noon, 7, req)
		do(t, p, noon, Job{LateReset(c.age), JobInSeries(1, 1)}, -bucket.MaxHits, req)
		if got := p.endsOf(noon, req.ID).ResetAgo; got < c.least || got > c.most || take(t, p, noon, 0, req).Current != 0 {
			t.Errorf("a reset from %v ago is dated back by %v, want %v to %v and no hits", c.age, got, c.least, c.most)
		}
	}
}

func TestTotalsNeedAnOpenPartition(t *testing.T) {
	p, req := openPartition(100), scoped(sliding(100, time.Hour), "k")
	p.table.SetRegions(Regions{Count: 2})
	allowed(t, p, noon, 7, req)
	total := Total{ID: req.ID, Count: 100, Hits: 7}
	p.SetState(Frozen, 1)
	if _, ok := p.table.AppendTotals(nil, noon, 0); ok {
		t.Error("AppendTotals() of a frozen partition = true")
	}
	if got := p.table.CompareTotal(noon, &total, true).Comparison; got != Unsettled {
		t.Errorf("CompareTotal() in a frozen partition = %v, want Unsettled", got)
	}
	if p.table.TakeBack(noon, &total, Ends{Refunded: 3}) {
		t.Error("TakeBack() in a frozen partition = true")
	}
}
