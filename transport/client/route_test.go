package client

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/protocol/native"
	"github.com/stint-limiter/stint/transport/testing/doortest"
	"github.com/stint-limiter/stint/transport/testing/fake"
)

// A heldCluster has three named nodes and a client. The first digit of a key, plus shift, is its holder.
// A key without a digit has none.
type heldCluster struct {
	*network
	t     *testing.T
	c     *Client
	shift atomic.Int32

	lastPeek atomic.Value // the key, as a string
}

var heldAddrs = []string{"n0:1", "n1:1", "n2:1"}

const heldPolicy = "name: api\nattributes: { user: { application: true } }\nrules: { all: { key: [user], limits: 1000/1h } }"

func (h *heldCluster) nameHolders(r *transport.Request) {
	for i := range r.Checks {
		if r.Checks[i].Hits == 0 {
			h.lastPeek.Store(string(r.Checks[i].Key))
		}
		key := r.Checks[i].Key
		if at := bytes.IndexAny(key, "0123456789"); at >= 0 {
			r.Decisions[i].Holder = fmt.Sprint("node", (int32(key[at]-'0')+h.shift.Load())%3)
		}
	}
}

func withHolders(t *testing.T, addrs []string, test func(h *heldCluster)) {
	synctest.Test(t, func(t *testing.T) {
		h := &heldCluster{network: newNetwork(heldAddrs...), t: t}
		defer h.close()
		policies := []*policy.Policy{doortest.Policy(t, heldPolicy)}
		for i, addr := range heldAddrs {
			checker := &fake.Checker{Next: h.counter, After: h.nameHolders}
			h.nodes[addr].door = native.New(native.Config{Checker: checker, Policies: func() []*policy.Policy { return policies }})
			h.nodes[addr].door.Node = fmt.Sprint("node", i)
		}
		h.c = newTestClient(t, h.network, Config{Addrs: addrs})
		defer h.c.Close()
		test(h)
	})
}

func hitOn(key string) Check { return Check{Key: key, Limits: []string{"1000/1h"}} }

// identify sends enough checks for the client to learn the nodes' names.
func (h *heldCluster) identify() {
	for i := range identifyAfterChecks {
		h.receiver(hitOn(fmt.Sprint("2-", i)))
	}
	synctest.Wait()
}

// receiver sends checks, and returns the index of the first node that has received a request.
func (h *heldCluster) receiver(checks ...Check) int {
	h.t.Helper()
	before := map[string]int{}
	for addr, f := range h.nodes {
		before[addr] = f.requests()
	}
	if _, err := h.c.DoBatch(h.t.Context(), checks, nil); err != nil {
		h.t.Errorf("DoBatch(%+v): %v", checks, err)
	}
	return slices.IndexFunc(heldAddrs, func(addr string) bool { return h.nodes[addr].requests() > before[addr] })
}

// expect sends the checks once a second, and compares the nodes that receive them.
func (h *heldCluster) expect(want []int, checks ...Check) {
	h.t.Helper()
	var got []int
	for range want {
		time.Sleep(time.Second)
		got = append(got, h.receiver(checks...))
	}
	if !slices.Equal(got, want) {
		h.t.Errorf("%+v went to the nodes %v, want %v", checks, got, want)
	}
}

func TestRouteFollowsTheHolder(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.expect([]int{0, 0, 0}, hitOn("1")) // too few checks for further connections
		h.identify()
		h.expect([]int{0, 1, 1}, hitOn("1"))
		h.shift.Store(1)
		h.expect([]int{1, 2, 2}, hitOn("1"))
		if s := h.c.Stats(); s.ToHolder != 5 || s.Dials != 3 {
			h.t.Errorf("Stats() = %+v, want ToHolder 5 and Dials 3", s)
		}
	})
}

func TestRouteOfBatchesAndJobs(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		h.expect([]int{0, 1}, hitOn("1a"), hitOn("1b"))
		h.expect([]int{0, 0}, hitOn("1a"), hitOn("2a"))
		limits := hitOn("").Limits
		h.expect([]int{2}, Check{Key: "2a", Limits: limits, Peek: true})
		h.expect([]int{0}, Check{Key: "2a", Limits: limits, Hits: -1})
		h.expect([]int{0}, Check{Key: "2a", Limits: limits, ID: "job", Op: Reserve})
	})
}

func TestALargeBatchIsDividedByHolder(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		var checks []Check
		for range 3 {
			checks = append(checks, hitOn("2a"), hitOn("1a"), hitOn("2b"), hitOn("1b"))
		}
		h.expect([]int{0, 1}, checks...)
		time.Sleep(time.Second)
		before := h.c.Stats()
		decisions, err := h.c.DoBatch(h.t.Context(), append(checks, hitOn("1new")), nil)
		var remaining []uint32
		for _, d := range decisions {
			remaining = append(remaining, d.Remaining)
		}
		if want := []uint32{993, 993, 993, 993, 992, 992, 992, 992, 991, 991, 991, 991, 999}; err != nil || !slices.Equal(remaining, want) {
			h.t.Errorf("DoBatch() left %v, %v; want %v", remaining, err, want)
		}
		if after := h.c.Stats(); after.Requests-before.Requests != 3 || after.ToHolder-before.ToHolder != 12 {
			h.t.Errorf("Stats() went from %+v to %+v, want 3 more Requests and 12 more ToHolder", before, after)
		}
		before = h.c.Stats()
		h.expect([]int{0}, append(checks, Check{Key: "1a", Limits: hitOn("").Limits, Hits: -1})...)
		if requests := h.c.Stats().Requests - before.Requests; requests != 1 {
			h.t.Errorf("a batch with a refund took %d requests, want 1", requests)
		}
	})
}

func TestRouteLeavesHotKeysSpread(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		for i := range 200 {
			time.Sleep(5 * time.Millisecond)
			if got := h.receiver(hitOn("1")); i >= 30 && got != 0 {
				h.t.Fatalf("check %d of a hot key went to node %d, want the default node", i, got)
			}
		}
		h.expect([]int{0, 1}, hitOn("1"))
	})
}

func TestRouteAroundAStalledHolder(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		h.expect([]int{0, 1}, hitOn("1"))
		h.expect([]int{0, 2}, hitOn("2"))
		resume := make(chan struct{})
		h.nodes["n1:1"].set(func(f *fakeNode) {
			f.handle = func(int, *fasthttp.RequestCtx) bool { <-resume; return false }
		})
		go within(h.t, 750*time.Millisecond, 750*time.Millisecond, func() { allowed(h.t, h.c, "1", "1000/1h") })
		synctest.Wait()
		within(h.t, 0, 0, func() { allowed(h.t, h.c, "2", "1000/1h") })
		h.expect([]int{0, 0}, hitOn("1"))
		close(resume)
		time.Sleep(10 * time.Second)
		h.expect([]int{0, 1}, hitOn("1"))
	})
}

func TestALateHolderCausesAPeekAndNoSecondHit(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		h.expect([]int{0, 1}, hitOn("1"))
		const stall = 600 * time.Millisecond
		h.nodes["n1:1"].set(func(f *fakeNode) { f.before = func(int) { time.Sleep(stall) } })
		go within(h.t, stall, stall, func() { allowed(h.t, h.c, "1", "1000/1h") })
		time.Sleep(450 * time.Millisecond)
		if key := h.lastPeek.Load(); key != "1" {
			h.t.Errorf("the last peek was at %q, want the key of the late check", key)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if spent := h.spent("1", "1000/1h"); spent != 3 {
			h.t.Errorf("3 checks have spent %d hits", spent)
		}
	})
}

func TestRouteAroundALeavingHolder(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		h.nodes["n1:1"].set(func(f *fakeNode) {
			f.handle = func(_ int, ctx *fasthttp.RequestCtx) bool { ctx.SetConnectionClose(); return false }
		})
		h.expect([]int{0, 1, 0, 0}, hitOn("1"))
	})
}

func TestRouteNeverWaitsForASilentAddress(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.nodes["n2:1"].silent = true
		within(h.t, 0, 0, func() {
			h.identify()
			h.identify()
		})
		h.expect([]int{0, 0}, hitOn("2"))
	})
}

func TestRouteToAnUnlistedHolder(t *testing.T) {
	withHolders(t, heldAddrs[:2], func(h *heldCluster) {
		for range 3 {
			h.identify()
		}
		h.expect([]int{0, 0}, hitOn("2"))
		if _, peeks := h.nodes["n1:1"].seen(); peeks != 1 {
			h.t.Errorf("the other address got %d peeks, want 1", peeks)
		}
	})
}

func TestRouteAvoidsALoadBalancer(t *testing.T) {
	withHolders(t, heldAddrs[:2], func(h *heldCluster) {
		h.nodes["n1:1"].handle = func(request int, ctx *fasthttp.RequestCtx) bool {
			h.nodes[heldAddrs[1+request%2]].door.Handle(ctx)
			return true
		}
		h.identify()
		h.expect([]int{0}, hitOn("1b"))
		h.expect([]int{0, 1, 0, 0}, hitOn("1a"))
		h.expect([]int{0, 0}, hitOn("1b"))
		h.expect([]int{0, 0}, hitOn("2"))
	})
}

func TestHolderTable(t *testing.T) {
	table := new(holderTable)
	random := rand.New(rand.NewPCG(1, 2))
	hashes := make([]uint64, 100_000)
	for i := range hashes {
		hashes[i] = random.Uint64()
	}
	for round := range 3 {
		streamOf := func(i int) int { return (i+round)%(maxStreams+1) - 1 } // from noStream on
		for i, hash := range hashes {
			table.put(hash, streamOf(i))
		}
		wrong := 0
		for i, hash := range hashes {
			if table.get(hash) != streamOf(i) {
				wrong++
			}
		}
		if wrong > 100 {
			t.Errorf("round %d: get() is wrong for %d of %d keys, want at most 100", round, wrong, len(hashes))
		}
	}
}
