package client

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/local"
)

// Local, as Config.OnError, makes the client enforce its share of each limit while no node can decide. See
// Config.Instances.
const Local = transport.Deny + 1

const (
	// maxLocalCounters takes about 5 MiB.
	maxLocalCounters = 1 << 16
	localPartitions  = 16
	// minLocalRoom is more than the entries that one check adds.
	minLocalRoom = 4 * bucket.MaxCheckLimits
	// evictionBatch is how many entries a full table drops at once.
	evictionBatch = maxLocalCounters / 8
	// oversizeRetry is the retry time of a check that costs more than the share. Only a node can allow it.
	oversizeRetry = time.Second
)

// A localLimiter decides the checks that no node has decided. It counts only those, and reports them to
// no node. It is safe for concurrent use.
type localLimiter struct {
	client  *Client
	denials knownDenials // by the nodes
	// The local denials wait in recent, and decide nothing until makeRoom may have dropped their counters.
	// It then moves them to evicted.
	recent, evicted knownDenials
	salt            uint64 // so that callers cannot choose keys that collide
	isUsed          atomic.Bool

	mu          sync.Mutex
	node        *local.Node // nil until the first local decision, and once the client is closed
	isClosed    bool
	nextToClear int // a partition
}

func newLocalLimiter(c *Client) *localLimiter {
	return &localLimiter{client: c, salt: rand.Uint64()}
}

// decidesLocally reports whether the local limits apply to a check of Client.Check in an outage.
func (c *Client) decidesLocally(check *transport.Check) bool {
	return c.cfg.OnError == Local || (c.cfg.OnError != transport.Deny && caller.OriginOf(check) == transport.FromCode)
}

func (l *localLimiter) close() {
	l.mu.Lock()
	l.isClosed = true
	l.mu.Unlock()
	l.clear()
}

// clear frees the counters, which are outside the Go heap.
func (l *localLimiter) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := 0; i < localPartitions && l.node != nil; i++ {
		l.node.Table.Partition(i).Clear()
	}
	l.node = nil
}

func (l *localLimiter) rememberPause(key []byte, d time.Duration) {
	l.denials.addPause(l.client.now(), key, d)
}

// complete learns from a node's decision, or replaces the failure mode's.
func (l *localLimiter) complete(check *transport.Check, d *transport.Decision) {
	isDecided := d.Via != transport.ViaUnavailable
	_, isBlockProbe := caller.CutBlockProbe(check.Key)
	switch {
	case isBlockProbe:
	case check.IsPause():
		l.rememberPause(check.Key, check.Pause)
	case check.Op == bucket.Settle || check.IsRefund():
		// The job may have begun here, or at a node. So the decision stays, and its caller may retry it.
		l.denials.forget(check)
		l.recent.forget(check)
		l.evicted.forget(check)
		if l.isUsed.Load() && (!isDecided || check.Job != 0) {
			l.decide(check)
		}
	case check.Op == bucket.Renew:
		if l.isUsed.Load() && (!isDecided || !d.Allowed) {
			if own := l.decide(check); own.Allowed && own.Via == transport.ViaLocal {
				*d = own
			}
		}
	case isDecided:
		l.denials.learn(l.client.now(), check, d)
	case check.Unavailable != transport.Deny:
		l.replace(check, d)
	}
}

// replace decides a check that spends or peeks.
func (l *localLimiter) replace(check *transport.Check, d *transport.Decision) {
	l.isUsed.Store(true)
	own, isDenied := l.denials.find(l.client.now(), check)
	if !isDenied {
		own, isDenied = l.evicted.find(l.client.now(), check)
	}
	if !isDenied {
		own = l.decide(check)
		l.recent.learn(l.client.now(), check, &own)
	}
	switch {
	case own.Via != transport.ViaLocal:
		return
	case own.Allowed:
		l.client.stats.localAllowed.Add(1)
	case own.Turn != bucket.Queued:
		l.client.stats.localDenied.Add(1)
	}
	*d = own
}

// decide decides a check under the shares of its limits.
func (l *localLimiter) decide(check *transport.Check) transport.Decision {
	shares := slices.Clone(check.Limits)
	for i := range shares {
		shares[i].Limit = shareOf(shares[i].Limit, l.client.cfg.Instances)
	}
	d := l.decideUnder(check, shares)
	if d.Via == transport.ViaHolder {
		d.Via = transport.ViaLocal
	}
	exceeds := func(limit transport.Limit) bool {
		return !limit.Shadow && limit.Unit == bucket.Hits && check.Hits > int64(limit.Max())
	}
	if d.Never && !slices.ContainsFunc(check.Limits, exceeds) {
		d.Never, d.Retry = false, oversizeRetry
	}
	return d
}

// decideUnder decides a check as a node would if it had these limits.
func (l *localLimiter) decideUnder(check *transport.Check, limits []transport.Limit) transport.Decision {
	own := *check
	own.Key = append(binary.LittleEndian.AppendUint64(nil, l.salt), codekey.CounterName(check.Key)...)
	own.Limits = limits
	own.Renewer = bucket.RenewedByCaller // a client does not send it
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed {
		return transport.Decision{Via: transport.ViaUnavailable}
	}
	if l.node == nil {
		l.node = local.New(0, localPartitions, maxLocalCounters)
	}
	l.node.Now = bucket.Instant(l.client.startedAt.UnixMicro()).Add(time.Duration(l.client.now()))
	l.makeRoom()
	r := transport.Request{Checks: []transport.Check{own}}
	l.node.Check(&r)
	return r.Decisions[0]
}

// makeRoom keeps the table from filling up. The table never evicts a counter that is used up, and with a
// share of 1 a flood of keys leaves only those. So they go too, a partition at a time. The caller holds l.mu.
func (l *localLimiter) makeRoom() {
	t := l.node.Table
	room := func() int64 { return maxLocalCounters - t.Stats().Entries }
	if room() >= minLocalRoom {
		return
	}
	l.recent.moveTo(&l.evicted)
	t.Expire(l.node.Now, localPartitions)
	t.SetMaxEntries(maxLocalCounters - evictionBatch)
	t.Trim(l.node.Now, localPartitions)
	t.SetMaxEntries(maxLocalCounters)
	for room() < evictionBatch/2 {
		t.Partition(l.nextToClear).Clear()
		l.nextToClear = (l.nextToClear + 1) % localPartitions
	}
}

// shareOf returns the part of a limit that one of n processes enforces. The clients for Python and
// JavaScript do the same.
//
// Every window slides, which never admits more, and needs no calendar. Exceeding a share does not prove that
// the limit was exceeded, so it starts no lockout.
func shareOf(l bucket.Limit, n int) bucket.Limit {
	part := func(count uint32) uint32 { return uint32(max(uint64(count)/uint64(n), 1)) }
	share := bucket.Limit{Count: part(l.Count), Window: bucket.Window(l.Window.Longest().Milliseconds()), Unit: l.Unit}
	if l.Algorithm == bucket.TokenBucket {
		share.Algorithm, share.Burst = bucket.TokenBucket, part(l.Burst)
	}
	return share
}

// completeLocally is localLimiter.complete for the result of Client.Do. waiter may be nil.
func (c *Client) completeLocally(check *Check, waiter *transport.Waiter, d *Decision, err error) {
	if c.cfg.OnError != Local || c.isMemory || len(check.Attributes) > 0 || errors.Is(err, ErrInvalid) {
		return
	}
	own := c.localCheck(check, waiter)
	var result transport.Decision
	fillDecision(&result, &own, 0, d)
	c.local.complete(&own, &result)
	if result.Via == transport.ViaLocal {
		*d = localDecision(&own, &result)
	}
}

// localCheck converts a valid check with a key.
func (c *Client) localCheck(check *Check, waiter *transport.Waiter) transport.Check {
	limits, _ := c.limitCache.LimitsOf(check.Limits) // validate has checked them
	own := transport.Check{Key: []byte(check.Key), Limits: limits, Hits: hitsOf(check), Receipt: check.Receipt, Op: check.Op, Waiter: waiter}
	if check.ID != "" {
		own.Job = bucket.NewJobID([]byte(check.ID))
		if own.Op == Spend {
			own.Op = bucket.Once
		}
	}
	if check.Value != "" {
		own.Value = bucket.NewJobID([]byte(check.Value))
	}
	own.Tenant = check.tenant()
	return own
}

func localDecision(check *transport.Check, result *transport.Decision) Decision {
	d := Decision{
		Allowed: result.Allowed, Never: result.Never, Paused: result.Paused, Repeat: result.Repeat, Via: result.Via,
		Limit: result.Limit, Remaining: result.Remaining, Reset: result.Reset, Retry: result.Retry, turn: result.Turn,
	}
	if result.By >= 0 {
		d.By = check.Limits[result.By].Text
	}
	return d
}
