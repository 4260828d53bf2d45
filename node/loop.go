package node

import (
	"runtime"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/side"
	"github.com/stint-limiter/stint/ring"
)

const (
	// timerStep is the time between two steps of the state machine while one of its timers is shorter
	// than a tick.
	timerStep = 2 * time.Millisecond
	// Every sweepEvery the node drops the expired entries of a few partitions, so that no sweep
	// takes long. It visits all partitions once per sweepRound.
	sweepEvery = 100 * time.Millisecond
	sweepRound = 10 * time.Second
	// smallTable is the number of entries up to which a sweep takes about 0.1 ms.
	smallTable = 200_000
	// keepExpired is how long an expired entry stays. Without it a limit could be exceeded:
	//
	//  1. A check begins at instant 1, when the entry still denies.
	//  2. At instant 2 the entry expires, and the sweep drops it.
	//  3. The check finds no entry, and is allowed at instant 1.
	keepExpired = time.Second
	// trimPartitions is how many partitions are trimmed for each one that is swept, after the
	// table's capacity was lowered. All are visited within a second.
	trimPartitions = 10
	// logEvery is the time between two log summaries. All other slowly changing state is polled at
	// the same time.
	logEvery = time.Second
	// ticksPerPoll is the number of ticks between two polls of which members are reachable.
	ticksPerPoll = 3
	// idleAfter is how long a node must get no checks to count as idle. An idle node sends
	// heartbeats less often.
	idleAfter = 5 * time.Second
)

// A loop is the goroutine that owns the state machine. Only this goroutine touches the fields
// below. Other goroutines use Node, and loopQueue.runInLoop if they need the loop.
//
// Times of type time.Duration are on the watchdog's clock. 0 means never, or not at the moment.
type loop struct {
	*Node

	machine         *hold.Machine
	lastTick        time.Duration // when the state machine last got a hold.Tick
	lastReplication time.Duration // the start of the last replication round
	lastActive      time.Duration // the last tick before which a decision was requested
	loopStats       Stats         // what only the loop counts

	// Membership, see membership.go.
	view         *members.View // the members, as of the last updateView
	appliedView  appliedView   // the view that the state machine last received
	buildingRing bool          // a goroutine builds a ring, and will call useRing

	hashKey hashkey.Choice // this node's hash key, as far as it is known; see hashkey.go

	// Startup: see phase.go.
	lastStartCheck     time.Duration
	servingSince       time.Time
	transfer           progress // of the partitions that come here, and later of those that leave
	release            func()   // closes allReleased
	finalSnapshotBegun bool     // the final snapshot has begun

	// Connectivity to the other members.
	maxSilence    time.Duration        // a member that is silent for longer is missing
	side          *side.Machine        // side.go
	observedLinks map[string]side.Link // reused by observe
	reachability  reachability         // reachability.go
	catchUpRound  *catchUpRound        // nil: none is in flight
	mergeRound    mergeRound           // merges.go
	resumedAt     time.Duration        // when rejoin.resumed was set
	nextHelper    int                  // rotates the members that get a control.Seek
	// hasNeverMetMember covers earlier runs too, so it is false without Config.Data. See meetMember.
	hasNeverMetMember bool

	policyWatch   policyWatch
	warningTimers warningTimers
	cpu           cpuMeter
	lostCounters  lostCounters
	routeCache    routeCache

	// When each periodic task last ran: see due.
	polledAt, presumedAt, sweptAt, housekeptAt, slowCheckedAt, measuredAt time.Duration

	// The log, see logsummary.go.
	events            eventSummary
	warned            map[string]time.Duration // when each rate-limited message was last logged
	lostLogged        uint64                   // evicted and omitted entries at the last warning
	droppedEndsLogged uint64                   // the same for the ends that the backlog has dropped

	// The message that the loop handles, see receive.go.
	received hold.Received
	// Its staged entries. A replication message has one element per item, which is nil if the
	// entries are already stored or cannot be.
	prepared    []*table.Prepared
	replication replicationState

	// A replica has acknowledged a full sync, or a message could not carry all changes, so the
	// state machine may have more to send.
	moreToReplicate  bool
	replicationTimer replicationTimer
	frozenSince      [ring.Partitions]time.Duration // by partition; 0: not frozen
}

// run is the loop. It feeds the state machine one event at a time, and applies the effects before
// the next event.
//
// It never waits for another member or for a check, and it exports partitions in small portions.
// Otherwise a tick would be late, and the node would appear stalled.
func (lp *loop) run() {
	defer close(lp.stopped)
	defer lp.rosterFile.close()
	defer lp.publishStats()
	t := &lp.cfg.Timers
	tick := time.NewTicker(t.Tick)
	defer tick.Stop()
	lp.replicationTimer = replicationTimer{Timer: time.NewTimer(t.ReplicateEvery), isArmed: true, nextAt: t.ReplicateEvery}
	defer lp.replicationTimer.Stop()
	timers := time.NewTimer(time.Hour)
	defer timers.Stop()
	armed := false
	lp.tick()
	lp.updateView()
	for {
		if !armed && (lp.moreToReplicate || lp.machine.HasTimers()) {
			armed = true
			timers.Reset(timerStep)
		}
		select {
		case <-lp.stop:
			return
		case <-tick.C:
			lp.tick()
			lp.scheduleReplication()
			if lp.due(&lp.polledAt, ticksPerPoll*t.Tick) {
				lp.followRoundTrips()
				lp.checkReachability()
				lp.seekQuietMembers()
				lp.updateSide()
				lp.askForMerges()
				lp.resendRecentEnds()
			}
			if lp.due(&lp.presumedAt, t.AnnounceEvery/2) {
				lp.followPresumptions()
			}
			if lp.due(&lp.sweptAt, sweepEvery) {
				lp.startSweep()
			}
			if lp.due(&lp.housekeptAt, logEvery) {
				lp.housekeep()
			}
		case <-lp.inbox.Ready():
			lp.handleControl()
		case <-lp.queue.wake:
			lp.handleQueue()
		case <-timers.C:
			armed = false
			lp.step(hold.RunTimers{})
			lp.continueReplication()
		case <-lp.replicationTimer.C:
			lp.replicateOnSchedule()
		case <-lp.cfg.Gossip.Changed():
			lp.updateView()
		}
	}
}

// due reports whether about `every` has passed since *last, and if so updates *last.
func (lp *loop) due(last *time.Duration, every time.Duration) bool {
	if lp.lastTick-*last+lp.cfg.Timers.Tick/2 < every {
		return false
	}
	*last = lp.lastTick
	return true
}

// housekeep polls slowly changing state, and reports it to the operator.
func (lp *loop) housekeep() {
	lp.side.RemoveDead()
	lp.applySide()
	lp.confirmHashKey()
	lp.updateLinks()
	lp.dropContacts()
	lp.logEvents()
	lp.reportSeeds()
	lp.comparePolicies()
	lp.reportTable()
	lp.reportEnds()
	lp.reportSlow()
	lp.measureSilentMembers()
	lp.updateWarnings()
}

// startSweep sweeps a large table outside the loop, because that takes 5 ms with ten million entries.
// For a small table, waking another thread would cost more than the sweep.
func (lp *loop) startSweep() {
	if lp.table.Stats().Entries <= min(smallTable, int64(lp.table.MaxEntries())) {
		lp.sweep(func() {})
		return
	}
	lp.background.Go(func() { lp.sweep(runtime.Gosched) })
}

// sweep drops the expired entries of some partitions, and calls pause after each.
func (n *Node) sweep(pause func()) {
	now := n.clock.Now().Add(-keepExpired)
	for range ring.Partitions*int(sweepEvery)/int(sweepRound) + 1 {
		n.table.Expire(now, 1)
		n.table.Trim(now, trimPartitions)
		pause()
	}
}

// tick tells the state machine the time. It publishes the tick only after all effects are applied. So a
// check that sees the fresh tick also sees its effects.
func (lp *loop) tick() {
	began := lp.watchdog.Read()
	now, skippedStall := lp.watchdog.Tick()
	lp.lastTick = now
	if skippedStall > 0 { // the state machine does not see it
		lp.resumeAfterPause(hold.WasPaused{For: skippedStall})
	}
	if lp.active.Swap(false) {
		lp.lastActive = lp.lastTick
	}
	lp.handle(lp.lastTick, hold.Tick{Idle: lp.isIdle()})
	lp.watchdog.PublishTick(began)
	if heartbeat := lp.machine.NextHeartbeat(lp.lastTick); heartbeat != nil {
		lp.sendHeartbeats(heartbeat)
	}
	lp.sweepLeases()
	lp.updatePhase()
}

// step feeds the state machine one event. A due tick comes first, or a long run of events would
// look like a stall. If that tick detects a real stall, a received message is stale and is dropped.
func (lp *loop) step(e hold.Event) {
	pauses := lp.loopStats.Pauses
	lp.tickIfDue()
	if r, isMessage := e.(*hold.Received); isMessage && lp.loopStats.Pauses != pauses && !hold.SurvivesPause(r.Message) {
		return
	}
	lp.handle(lp.watchdog.Now(), e)
}

// handle tells the state machine an event, and applies the effects.
func (lp *loop) handle(now time.Duration, e hold.Event) {
	effects := lp.machine.Step(now, e)
	lp.apply(effects)
	lp.followPatience()
	if lp.cfg.afterStep != nil {
		lp.cfg.afterStep(e, effects)
	}
}

// tickIfDue keeps ticks in time during long work.
func (lp *loop) tickIfDue() {
	if lp.watchdog.Now()-lp.lastTick >= lp.cfg.Timers.Tick {
		lp.tick()
	}
}

// handleQueue passes failed checks to the state machine, and runs one queued task.
func (lp *loop) handleQueue() {
	failed, task := lp.queue.take()
	for p, epoch := range failed {
		lp.step(hold.CheckFailed{Partition: p, Epoch: epoch})
	}
	lp.queue.markHandled(failed)
	if task != nil {
		task(lp)
	}
}
