package transport

import (
	"reflect"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/private/testing/bubble"
)

// A script is a Checker that returns prepared decisions, and records its requests.
type script struct {
	responses [][]Decision
	requests  []Request
}

func (s *script) Check(r *Request) {
	s.requests = append(s.requests, Request{Checks: append([]Check(nil), r.Checks...), Deadline: r.Deadline})
	r.Decisions = make([]Decision, len(r.Checks))
	if len(s.responses) > 0 {
		copy(r.Decisions, s.responses[0])
		s.responses = s.responses[1:]
	}
}

func decided(allowed bool, via Via, receipt bucket.Receipt) Decision {
	return Decision{Outcome: bucket.Outcome{Allowed: allowed, Receipt: receipt}, Via: via}
}

func TestTogether(t *testing.T) {
	yes, no := decided(true, ViaHolder, 7), decided(false, ViaHolder, 0)
	for _, c := range []struct {
		name      string
		hits      int64
		responses []Decision
		allowed   bool
		back      map[string]bucket.Receipt // keys given back, with their receipts
	}{
		{"all allowed", 1, []Decision{yes, yes, yes}, true, nil},
		{"all denied", 1, []Decision{no, no, no}, false, nil},
		{"one denied", 2, []Decision{yes, no, yes}, false, map[string]bucket.Receipt{"a": 7, "c": 7}},
		{"what was never taken stays", 1, []Decision{no, decided(true, ViaUnavailable, 0), decided(true, ViaFull, 0)}, false, nil},
		{"a lease's hit goes back too", 1, []Decision{no, decided(true, ViaLease, 3), no}, false, map[string]bucket.Receipt{"b": 3}},
		{"a peek takes nothing", 0, []Decision{yes, no, yes}, false, nil},
		{"giving back is not undone", -1, []Decision{yes, no, yes}, false, nil},
	} {
		s := &script{responses: [][]Decision{c.responses}}
		r := &Request{Deadline: time.Now().Add(time.Hour)}
		for _, k := range []string{"a", "b", "c"} {
			r.Checks = append(r.Checks, Check{Key: []byte(k), Hits: c.hits, Limits: []Limit{limit(t, "10/1m")}})
		}
		if got := Together(s, r); got != c.allowed {
			t.Errorf("%s: Together() = %v, want the opposite", c.name, got)
		}
		var back map[string]bucket.Receipt
		for _, a := range s.requests[1:] {
			for _, k := range a.Checks {
				if back == nil {
					back = map[string]bucket.Receipt{}
				}
				back[string(k.Key)] = k.Receipt
				if k.Hits != -c.hits || len(k.Limits) != 1 || !a.Deadline.Equal(r.Deadline) {
					t.Errorf("%s: refunded %+v with deadline %v; want the hits of the check and the request's deadline", c.name, k, a.Deadline)
				}
			}
		}
		if len(s.requests) > 2 || !reflect.DeepEqual(back, c.back) {
			t.Errorf("%s: refunded %v in %d requests, want %v", c.name, back, len(s.requests)-1, c.back)
		}
	}
}

// A holder that responds at the deadline, or never, leaves no time. The other checks are refunded
// anyway.
func TestRefundAfterTheDeadline(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &script{responses: [][]Decision{{decided(true, ViaHolder, 7), decided(false, ViaUnavailable, 0)}}}
		r := &Request{Deadline: time.Now()}
		for _, k := range []string{"a", "b"} {
			r.Checks = append(r.Checks, Check{Key: []byte(k), Hits: 1, Limits: []Limit{limit(t, "10/1m")}})
		}
		if Together(s, r) || len(s.requests) != 2 {
			t.Fatalf("got %d requests, want a denial and 2", len(s.requests))
		}
		if back := s.requests[1]; len(back.Checks) != 1 || back.Checks[0].Hits != -1 || time.Until(back.Deadline) <= 0 {
			t.Errorf("refunded %+v with deadline %v; want one hit and a deadline in the future", back.Checks, back.Deadline)
		}
	})
}

// A group of jobs is undone by their operation, so that a later check of the same job counts. What
// was counted before this request stays.
func TestTogetherUndoesJobs(t *testing.T) {
	repeated := decided(true, ViaHolder, 0)
	repeated.Repeat = true
	s := &script{responses: [][]Decision{{decided(true, ViaHolder, 7), repeated, decided(false, ViaHolder, 0), decided(true, ViaHolder, 7)}}}
	r := &Request{Deadline: time.Now().Add(time.Hour)}
	for i, op := range []bucket.Op{bucket.Reserve, bucket.Once, bucket.Reserve, bucket.Settle} {
		r.Checks = append(r.Checks, Check{Key: []byte{'a' + byte(i)}, Hits: 3, Op: op, Job: 5, Limits: []Limit{limit(t, "10/1m")}})
	}
	if Together(s, r) || len(s.requests) != 2 {
		t.Fatalf("got %d requests, want a denial and 2", len(s.requests))
	}
	if back := s.requests[1].Checks; len(back) != 1 || string(back[0].Key) != "a" || back[0].Op != bucket.Undo || back[0].Hits != 3 || back[0].Job != 5 || back[0].Valid() != nil {
		t.Errorf("refunds = %+v, want one Undo of 3 hits of job 5 on key a", back)
	}
}

// denier is a script that may know of a denial beforehand.
type denier struct {
	script
	knows bool
	calls int
}

func (d *denier) Denied(r *Request) bool {
	d.calls++
	if d.knows {
		r.Decisions = []Decision{{Outcome: bucket.Outcome{By: -1}}, decided(false, ViaDeniedCache, 0)}
	}
	return d.knows
}

// If a denial is known locally, nothing is spent, unless that would leave a state unreported or an
// attempt uncounted.
func TestTogetherIsDeniedFirst(t *testing.T) {
	group := func(change func(c *Check)) []Check {
		var checks []Check
		for _, k := range []string{"a", "b"} {
			checks = append(checks, Check{Key: []byte(k), Hits: 1, Limits: []Limit{limit(t, "10/1m")}})
		}
		change(&checks[0])
		return checks
	}
	for what, c := range map[string]struct {
		checks []Check
		calls  int
	}{
		"a group":               {group(func(*Check) {}), 1},
		"one check":             {group(func(*Check) {})[:1], 0},
		"all states are wanted": {group(func(c *Check) { c.Each = true }), 0},
		"a shadow":              {group(func(c *Check) { c.Limits[0].Shadow = true }), 0},
		"attempts are counted":  {group(func(c *Check) { c.Limits[0].CountDenied = true }), 0},
		"a peek":                {group(func(c *Check) { c.Hits = 0 }), 0},
		"a job":                 {group(func(c *Check) { c.Op, c.Job = bucket.Once, 5 }), 0},
	} {
		for _, knows := range []bool{false, true} {
			d := &denier{knows: knows}
			r := &Request{Checks: c.checks, Deadline: time.Now().Add(time.Hour)}
			if Together(d, r) {
				t.Errorf("%s: allowed, want a denial", what)
			}
			if d.calls != c.calls {
				t.Errorf("%s: asked %d times for a denial, want %d", what, d.calls, c.calls)
			}
			peeked := knows && len(d.script.requests) == 1 && len(d.script.requests[0].Checks) == 1 && d.script.requests[0].Checks[0].Hits == 0
			if taken := len(d.script.requests) > 0 && (!peeked || c.calls == 0); taken == (knows && c.calls > 0) {
				t.Errorf("%s, known %v: taken %v, want the opposite", what, knows, taken)
			}
		}
	}
}
