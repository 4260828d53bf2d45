package client

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
)

func requestOf(user, path string) Check {
	return Check{Attributes: map[string]string{"user": user, "plan": "free", "method": "GET", "path": path}}
}

func TestACheckWithAttributesFollowsItsCaller(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		h.expect([]int{0, 1, 1, 1, 1, 1}, requestOf("1", "/a"))
		h.expect([]int{1}, requestOf("1", "/b"))
		h.expect([]int{0, 2}, requestOf("2", "/a"))
		refund := requestOf("2", "/a")
		refund.Hits = -1
		h.expect([]int{0}, refund)
	})
}

// Checks with different attributes may have the same key, and must then keep their order.
func TestABatchWithAttributesIsNotDivided(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		checks := slices.Repeat([]Check{requestOf("1", "/"), requestOf("2", "/")}, maxUndividedChecks)
		h.expect([]int{0, 1}, checks[0])
		h.expect([]int{0, 2}, checks[1])
		h.expect([]int{0}, checks...)
	})
}

func TestALateHolderCausesAPeekAtEachCaller(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		last := requestOf("1b", "/")
		last.Hits, last.Policy = 5, "api"
		h.expect([]int{0, 1}, requestOf("1a", "/"), last)
		h.nodes["n1:1"].set(func(f *fakeNode) { f.before = func(int) { time.Sleep(600 * time.Millisecond) } })
		h.expect([]int{0}, requestOf("1a", "/"), last) // the first node has got the peeks
		if key := h.lastPeek.Load(); key != "user=1b" {
			h.t.Errorf("the last peek was at %q, want the key of the last late check", key)
		}
		last.Hits, last.Peek = 0, true
		if d, err := h.c.Do(h.t.Context(), last); err != nil || d.Remaining != 985 {
			h.t.Errorf("after 3 checks of 5 hits, %d of 1000 remain, with the error %v", d.Remaining, err)
		}
	})
}

// checkRules sends one check with a rule for each name, and returns its decision and the requests that each node has got.
// A rule's key starts with its name, so the digit in that is its holder.
func (h *heldCluster) checkRules(rate string, rules ...string) (d transport.Decision, requests []int) {
	time.Sleep(2 * time.Second) // no key is hot, and no denial is cached
	check := transport.Check{Key: []byte("user=ann"), Hits: 1}
	for _, rule := range rules {
		check.Limits = append(check.Limits, limit("api", rule, rate))
	}
	for _, addr := range heldAddrs {
		requests = append(requests, -h.nodes[addr].requests())
	}
	r := transport.Request{Checks: []transport.Check{check}, Deadline: time.Now().Add(time.Second)}
	h.c.Check(&r)
	synctest.Wait()
	for i, addr := range heldAddrs {
		requests[i] += h.nodes[addr].requests()
	}
	return r.Decisions[0], requests
}

func TestEachRuleGoesToItsHolder(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		for _, step := range []struct {
			rules     []string
			remaining uint32
			requests  []int
		}{
			{[]string{"at1", "at2"}, 8, []int{1, 0, 0}},
			{[]string{"at1", "at2"}, 7, []int{0, 1, 1}},
			{[]string{"hot", "at2"}, 6, []int{0, 0, 1}},
			{[]string{"at1", "hot", "at2"}, 5, []int{0, 1, 1}},
		} {
			d, requests := h.checkRules("9/1h", step.rules...)
			by := step.rules[d.By]
			if !d.Allowed || d.Remaining != step.remaining || !slices.Equal(requests, step.requests) {
				h.t.Errorf("rules %v: allowed %v with %d left by %s, and requests %v; want %d left and %v",
					step.rules, d.Allowed, d.Remaining, by, requests, step.remaining, step.requests)
			}
		}
	})
}

func TestADenialAtOneHolderRefundsTheOther(t *testing.T) {
	withHolders(t, heldAddrs, func(h *heldCluster) {
		h.identify()
		h.checkRules("2/1h", "at1", "at2")
		h.checkRules("2/1h", "at2")
		if d, _ := h.checkRules("2/1h", "at1", "at2"); d.Allowed || d.By != 1 {
			h.t.Errorf("both rules: allowed %v by limit %d, want a denial by limit 1", d.Allowed, d.By)
		}
		if d, _ := h.checkRules("2/1h", "at1"); !d.Allowed {
			h.t.Error("the first rule alone denies its second hit, want the denied check refunded")
		}
	})
}

func TestAFailedHolderDoesNotUndoTheDenialOfAnother(t *testing.T) {
	for rate, want := range map[string]transport.Via{"1/1h": transport.ViaHolder, "9/1h": transport.ViaUnavailable} {
		withHolders(t, heldAddrs, func(h *heldCluster) {
			h.identify()
			h.checkRules(rate, "at1", "at2")
			for _, f := range h.nodes {
				f.set(func(f *fakeNode) {
					f.handle = func(_ int, ctx *fasthttp.RequestCtx) bool {
						fails := contains(ctx.Request.Body(), "at1")
						if fails {
							ctx.SetStatusCode(fasthttp.StatusInternalServerError)
						}
						return fails
					}
				})
			}
			d, _ := h.checkRules(rate, "at1", "at2")
			if wantAllowed := want == transport.ViaUnavailable; d.Allowed != wantAllowed || d.Via != want {
				h.t.Errorf("under %s: allowed %v via %v, want %v via %v", rate, d.Allowed, d.Via, wantAllowed, want)
			}
		})
	}
}
