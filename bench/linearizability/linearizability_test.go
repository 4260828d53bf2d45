// Package linearizability checks the histories of a cluster against a single counter.
package linearizability

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
)

// Under a sliding window of an hour, a key must look like a counter to a short test: each check
// changes it at one moment between call and answer.
const counterLimit = 20

// denialLifetime is how long a node may repeat a cached denial.
const denialLifetime = time.Second

type counterIn struct {
	key  string
	hits int64 // 0: a peek; negative: a refund
}

type counterOut struct {
	allowed   bool
	remaining uint32
}

// counterStep returns the counter's answer to a check, and its new value.
func counterStep(spent int64, in counterIn) (counterOut, int64) {
	switch {
	case in.hits < 0:
		spent = max(spent+in.hits, 0)
		return counterOut{true, uint32(counterLimit - spent)}, spent
	case spent+max(in.hits, 1) > counterLimit:
		return counterOut{false, uint32(counterLimit - spent)}, spent
	}
	spent += in.hits
	return counterOut{true, uint32(counterLimit - spent)}, spent
}

var counterModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		by := map[string][]porcupine.Operation{}
		for _, o := range history {
			key := o.Input.(counterIn).key
			by[key] = append(by[key], o)
		}
		var parts [][]porcupine.Operation
		for _, p := range by {
			parts = append(parts, p)
		}
		return parts
	},
	Init: func() any { return int64(0) },
	Step: func(state, in, out any) (bool, any) {
		want, spent := counterStep(state.(int64), in.(counterIn))
		return want == out.(counterOut), spent
	},
	DescribeOperation: func(in, out any) string {
		return fmt.Sprintf("%+d → %+v", in.(counterIn).hits, out.(counterOut))
	},
}

// With stable members, a cluster behaves like one bucket on one machine. All answers, at all nodes,
// must have an order in which a single counter would give the same ones.
//
// Cached denials are not part of this order. Each must repeat a holder's answer to the same
// node, at most a second old. Limits from 1000 on are not tested here: holders lease their hits, and
// `remaining` has no such order.
func TestLinearizable(t *testing.T) {
	nodes := startThree(t)
	limits, err := transport.NewLimitCache().LimitsOf([]string{fmt.Sprint(counterLimit, "/1h")})
	if err != nil {
		t.Fatal(err)
	}
	const callers, each, keys = 5, 40, 6
	var mu sync.Mutex
	var history []porcupine.Operation
	var repeated []timedDenial
	heard := map[denied][]timedDenial{} // denials by holders
	begin := time.Now()
	var wg sync.WaitGroup
	for id := range callers * len(nodes) {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(1, uint64(id)))
			for range each {
				in := counterIn{fmt.Sprint("key", r.IntN(keys)), int64(1 + r.IntN(3))}
				switch r.IntN(10) {
				case 0, 1:
					in.hits = 0
				// refund about as much as is spent, so that callers reach the limit again and again
				case 2, 3, 4, 5:
					in.hits = -in.hits
				}
				call := time.Since(begin)
				d := decideOn(nodes[id%len(nodes)], in, limits)
				back := time.Since(begin)
				told := denied{id % len(nodes), in, d.Remaining}
				mu.Lock()
				switch {
				case d.Via == transport.ViaDeniedCache && !d.Allowed:
					repeated = append(repeated, timedDenial{told, call, back})
					mu.Unlock()
					continue
				case d.Via != transport.ViaHolder:
					t.Errorf("%v: via %v; want the holder or a cached denial", in, d.Via)
				case !d.Allowed:
					heard[told] = append(heard[told], timedDenial{told, call, back})
				}
				history = append(history, porcupine.Operation{ClientId: id, Input: in, Call: int64(call),
					Output: counterOut{d.Allowed, d.Remaining}, Return: int64(back)})
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	for _, x := range repeated {
		isSource := func(h timedDenial) bool { return h.call <= x.back && x.call <= h.back+denialLifetime }
		if !slices.ContainsFunc(heard[x.denied], isSource) {
			t.Errorf("%+v was told by no holder", x)
		}
	}
	t.Logf("%d checks, and %d answered from denials", len(history), len(repeated))
	linearizable(t, history)
}

// denied is a denied check as its caller sees it.
type denied struct {
	node      int
	in        counterIn
	remaining uint32
}

// timedDenial is a denied check, with the times of its call and its return.
type timedDenial struct {
	denied
	call, back time.Duration
}

func linearizable(t *testing.T, history []porcupine.Operation) {
	t.Helper()
	result, info := porcupine.CheckOperationsVerbose(counterModel, history, 0) // 0: no timeout
	if result == porcupine.Ok {
		return
	}
	for _, p := range info.PartialLinearizations() {
		longest := 0
		for _, l := range p {
			longest = max(longest, len(l))
		}
		t.Logf("a key: at most %d of its operations have an order", longest)
	}
	t.Errorf("%d checks: %s: no order of them fits one counter", len(history), result)
}

// The model must tell wrong histories from right ones.
func TestLinearizableJudge(t *testing.T) {
	op := func(client int, hits int64, from, to int64, allowed bool, remaining uint32) porcupine.Operation {
		return porcupine.Operation{ClientId: client, Input: counterIn{"k", hits}, Call: from, Return: to, Output: counterOut{allowed, remaining}}
	}
	for _, c := range []struct {
		name    string
		want    porcupine.CheckResult
		history []porcupine.Operation
	}{
		{"one after the other", porcupine.Ok, []porcupine.Operation{op(0, 3, 1, 2, true, 17), op(1, 2, 3, 4, true, 15)}},
		{"at the same time, in either order", porcupine.Ok, []porcupine.Operation{op(0, 3, 1, 5, true, 15), op(1, 2, 2, 4, true, 18)}},
		{"one forgotten", porcupine.Illegal, []porcupine.Operation{op(0, 3, 1, 2, true, 17), op(1, 2, 3, 4, true, 18)}},
		{"one counted twice", porcupine.Illegal, []porcupine.Operation{op(0, 3, 1, 2, true, 14)}},
		{"over", porcupine.Illegal, []porcupine.Operation{op(0, 20, 1, 2, true, 0), op(1, 1, 3, 4, true, 0)}},
		{"given back twice", porcupine.Illegal, []porcupine.Operation{op(0, 5, 1, 2, true, 15), op(0, -2, 3, 4, true, 19)}},
		{"a stale peek", porcupine.Illegal, []porcupine.Operation{op(0, 5, 1, 2, true, 15), op(1, 0, 3, 4, true, 20)}},
	} {
		if got := porcupine.CheckOperations(counterModel, c.history); got != (c.want == porcupine.Ok) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// startThree starts a cluster in this process, so that the race detector sees its nodes.
func startThree(t *testing.T) []*server.Server {
	t.Helper()
	ports, err := proc.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	var join []string
	for _, port := range ports {
		join = append(join, proc.Loopback(port+server.GossipOffset))
	}
	var nodes []*server.Server
	for i, port := range ports {
		// The high patience prevents a failover on a busy machine.
		s, err := server.Start(server.Config{Name: fmt.Sprint("n", i), Port: port, Join: join, First: i == 0, Patience: 20, LeaveTimeout: 100 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		nodes = append(nodes, s)
	}
	for _, s := range nodes {
		if err := s.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return nodes
}

func decideOn(s *server.Server, in counterIn, limits []transport.Limit) transport.Decision {
	r := transport.Request{
		Checks:   []transport.Check{{Key: []byte(in.key), Limits: limits, Hits: in.hits}},
		Deadline: time.Now().Add(time.Minute),
	}
	s.Check(&r)
	return r.Decisions[0]
}
