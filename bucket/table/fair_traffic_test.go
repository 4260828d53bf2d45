package table

import (
	"container/heap"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// This file simulates the tenants of one fair limit, and works out what ideal weighted max-min fairness
// would give them. It knows nothing of how the table decides. Times are in windows, and amounts are
// fractions of COUNT.

// A sender is the traffic of one tenant.
type sender struct {
	// rate is what it sends per window while nothing holds it back, as a Poisson process.
	rate   float64
	weight uint16
	// It sends from `from`, and until `until` unless that is 0.
	from, until float64
	// With requests, it leaves after that many.
	requests int
	// obeys means that it sends nothing after a denial until the retry time. wholeSeconds rounds that up,
	// as Retry-After does.
	obeys, wholeSeconds bool
	// With burstEvery, it sends `rate` at that interval, each time within a twentieth of a window.
	burstEvery float64
	// cost is that of a request, in hits; 0 means 1. With reserves, it reserves that many hits for a
	// sixtieth of a window, and then settles at cost.
	cost, reserves uint32

	sent, allowed [simulatedWindows]float64
}

// warmUpWindows are the first of the simulatedWindows, which do not count.
const warmUpWindows = 3

func (s *sender) got(from, to int) float64 { return sum(s.allowed[from:to]) / float64(to-from) }

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

func repeatSender(n int, like sender) (senders []*sender) {
	for range n {
		senders = append(senders, new(like))
	}
	return senders
}

// passed returns the fraction of the senders' hits that were allowed after the warm-up.
func passed(senders ...*sender) float64 {
	var sent, allowed float64
	for _, s := range senders {
		sent, allowed = sent+sum(s.sent[warmUpWindows:]), allowed+sum(s.allowed[warmUpWindows:])
	}
	return allowed / sent
}

// used returns the fraction of the limit that the senders got after the warm-up.
func used(senders ...*sender) (total float64) {
	for _, s := range senders {
		total += s.got(warmUpWindows, simulatedWindows)
	}
	return total
}

// idealShares divides a capacity among those that send in a window. It pours the capacity in small steps,
// in proportion to the weights, into every sender that wants more.
func idealShares(senders []*sender, window int, capacity float64) []float64 {
	shares := make([]float64, len(senders))
	for isWanted := true; isWanted && sum(shares) < capacity; {
		isWanted = false
		for i, s := range senders {
			isActive := s.from <= float64(window) && (s.until == 0 || float64(window) < s.until)
			if isActive && shares[i] < s.rate {
				shares[i], isWanted = shares[i]+1e-4*float64(max(s.weight, 1)), true
			}
		}
	}
	return shares
}

type event struct {
	at     float64
	sender int
	settle bucket.JobID // 0 for a request
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() (last any) {
	last, *e = (*e)[len(*e)-1], (*e)[:len(*e)-1]
	return last
}

// simulate runs the senders against one fair limit. It fails the test if a plain limit would not have
// allowed the same requests, or if Remaining has promised a request that is then denied.
func simulate(t *testing.T, text, headroomText string, senders ...*sender) {
	t.Helper()
	limit := mustParse(t, text)
	var headroom bucket.Headroom
	if headroomText != "" {
		headroom, _ = bucket.ParseHeadroom(headroomText)
	}
	random, window := rand.New(rand.NewPCG(1, 2)), limit.Window.Longest()
	p, plain := openPartition(1<<20), openPartition(1<<20)
	shared, plainReq := tenantRequest(limit, 1, 1), request(limit, "shared")
	var due events
	for i, s := range senders {
		s.cost = max(s.cost, 1)
		heap.Push(&due, event{at: s.from + random.Float64()/100, sender: i})
	}
	counts := make([]int, len(senders))
	for jobs := 1; len(due) > 0 && due[0].at < simulatedWindows; jobs++ {
		e := heap.Pop(&due).(event)
		s, now := senders[e.sender], noon.Add(time.Duration(e.at*float64(window)))
		req := shared
		req.Tenant.ID, req.Tenant.Weight, req.Tenant.Headroom = uint32(e.sender+1), max(s.weight, 1), headroom
		if e.settle != 0 {
			do(t, p, now, Job{bucket.Settle, e.settle}, int64(s.cost), req)
			do(t, plain, now, Job{bucket.Settle, e.settle}, int64(s.cost), plainReq)
			continue
		}
		job, hits := Job{}, int64(s.cost)
		if s.reserves > 0 {
			job, hits = Job{bucket.Reserve, jobNumber(jobs)}, int64(s.reserves)
		}
		promised := int64(-1)
		if jobs%16 == 0 {
			promised = int64(take(t, p, now, 0, req).Remaining)
		}
		out := do(t, p, now, job, hits, req)
		if (promised >= hits && !out.Allowed) || (promised == 0 && out.Allowed) {
			t.Fatalf("at %.3f, tenant %d had %d remaining, and %d hits got %+v", e.at, e.sender, promised, hits, out)
		}
		amount := float64(s.cost) / float64(limit.Count)
		s.sent[int(e.at)] += amount
		if out.Allowed {
			s.allowed[int(e.at)] += amount
			if !do(t, plain, now, job, hits, plainReq).Allowed {
				t.Fatalf("at %.3f, tenant %d was allowed beyond the limit", e.at, e.sender)
			}
			if job.ID != 0 {
				heap.Push(&due, event{e.at + 1.0/60, e.sender, job.ID})
			}
		}

		counts[e.sender]++
		next := e.at + random.ExpFloat64()*amount/s.rate
		switch perBurst := int(math.Round(s.rate / amount)); {
		case s.burstEvery > 0:
			next = s.from + s.burstEvery*float64(counts[e.sender]/perBurst) + float64(counts[e.sender]%perBurst)/float64(20*perBurst)
			next = max(next, e.at)
		case s.obeys && !out.Allowed && s.wholeSeconds:
			next = e.at + float64((out.Retry+time.Second-1).Truncate(time.Second)+time.Millisecond)/float64(window)
		case s.obeys && !out.Allowed:
			next = e.at + float64(out.Retry+time.Millisecond)/float64(window)
		}
		if (s.until == 0 || next < s.until) && counts[e.sender] != s.requests {
			heap.Push(&due, event{at: next, sender: e.sender})
		}
	}
}

func join(groups ...[]*sender) []*sender { return slices.Concat(groups...) }

func tenantRequest(limit bucket.Limit, id uint32, weight uint16) LimitRequest {
	reqs := []LimitRequest{request(limit, "shared")}
	SetTenant(reqs, Tenant{ID: id, Weight: weight})
	return reqs[0]
}
