package server

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/enforce/lateends"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// Supervisors kill a process 10 to 90 s after SIGTERM, and a response may take minutes. So a node hands off its
// counters on time, and then works overtime for the requests that its proxy or Envoy has forwarded. Each part stops as
// soon as those no longer need it, so that a kill loses as little as possible:
//
//	awaitRecords       until each request is in the usage history, which then ends
//	awaitSettlements   until none can change a counter; the node then leaves, and frees its ports and files
//	awaitResponses     until each has its last byte
//
// A successor that waits for the same files ends the first two steps, if the disk has room for package lateends to pass
// it the rest. Without one, a node that has seen a peer serve stays a member, because only a member can tell when the
// peers stop too.
//
// In a flood, the handoff itself may need overtime. An exit on time would lose the counters that have no replica yet.

const (
	// maxOvertime is how long after the start of a shutdown requests may run. It is the default timeout of the
	// SDKs of OpenAI and Anthropic.
	maxOvertime = 10 * time.Minute
	// maxLoneOvertime is how long they may run while no other member and no successor serves. New clients are refused meanwhile.
	maxLoneOvertime = 30 * time.Second

	overtimePollInterval = 50 * time.Millisecond
	// checkpointInterval is the minimum time between two checkpoints.
	checkpointInterval = time.Second
	// overtimeLogInterval is how often the log says what the node waits for.
	overtimeLogInterval = 10 * time.Second
)

// overtime extends a shutdown, unless Config.LeaveTimeout is set.
type overtime struct {
	*Server

	// isOn says that requests have outlasted the regular shutdown, and have not all ended.
	isOn bool
	// aloneSince is when another process was last known to take this node's clients.
	aloneSince time.Time
	// hasSeenPeer says that another member has served during the overtime.
	hasSeenPeer bool
	// left is closed with the node. leftToPeer is then the last result of hasServingPeer.
	left       chan struct{}
	leftToPeer bool
	loggedAt   time.Time

	// interrupted is done after a second signal. It is nil unless the node is waiting, and release ends that.
	interrupted context.Context
	release     func()
	// hasSuccessor says that a process waits for the node's files and can have them, or has them.
	hasSuccessor atomic.Bool

	// unsettled is the response to a peer.QueryUnsettled.
	unsettled atomic.Int64
	// unsaved says which ends of requests the successor will lack.
	unsaved error
}

func newOvertime(s *Server) *overtime {
	o := &overtime{Server: s, left: make(chan struct{})}
	o.unsettled.Store(1) // not yet counted
	return o
}

// announceStop makes a successor wait, however long the drain is.
func (o *overtime) announceStop() {
	if o.c.Data == "" {
		return
	}
	o.tasks.Go(func() { // a disk may hang
		defer datadir.Stopping.Give(o.c.Data, o.c.Name)()
		<-o.left
	})
}

func (o *overtime) hasLeft() bool {
	select {
	case <-o.left:
		return true
	default:
		return false
	}
}

func (o *overtime) isInterrupted() bool { return o.interrupted != nil && o.interrupted.Err() != nil }

// awaitRecords cuts the requests that are left, unless they are worth the overtime.
func (o *overtime) awaitRecords(stop *lifecycle.Shutdown) error {
	if !o.c.hasDefaultLeaveTimeout || o.clients.unfinished() == 0 {
		defer o.unsettled.Store(0)
		return o.clients.cut(0)
	}
	o.isOn = true
	o.beginWaiting(stop)
	if o.clients.proxy != nil {
		o.clients.proxy.EndSubscriptions()
	}
	o.parts.StartCheckpoint()
	o.node.HandOff(stop.Context())

	err := o.awaitRequests(stop, o.clients.unrecorded, func(left int) bool { return left == 0 }, o.parts.Checkpoint)
	if o.isOn && o.c.Data != "" {
		hasGap := o.clients.unrecorded() > 0
		o.outbox.DivertRecords(hasGap)
		if hasGap {
			o.history.LeaveRunning()
		}
	}
	return err
}

// awaitSettlements also waits for the requests of other members, if this node has kept their counters.
func (o *overtime) awaitSettlements(stop *lifecycle.Shutdown) (err error) {
	if o.isOn {
		err = o.awaitRequests(stop, o.clients.unsettled, func(left int) bool { return left == 0 && !o.hasSeenPeer }, o.saveCounters)
	}
	if o.isOn && o.c.Data != "" {
		o.outbox.DivertChecks()
	}
	o.unsettled.Store(0)
	if o.node.Phase() != node.Leaving {
		o.node.HandOff(stop.Context())
	}
	o.prolongHandoff(stop, o.node.IsHandingOff)
	o.awaitLeavingPeers(stop)
	o.leftToPeer = o.hasServingPeer()
	return err
}

// closeNode keeps the settlements that the node could not deliver for its next start.
func (o *overtime) closeNode() error {
	err := o.node.Close()
	close(o.left)
	if o.c.Data != "" && o.outbox != nil {
		o.outbox.Leave(o.node.UndeliveredSettlements())
	}
	return err
}

// awaitResponses runs when the node has stopped.
func (o *overtime) awaitResponses(stop *lifecycle.Shutdown) (err error) {
	if o.isOn {
		err = o.awaitRequests(stop, o.clients.unfinished, func(int) bool { return false }, nil)
	}
	o.endWaiting()
	if o.outbox != nil {
		o.unsaved = o.outbox.Close()
	}
	return errors.Join(err, o.unsaved)
}

// awaitRequests waits until isDone accepts the count, or the node must give way to a successor. If no request is left or the
// time is up, it ends the overtime. checkpoint, which may be nil, is called whenever the count has changed.
func (o *overtime) awaitRequests(stop *lifecycle.Shutdown, count func() int, isDone func(count int) bool, checkpoint func()) error {
	defer func() { stop.SetDeadline(time.Now().Add(o.c.handoffTime())) }()
	checkpoints := o.startCheckpoints(checkpoint)
	defer checkpoints.end()
	for ; o.clients.unfinished() > 0; time.Sleep(overtimePollInterval) {
		o.unsettled.Store(int64(o.clients.unsettled()))
		left, timeLeft := count(), o.timeLeft(stop)
		if timeLeft <= 0 || o.isInterrupted() {
			break
		}
		if mustGiveWay := o.hasSuccessor.Load() && !o.hasLeft(); mustGiveWay || isDone(left) {
			return nil
		}
		checkpoints.note(left)
		o.logWait("waiting for requests in flight", "requests", o.clients.unfinished(), "at_most", timeLeft.Round(time.Second).String(),
			"hint", "send a second signal to cut them")
	}
	o.isOn = false
	o.endWaiting()
	defer o.unsettled.Store(0)
	return o.clients.cut(lastResponseWait)
}

// timeLeft returns how long requests may still run.
func (o *overtime) timeLeft(stop *lifecycle.Shutdown) time.Duration {
	hasPeer := o.leftToPeer || (!o.hasLeft() && o.hasServingPeer())
	o.hasSeenPeer = o.hasSeenPeer || hasPeer
	if hasPeer || o.hasSuccessor.Load() {
		o.aloneSince = time.Now()
		return maxOvertime - time.Since(stop.Began)
	}
	return min(maxOvertime-time.Since(stop.Began), maxLoneOvertime-time.Since(o.aloneSince))
}

func (o *overtime) logWait(message string, args ...any) {
	if time.Since(o.loggedAt) >= overtimeLogInterval {
		o.loggedAt = time.Now()
		o.log.Info(message, args...)
	}
}

// beginWaiting watches for a second signal and for a successor, unless it does so already.
func (o *overtime) beginWaiting(stop *lifecycle.Shutdown) {
	if o.interrupted != nil {
		return
	}
	if o.aloneSince.IsZero() {
		o.aloneSince = stop.Began
	}
	o.interrupted, o.release = context.WithCancel(context.Background())
	if o.c.InterruptWait != nil {
		o.interrupted, o.release = o.c.InterruptWait()
	}
	if waiting := o.interrupted; o.c.Data != "" {
		o.tasks.Go(func() { o.followSuccessors(waiting) }) // a disk may hang
	}
}

// followSuccessors keeps hasSuccessor current, because a successor may fail, and another may come.
func (o *overtime) followSuccessors(waiting context.Context) {
	isPresent := func() bool {
		return datadir.Waiting.IsGiven(o.c.Data, o.c.Name) || (o.hasLeft() && snapshot.IsInUse(o.c.Data, o.c.Name))
	}
	for waiting.Err() == nil && wait.Until(waiting, overtimePollInterval, isPresent) {
		if o.hasLeft() {
			o.hasSuccessor.Store(true)
		} else if err := lateends.TryDisk(o.c.Data, o.c.Name); err == nil {
			o.hasSuccessor.Store(true)
			o.log.Info("giving way to the next process")
		} else {
			o.log.Warn("the next process must wait for the requests in flight", "error", err,
				"hint", "their costs cannot be passed on; check the free space under --data")
			wait.Until(waiting, overtimePollInterval, func() bool { return o.hasLeft() || !isPresent() })
			continue
		}
		if !wait.Until(waiting, overtimePollInterval, func() bool { return !isPresent() }) {
			return
		}
		o.hasSuccessor.Store(false)
	}
}

func (o *overtime) endWaiting() {
	if o.interrupted != nil {
		o.release()
		o.interrupted = nil
	}
}

// prolongHandoff waits beyond the deadline while the transfer of the counters advances, or until a second signal.
func (o *overtime) prolongHandoff(stop *lifecycle.Shutdown, isHandingOff func() (held int64, isAdvancing bool)) {
	if !o.c.hasDefaultLeaveTimeout {
		return
	}
	wasLate := false
	for time.Since(stop.Began) < maxOvertime && !o.isInterrupted() {
		held, isAdvancing := isHandingOff()
		if !isAdvancing {
			break
		}
		if !wasLate { // the supervisor may not wait for the final snapshot
			o.tasks.Go(o.saveCounters)
		}
		wasLate = true
		o.logWait("waiting for the handoff of counters", "holds", held, "hint", "a second signal ends the process, and may lose them")
		time.Sleep(overtimePollInterval)
	}
	if wasLate {
		stop.SetDeadline(time.Now().Add(o.c.handoffTime()))
	}
}

// checkpoints takes one whenever a count has changed.
type checkpoints struct {
	count int
	due   chan struct{}
	end   context.CancelFunc
}

// startCheckpoints calls take on another goroutine, because a disk may hang. take may be nil.
func (o *overtime) startCheckpoints(take func()) *checkpoints {
	ctx, end := context.WithCancel(context.Background())
	c := &checkpoints{due: make(chan struct{}, 1), end: end}
	if take == nil {
		return c
	}
	o.tasks.Go(func() {
		for {
			select {
			case <-c.due:
			case <-ctx.Done():
				return
			}
			take()
			select {
			case <-time.After(checkpointInterval):
			case <-ctx.Done():
				return
			}
		}
	})
	return c
}

func (c *checkpoints) note(count int) {
	if count == c.count {
		return
	}
	c.count = count
	select {
	case c.due <- struct{}{}:
	default:
	}
}

// hasServingPeer reports whether another member can take this node's clients.
func (o *overtime) hasServingPeer() bool {
	view := o.node.Gossip().View()
	return slices.ContainsFunc(view.Members, func(m members.Member) bool {
		return m.Name != view.Self && m.Live() && m.Serving && !m.Leaving
	})
}
