package server

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// Supervisors kill a process 10 to 90 s after SIGTERM, and a response may take minutes. So a node hands off its
// counters on time, and then works overtime: it stays a member that holds nothing, until the requests have ended
// that its proxy or Envoy has forwarded. Their settlements go to the new holders like any other check. A node
// without peers keeps its counters, and saves them whenever a request has ended.
//
// In a flood, the handoff itself may need overtime. An exit on time would lose the counters that have no replica yet.

const (
	// maxOvertime is how long after the start of a shutdown requests may run. It is the default timeout of the
	// SDKs of OpenAI and Anthropic.
	maxOvertime = 10 * time.Minute
	// maxLoneOvertime is how long they may run while no other member serves. New clients are refused meanwhile.
	maxLoneOvertime = 30 * time.Second

	overtimePollInterval = 50 * time.Millisecond
	// checkpointInterval is the minimum time between two checkpoints.
	checkpointInterval = time.Second
	// overtimeLogInterval is how often the log says what the node waits for.
	overtimeLogInterval = 10 * time.Second
)

// overtime extends a shutdown, unless Config.LeaveTimeout is set.
type overtime struct {
	c       *Config
	node    *node.Node
	clients *clientPorts
	parts   *lifecycle.List
	tasks   *wait.Tasks
	log     *slog.Logger
}

// endRequests waits for the forwarded requests that are unfinished, and cuts the rest.
func (o *overtime) endRequests(stop *lifecycle.Shutdown) error {
	if !o.c.hasDefaultLeaveTimeout || o.clients.unfinished() == 0 {
		return o.clients.cut(0)
	}
	o.awaitRequests(stop.Context(), stop.Began)
	err := o.clients.cut(lastResponseWait)
	stop.SetDeadline(time.Now().Add(o.c.handoffTime()))
	return err
}

// awaitRequests hands off the counters within ctx, and then waits for the unfinished requests. The shutdown has
// started at began.
func (o *overtime) awaitRequests(ctx context.Context, began time.Time) {
	interrupted := context.Background()
	if o.c.InterruptWait != nil {
		var release context.CancelFunc
		interrupted, release = o.c.InterruptWait()
		defer release()
	}
	if o.clients.proxy != nil {
		o.clients.proxy.EndSubscriptions()
	}
	o.parts.StartCheckpoint()
	o.node.HandOff(ctx)

	checkpoints, stopCheckpoints := make(chan struct{}, 1), make(chan struct{})
	defer close(stopCheckpoints)
	o.tasks.Go(func() { o.takeCheckpoints(checkpoints, stopCheckpoints) })

	var loggedAt time.Time
	aloneSince, before := began, 0
	for left := o.clients.unfinished(); left > 0; before, left = left, o.clients.unfinished() {
		if left != before {
			select {
			case checkpoints <- struct{}{}:
			default:
			}
		}
		timeLeft := maxOvertime - time.Since(began)
		if o.hasServingPeer() {
			aloneSince = time.Now()
		} else {
			timeLeft = min(timeLeft, maxLoneOvertime-time.Since(aloneSince))
		}
		if timeLeft <= 0 || interrupted.Err() != nil {
			return
		}
		if time.Since(loggedAt) >= overtimeLogInterval {
			loggedAt = time.Now()
			o.log.Info("waiting for requests in flight", "requests", left, "at_most", timeLeft.Round(time.Second).String(),
				"hint", "send a second signal to cut them")
		}
		time.Sleep(overtimePollInterval)
	}
}

// prolongHandoff hands off the counters, also beyond the deadline while their transfer advances.
func (o *overtime) prolongHandoff(stop *lifecycle.Shutdown) {
	if !o.c.hasDefaultLeaveTimeout {
		return
	}
	if o.node.Phase() != node.Leaving {
		o.node.HandOff(stop.Context())
	}
	wasLate := false
	var loggedAt time.Time
	for held, isAdvancing := o.node.IsHandingOff(); isAdvancing && time.Since(stop.Began) < maxOvertime; held, isAdvancing = o.node.IsHandingOff() {
		if !wasLate && o.c.Data != "" { // the supervisor may not wait for the final snapshot
			o.tasks.Go(func() { _ = o.node.SaveSnapshot() }) // it logs a failure
		}
		wasLate = true
		if time.Since(loggedAt) >= overtimeLogInterval {
			loggedAt = time.Now()
			o.log.Info("waiting for the handoff of counters", "holds", held, "hint", "a second signal ends the process, and may lose them")
		}
		time.Sleep(overtimePollInterval)
	}
	if wasLate {
		stop.SetDeadline(time.Now().Add(o.c.handoffTime()))
	}
}

// takeCheckpoints takes one whenever it is due. It has its own goroutine, because a disk may hang.
func (o *overtime) takeCheckpoints(due, stop <-chan struct{}) {
	for {
		select {
		case <-due:
		case <-stop:
			return
		}
		o.parts.Checkpoint()
		select {
		case <-time.After(checkpointInterval):
		case <-stop:
			return
		}
	}
}

// hasServingPeer reports whether another member can take this node's clients.
func (o *overtime) hasServingPeer() bool {
	view := o.node.Gossip().View()
	return slices.ContainsFunc(view.Members, func(m members.Member) bool {
		return m.Name != view.Self && m.Live() && m.Serving && !m.Leaving
	})
}
