package node

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
)

// An Explanation tells a person which member decides for a key, and how much is spent.
type Explanation struct {
	Key       string `json:"key"`
	Partition int    `json:"partition"`
	Home      string `json:"home"`   // the member where the ring places the partition
	Holder    string `json:"holder"` // the member that decides, as far as this node knows
	Here      bool   `json:"here"`   // this node is the holder
	Epoch     uint64 `json:"epoch"`
	// what this node does with a check: wait, here, forward, through, failover
	Way string `json:"way"`
	// what this node has of the partition: none, held, copy, frozen, returning
	State string `json:"state"`
	// this node stalled, and is confirming with the others that it is still the holder
	Unsure    bool   `json:"unsure,omitempty"`
	Replica   string `json:"backup"`               // the replica, as far as this node knows; "": there is none yet
	Pending   bool   `json:"pending,omitempty"`    // this node is the holder, and its replica is incomplete
	ClaimedMS int64  `json:"claimed_ms,omitempty"` // time since this node claimed the partition
	Ring      string `json:"ring"`
	// Leases is what this node can decide without the holder.
	Leases []LeaseEntry `json:"purse,omitempty"`
	// Limits has, for each requested limit, the decision that the next request would get. Nothing
	// is spent. In a network partition, a limit follows the on_split of its own rule. A request
	// that several rules count follows the strictest one.
	Limits []LimitState `json:"limits,omitempty"`
}

// A LeaseEntry is what the lease cache has for a key under some limits: a lease, a denial, or both.
type LeaseEntry struct {
	Limits   []string `json:"limits"`
	Left     uint32   `json:"left,omitempty"`      // unused hits of the lease
	Granted  uint32   `json:"lent,omitempty"`      // the initial size of the lease
	EndsMS   int64    `json:"ends_ms,omitempty"`   // time until the lease expires
	Denied   uint32   `json:"denied,omitempty"`    // the cost of the checks that are denied
	DeniedMS int64    `json:"denied_ms,omitempty"` // time until the cached denial expires
}

// A LimitState is the state of one limit for a key.
type LimitState struct {
	Policy string `json:"policy,omitempty"`
	Rule   string `json:"rule"`
	Limit  string `json:"limit"`
	// Key is the key that the rule counts, and Holder decides for it. They are omitted if they are
	// the explanation's own.
	Key       string `json:"key,omitempty"`
	Holder    string `json:"holder,omitempty"`
	Shadow    bool   `json:"shadow,omitempty"` // the rule never denies; Allowed says what it would do
	Allowed   bool   `json:"allowed"`
	Spent     uint64 `json:"spent"`
	Remaining uint32 `json:"remaining"`
	// CountsDenied means that Spent includes denied requests, which do not lower Remaining.
	CountsDenied bool `json:"counts_denied,omitempty"`
	// Reserved is how many of the spent hits belong to work that is not settled yet.
	Reserved uint64 `json:"reserved,omitempty"`
	ResetMS  int64  `json:"reset_ms"`
	RetryMS  int64  `json:"retry_ms"`
	Via      string `json:"via"`
	// LockedOut reports that the key has exceeded the limit, and is locked out for RetryMS.
	LockedOut bool `json:"locked_out,omitempty"`
	// Paused reports that the key is paused. RetryMS includes the pause.
	Paused bool `json:"paused,omitempty"`
	// Cost is the number of hits of the next request, if that is more than 1.
	Cost int64 `json:"cost,omitempty"`
	// Per is "message" if the rule counts the messages of streams instead of requests.
	Per string `json:"per,omitempty"`
	// Conditional reports that the rule's condition depends on something that is not in the key.
	Conditional bool `json:"conditional,omitempty"`
	// DependsOn names the attribute that sets the limit, if its value is not in the key. Limit is
	// then the highest possible one.
	DependsOn string `json:"depends_on,omitempty"`
	// NewValue reports that a distinct limit denies only values that it has not counted yet, and that
	// the value of the next request is not known.
	NewValue bool `json:"new_value,omitempty"`
	// Tenant is the caller's tenant under a fair limit, and Share the part of the limit that it is
	// entitled to now. CutBack reports that it is denied because it asks for more.
	Tenant  string `json:"tenant,omitempty"`
	Share   uint32 `json:"share,omitempty"`
	CutBack bool   `json:"cut_back,omitempty"`

	entry entryRef // the entry that counts the hits: see reserved.go

	// Role is what the limit is for. The API shows it in Limit.
	Role transport.Role `json:"-"`
}

// Explain tells which member decides for a key, and peeks at the given limits. Each peek has one
// limit, and may have a key of its own. Its Hits are the cost of a request, and its Value is the
// one for a distinct limit, or 0 if that is not known. A limit with Count 0 is lifted by an override.
// Limits of policies that were never spent from are omitted; inline limits are always there.
func (n *Node) Explain(key []byte, peeks []transport.Check) Explanation {
	hash := n.HashKey(key)
	p := hash.Partition(ring.Partitions)
	rt := n.routes[p].Load()
	e := Explanation{
		Key:       string(key),
		Partition: p,
		Holder:    rt.holderName,
		Here:      rt.here(),
		Epoch:     rt.epoch,
		Way:       rt.kind.String(),
	}
	if r := n.ring.Load(); r != nil {
		e.Home, e.Ring = r.Home(p), r.ID().String()
	}
	if x, ok := n.explainPartition(p); ok {
		e.State = x.State.String()
		e.Unsure = x.Unsure
		e.Replica = x.Replica
		e.Pending = x.UnderReplicated
	}
	e.Leases = n.explainLeases(hash.Key)
	if rt.claimedAt != 0 {
		e.ClaimedMS = int64(n.clock.Now().Sub(rt.claimedAt) / time.Millisecond)
	}
	for some := range slices.Chunk(peeks, transport.MaxChecks) {
		e.Limits = n.appendLimitStates(e.Limits, &e, some)
	}
	n.addReserved(&e)
	return e
}

// isUnlimited reports whether a limit stands for none. Under an operator's override it has a count.
func isUnlimited(l *transport.Limit) bool { return l.Count == 0 || l.IsUnlimited() }

// appendLimitStates peeks at some limits, and appends their states.
func (n *Node) appendLimitStates(list []LimitState, e *Explanation, peeks []transport.Check) []LimitState {
	var checks []transport.Check
	for _, c := range peeks {
		if c.Key == nil {
			c.Key = []byte(e.Key)
		}
		if c.Limits[0].IsBlock() {
			c.Hits = 0
		}
		if !isUnlimited(&c.Limits[0]) {
			checks = append(checks, c)
		}
	}
	decisions := n.peekForExplanation(checks)
	for i := range peeks {
		l := &peeks[i].Limits[0]
		x := LimitState{Policy: l.Policy, Rule: l.Rule, Limit: l.Text, Shadow: l.Shadow, Role: l.Role}
		if key := string(peeks[i].Key); key != "" && key != e.Key {
			x.Key = key
		}
		if l.Unit == bucket.Hits && !l.IsBlock() && peeks[i].Hits > 1 {
			x.Cost = peeks[i].Hits
		}
		if isUnlimited(l) {
			x.Allowed, x.Remaining, x.Shadow = true, math.MaxUint32, l.Shadow && l.Count == 0
			if !slices.ContainsFunc(list, func(o LimitState) bool { return o.Policy == x.Policy && o.Rule == x.Rule && o.Key == x.Key }) {
				list = append(list, x)
			}
			continue
		}
		d := &decisions[0]
		decisions = decisions[1:]
		if l.IsBlock() { // a peek is for one hit, and a request may cost more
			x.Via = d.Via.String()
			list = append(list, x)
			continue
		}
		if l.Rule != transport.Inline && d.Current == 0 && d.Allowed &&
			(d.Via == transport.ViaHolder || d.Via == transport.ViaClaimed) {
			continue
		}
		if d.Holder != e.Holder {
			x.Holder = d.Holder
		}
		x.Allowed = d.Allowed
		x.Spent, x.CountsDenied = d.Current, l.CountDenied
		x.Remaining = d.Remaining
		x.ResetMS = millisUp(d.Reset)
		x.RetryMS = millisUp(d.Retry)
		x.Via = d.Via.String()
		x.LockedOut, x.Paused = d.LockedOut, d.Paused
		x.NewValue = l.Unit == bucket.Values && peeks[i].Value == 0 && isOutOfRoom(d)
		if t := peeks[i].Tenant; t != nil && d.Share.Hits > 0 {
			x.Tenant = string(t.Name)
			x.Share, x.CutBack = d.Share.Hits, d.Share.CutBack
		}
		if x.Spent > 0 {
			x.entry = entryRef{n.HashKey([]byte(cmp.Or(x.Key, e.Key))).ID(l.Window, l.Scope), l.Text}
		}
		list = append(list, x)
	}
	return list
}

// peekForExplanation returns the state of each check's limit, with the verdict for the check's value.
// A peek with a value does not count that value as spent, so it supplies only the verdict.
func (n *Node) peekForExplanation(checks []transport.Check) []transport.Decision {
	peek := func(checks []transport.Check) []transport.Decision {
		return transport.Peek(n, checks, time.Now().Add(transport.DefaultTimeout))
	}
	withoutValues := slices.Clone(checks)
	for i := range withoutValues {
		withoutValues[i].Value = 0
	}
	decisions := peek(withoutValues)
	var withValues []transport.Check
	var denials []*transport.Decision
	for i, c := range checks {
		if d := &decisions[i]; c.Value != 0 && c.Limits[0].Unit == bucket.Values && !d.Allowed && d.By >= 0 {
			withValues, denials = append(withValues, c), append(denials, d)
		}
	}
	for i, verdict := range peek(withValues) {
		if verdict.By >= 0 {
			denials[i].Allowed, denials[i].Retry = verdict.Allowed, verdict.Retry
		}
	}
	return decisions
}

// isOutOfRoom reports whether a peek is denied only because its limit is exactly used up. After COUNT was
// lowered below what is spent, a distinct limit denies the counted values too.
func isOutOfRoom(d *transport.Decision) bool {
	return !d.Allowed && d.By >= 0 && !d.LockedOut && !d.Paused && d.Current == uint64(d.Limit)
}

func (n *Node) explainLeases(key uint64) []LeaseEntry {
	var list []LeaseEntry
	for _, h := range n.leases.Explain(n.clock.Now(), key) {
		x := LeaseEntry{
			Left:     h.Left,
			Granted:  h.Granted,
			EndsMS:   millisUp(h.Ends),
			Denied:   h.DeniedHits,
			DeniedMS: millisUp(h.DeniedFor),
		}
		for _, l := range h.Limits {
			x.Limits = append(x.Limits, l.String())
		}
		list = append(list, x)
	}
	return list
}

func millisUp(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// explainPartition returns the state machine's view of a partition, or false if the loop does not
// respond.
func (n *Node) explainPartition(p int) (hold.Explanation, bool) {
	var x hold.Explanation
	if !n.callInLoop(loopTimeout, func(lp *loop) { x = lp.machine.Explain(p) }) {
		return hold.Explanation{}, false // the loop may still write to x
	}
	return x, true
}
