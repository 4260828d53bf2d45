package native

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
)

// A view is one decision as the API presents it. The comments say when appendDecision omits a field.
type view struct {
	allowed    bool
	by         *transport.Limit // nil if no limit decided; it and the next four fields are then omitted
	limit      uint32
	remaining  uint32
	reset      int64  // milliseconds
	retry      int64  // milliseconds
	via        string // omitted if empty: there was nothing to decide
	policy     bool   // a policy decided: rule and current are written if a limit decided
	rule       string
	current    uint64
	never      bool     // written only if true
	repeat     bool     // written only if true
	unrecorded bool     // written only if true
	settled    bool     // written if true, and for a settlement
	settle     bool     // the check is a settlement
	paused     bool     // written if true, and for a pause
	pause      bool     // the check is a pause
	failure    string   // why a pause has failed; omitted if empty
	shadow     []string // written only if there are any
	receipt    bucket.Receipt
	waited     int64       // milliseconds; omitted if 0
	turn       bucket.Turn // omitted if NoQueue
	render     bool        // status and headers are written, and the body if there is one
	status     int
	headers    []response.Header
	body       []byte

	wantsPlainKey bool // written only if true
}

// requestStats accumulates one request's contribution to the door's counters.
type requestStats struct {
	allowed, unavailable uint64 // checks; unavailable counts those that failed closed
	via                  [transport.Vias]uint64
}

// addTo adds the stats of a request to n, and returns its HTTP status.
func (s *requestStats) addTo(n *gate.Counters, checks int) (status int) {
	n.Checks.AddAll(uint64(checks))
	n.Allowed.AddAll(s.allowed)
	for i, decisions := range s.via {
		n.Via[i].AddAll(decisions)
	}
	if checks > 0 && s.unavailable == uint64(checks) {
		n.Unavailable.Add(1)
		return 503
	}
	n.OK.Add(1)
	return 200
}

// writeResponse appends the response body to c.out and returns the HTTP status.
func (c *call) writeResponse(json bool) int {
	var stats requestStats
	for i := range c.round.Decisions {
		if v := c.round.Decisions[i].Via; int(v) < len(stats.via) {
			stats.via[v]++
		}
	}
	var now bucket.Instant
	if c.now != 0 { // a policy was evaluated
		now = c.door.gate.Clock.Now() // the resets in the decisions are relative to this time
	}
	if json {
		c.out = append(c.out, `{"decisions":[`...)
	} else {
		fields := 1
		if c.namesHolders {
			fields = 3
		}
		c.out = msgpack.AppendMap(c.out, fields)
		c.out = msgpack.AppendString(c.out, "decisions")
		c.out = msgpack.AppendArray(c.out, len(c.items))
	}
	decided := len(c.items)
	for i := range c.items {
		it := &c.items[i]
		if json && i > 0 {
			c.out = append(c.out, ',')
		}
		if it.lacksPlainKey {
			c.out = appendDecision(c.out, &view{wantsPlainKey: true}, json)
			decided--
			continue
		}
		isOrdinary := it.policy == nil && !it.receipt && !it.job && !it.pause && !it.useFailureMode && c.waited == nil
		if isOrdinary { // see responsefast.go
			var written bool
			d := &c.round.Decisions[it.first]
			c.out, written = appendDecisionFast(c.out, d, limitOf(d, &c.round.Checks[it.first]), json)
			if written {
				if d.Allowed {
					stats.allowed++
				}
				continue
			}
		}
		var v view
		unavailable := true // no node could decide
		switch {
		case it.useFailureMode:
			stats.via[transport.ViaUnavailable]++
			v = viewFailureMode(it)
		case it.pause:
			unavailable = c.viewPause(it, &v)
		case it.policy == nil:
			unavailable = c.viewPlain(it, &v)
		default:
			unavailable = c.viewPlanned(it, now, &v)
		}
		if c.waited != nil && it.n > 0 {
			v.waited, v.turn = milliseconds(c.waited[it.first]), c.turnOf(it)
		}
		if v.allowed {
			stats.allowed++
		} else if unavailable {
			stats.unavailable++
		}
		c.out = appendDecision(c.out, &v, json)
	}
	if json {
		c.out = append(c.out, ']')
	}
	if c.namesHolders {
		c.writeHolders(json)
	}
	if json {
		c.out = append(c.out, '}')
	}
	return stats.addTo(&c.door.gate.Count, decided)
}

// viewPlain fills in the view of a check with its own key. It returns true if no node could decide.
func (c *call) viewPlain(it *item, v *view) bool {
	d, k := &c.round.Decisions[it.first], &c.round.Checks[it.first]
	v.allowed = d.Allowed
	v.via = d.Via.String()
	v.never = d.Never
	v.setLimit(d, limitOf(d, k))
	if it.receipt && d.Allowed && k.Hits > 0 {
		v.receipt = d.Receipt
	}
	if it.job && d.Via != transport.ViaUnavailable {
		v.repeat = d.Repeat
		v.settled = d.Settled
		v.settle = k.Op == bucket.Settle
	}
	return d.Via == transport.ViaUnavailable
}

// viewFailureMode returns the view of a check whose policy is missing or could not be applied.
func viewFailureMode(it *item) view {
	v := view{allowed: it.mode.Allows(), via: transport.ViaUnavailable.String(), render: it.render, status: 200}
	v.unrecorded = v.allowed && it.hasAutoID // for wire.UndecidedHeader
	if !v.allowed {
		v.status, v.headers = 503, retryAfterHeaders
	}
	return v
}

var retryAfterHeaders = []response.Header{{Name: "Retry-After", Value: "1"}}

// viewPlanned fills in the view of a check with attributes. It returns true if no node could decide.
func (c *call) viewPlanned(it *item, now bucket.Instant, v *view) bool {
	v.render = it.render
	checks, decisions := c.round.Checks[it.first:it.first+it.n], c.round.Decisions[it.first:it.first+it.n]
	a := &c.rendered
	it.policy.Render(it.plan, decisions, now, a)
	// The rules' metrics leave out peeks, refunds, and a waiter that will ask again.
	if !it.plan.IsPeek && len(checks) > 0 && checks[0].Hits > 0 && decisions[0].Turn != bucket.Queued {
		it.policy.Tally(it.plan, decisions, a)
		it.plan.Count(0)
	} else if !it.plan.IsPeek && len(checks) == 0 {
		it.plan.Count(0)
	}
	v.allowed = a.Allowed
	v.status = a.Status
	v.headers = a.Headers
	v.body = a.Body
	if it.n == 0 {
		return false // no rule matched
	}
	d := a.Decision
	if d == nil {
		d = representativeDecision(decisions, a.Allowed)
	}
	v.via, v.never = d.Via.String(), d.Never && !a.Allowed
	v.policy, v.rule = true, a.Rule
	v.setLimit(d, a.By)
	c.shadow = c.shadow[:0]
	for i := range decisions {
		c.shadow = appendShadows(c.shadow, &decisions[i], checks[i].Limits)
	}
	v.shadow = c.shadow
	return d.Via == transport.ViaUnavailable
}

// setLimit sets the fields of the limit that decided, if one did.
func (v *view) setLimit(d *transport.Decision, by *transport.Limit) {
	if by == nil {
		return
	}
	v.by = by
	v.limit = d.Limit
	v.remaining = d.Remaining
	v.current = d.Current
	v.paused = d.Paused && !d.Allowed
	if by.IsBlock() {
		v.limit, v.remaining = 0, 0
	}
	v.reset, v.retry = milliseconds(d.Reset), milliseconds(d.Retry)
}

// limitOf returns the limit that decided, or nil if none did.
func limitOf(d *transport.Decision, k *transport.Check) *transport.Limit {
	if d.By < 0 || d.By >= len(k.Limits) || d.Via == transport.ViaUnavailable || d.Via == transport.ViaFull {
		return nil
	}
	return &k.Limits[d.By]
}

// representativeDecision picks the decision to report if no limit of the plan decided: the first
// that agrees with the overall result.
func representativeDecision(decisions []transport.Decision, allowed bool) *transport.Decision {
	for i := range decisions {
		if decisions[i].Allowed == allowed {
			return &decisions[i]
		}
	}
	return &decisions[0]
}

// appendShadows appends the names of the shadow rules that would have denied, without duplicates.
func appendShadows(names []string, d *transport.Decision, limits []transport.Limit) []string {
	for i := range limits {
		if d.Shadowed&(1<<i) != 0 && !slices.Contains(names, limits[i].Rule) {
			names = append(names, limits[i].Rule)
		}
	}
	return names
}

// milliseconds rounds up, so that a caller does not retry too early.
func milliseconds(d time.Duration) int64 {
	return int64((d + time.Millisecond - 1) / time.Millisecond)
}
