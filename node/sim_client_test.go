package node

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

const (
	simKeys    = 30
	simClients = 10
	// simThink is the average time between two requests of a client. This makes some thousand
	// checks a second, half of them on a few keys. So checks are under way whatever happens to a
	// partition.
	simThink = 10 * time.Millisecond
)

// A simClient sends requests to ready nodes. It refunds only hits that it got, and each of them once.
type simClient struct {
	s     *sim
	r     *rand.Rand
	spent map[*simKey][]simSpent // what it can refund
	req   transport.Request
	keys  []*simKey // of req.Checks
}

type simSpent struct {
	hits    int64
	receipt bucket.Receipt
	at      time.Duration
}

// think returns the average time between two requests. It is shorter with hot keys.
func (s *sim) think() time.Duration {
	if s.hot {
		return simThink / 3
	}
	return simThink
}

// clients starts the clients. stop ends them.
func (s *sim) clients() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	clients := simClients
	if s.class == "hotdelay" { // each waits so long for its responses that a few make no key hot
		clients *= 3
	}
	for id := range clients {
		c := &simClient{s: s, r: rand.New(rand.NewPCG(s.seed, uint64(100+id))), spent: map[*simKey][]simSpent{}}
		all.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-time.After(min(time.Duration(c.r.ExpFloat64()*float64(s.think())), 10*simThink)):
					c.request()
				}
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

// request sends one to four checks to one node.
func (c *simClient) request() {
	nodes := c.s.readyNodes()
	if len(nodes) == 0 {
		return
	}
	x := nodes[c.r.IntN(len(nodes))]
	c.req.Checks, c.keys = c.req.Checks[:0], c.keys[:0]
	since := [4]time.Duration{}
	for i := range 1 + c.r.IntN(4) {
		k := c.s.ledger.keys[c.r.IntN(simKeys)]
		if c.s.hot && c.r.IntN(10) > 0 {
			k = c.s.ledger.keys[c.r.IntN(len(simHotLimits))]
		} else if !c.s.hot && c.r.IntN(2) == 0 {
			k = c.s.ledger.keys[simKeys/2+c.r.IntN(simKeys/5)]
		}
		check := transport.Check{Key: []byte(k.name), Limits: []transport.Limit{k.limit}, Hits: 1, Unavailable: transport.Deny, OnSplit: transport.SplitFull}
		switch n := c.r.IntN(20); {
		case n < 3:
			check.Hits = 0
		case n == 3 && len(c.spent[k]) > 0:
			h := c.spent[k][0]
			c.spent[k] = c.spent[k][1:]
			check.Hits, since[i] = -h.hits, h.at
			if c.r.IntN(2) == 0 {
				check.Receipt = h.receipt
			}
		case n < 10:
			check.Hits = int64(1 + c.r.IntN(3))
		}
		c.req.Checks = append(c.req.Checks, check)
		c.keys = append(c.keys, k)
	}
	from, pauses, lostBefore := c.s.now(), x.pauses.Load(), c.s.peers.Lost()
	c.req.Deadline = time.Now().Add(c.s.distance.scaled(transport.DefaultTimeout))
	x.Check(&c.req)
	to, dead, lost := c.s.now(), x.dead.Load(), c.s.peers.Lost()-lostBefore
	for i, k := range c.keys {
		d := &c.req.Decisions[i]
		e := simEntry{from: from, to: to, entryNode: x.name, holder: d.Holder, epoch: d.Epoch, hits: c.req.Checks[i].Hits, result: simDenied, via: d.Via, spentSince: since[i], lost: lost, interrupted: dead || x.pauses.Load() != pauses}
		switch {
		case dead, d.Via == transport.ViaUnavailable:
			e.result = simUnknown
		case d.Allowed:
			e.result = simAllowed
			if e.hits > 0 {
				c.spent[k] = append(c.spent[k], simSpent{e.hits, d.Receipt, from})
			}
		}
		if e.result == simUnknown && !dead {
			c.s.logf("  %s at %s: %d of %s failed after %v", k.name, x.name, e.hits, k.limit.Text, to-from)
		}
		c.s.ledger.add(k, e)
	}
}

// sendCheck sends one check to a node, and records it in the ledger.
func (s *sim) sendCheck(x *simNode, k *simKey, hits int64) transport.Decision {
	r := transport.Request{Deadline: time.Now().Add(transport.DefaultTimeout), Checks: []transport.Check{
		{Key: []byte(k.name), Limits: []transport.Limit{k.limit}, Hits: hits, Unavailable: transport.Deny, OnSplit: transport.SplitFull}}}
	from := s.now()
	x.Check(&r)
	d := r.Decisions[0]
	e := simEntry{from: from, to: s.now(), entryNode: x.name, holder: d.Holder, epoch: d.Epoch, hits: hits, result: simDenied, via: d.Via}
	switch {
	case d.Via == transport.ViaUnavailable:
		e.result = simUnknown
	case d.Allowed:
		e.result = simAllowed
	}
	s.ledger.add(k, e)
	return d
}
