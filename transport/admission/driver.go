package admission

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/machine"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/cost"
)

// A Config configures a Driver. Checker is required, and a driver of calls needs Clock and ModeOf too.
type Config struct {
	Checker transport.Checker
	// Clock is the time for policies.
	Clock interface{ Now() bucket.Instant }
	// Policies returns the active policies. Waiting requests and streams follow their changes.
	Policies func() []*policy.Policy
	// ModeOf returns the failure mode for a request to which a policy cannot be applied in full. If the mode
	// allows, the checks that fit are still decided. Otherwise a client could escape all limits by sending
	// enough headers to make the plan fail.
	ModeOf func(p *policy.Policy, err error) transport.Mode
	// MaxBody is that of door.Config.
	MaxBody int64
	// Settles means that the integration sees the API's response and reports it with Call.End.
	// Otherwise estimates stay spent, and concurrency limits cannot be applied.
	Settles bool
	// Renewer says who renews the concurrency slots of a driver that Settles.
	Renewer bucket.Renewer
	// MaxRequests returns how many requests the integration may have at once. A part of them may wait.
	MaxRequests func() int64
	// Stopping ends all waits when it is closed.
	Stopping <-chan struct{}
	// Listener hears of every call, before the call's own listener.
	Listener Listener
	Log      *slog.Logger
}

// A Listener hears what becomes of calls. Logs, traces and metrics are listeners.
type Listener interface {
	// Decided reports that a call has its response.
	Decided(c *Call)
	// Recorded reports that a call's verdict and cost are final. A stream may go on after that.
	Recorded(c *Call)
	// Ended reports that a call holds nothing anymore. Call.Ending is final.
	Ended(c *Call)
}

// A ProxyListener is the Listener of the proxy.
type ProxyListener interface {
	Listener
	// RemovedForwardedFor returns the X-Forwarded-For that the proxy has removed from the request, or nil.
	RemovedForwardedFor() []string
}

// A Driver admits the requests of one integration, in real time. It is safe for concurrent use.
type Driver struct {
	config  Config
	decider *lifetime.Decider
	now     func() time.Time

	queues     waitQueues
	keyWaiters keyWaiters
	settler    settler
	meters     cost.Restorer

	// These say when a warning was last logged, in Unix seconds.
	warnedOfSize, warnedOfConcurrency atomic.Int64
}

// NewDriver returns a driver.
func NewDriver(c Config) *Driver {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &Driver{config: c, decider: lifetime.DeciderOf(c.Checker), now: time.Now}
}

// Begin decides c.Request under the policies that were added to the call, and sets the response. The
// request is allowed if every policy allows it. Otherwise it spends nothing under any of them, and the
// policy with the longest wait renders the denial.
//
// If the driver Settles and the request is allowed, the integration must call [Call.End]. Any other
// request has ended when Begin returns.
func (d *Driver) Begin(c *Call) {
	defer c.life.closePlace()
	c.mayAwaitKey = !c.RepeatDenial && c.stream == nil
	if c.Integration != "" && d.IsWatching() {
		c.findMark(d)
	}
	c.arrive(d, d.config.Settles)
	d.awaitVerdict(&c.life)
	if c.Integration != "" && c.State() != machine.Deferred {
		d.showToSetupCheck(c)
	}
}

// showToSetupCheck lets stint verify or health see a call that has its response.
func (d *Driver) showToSetupCheck(c *Call) {
	switch {
	case c.mark.Exists():
		d.Report(c.mark, c.sighting(d))
	case !c.RepeatDenial:
		for _, part := range c.parts {
			if t := d.traffic(); t != nil && t.WantsSample() {
				part.plan.Sample(c.requestWithForwardedFor(), c.Integration, t, d.now())
			}
		}
	}
}

// awaitVerdict blocks while a request is queued.
func (d *Driver) awaitVerdict(l *life) {
	for l.machine.State() == machine.Queued {
		l.run(d.sleep(l))
	}
}

// sleep blocks until an event of a queued request, and returns its effects.
func (d *Driver) sleep(l *life) machine.Effects {
	over := time.NewTimer(l.machine.WakeAt() - l.age())
	defer over.Stop()
	isWoken := false
	select {
	case <-over.C:
	case <-l.place.woken:
		isWoken = true
	case <-l.place.gone:
	case <-d.config.Stopping:
		return l.machine.Stopping()
	}
	return l.awake(isWoken)
}
