package node

import (
	"runtime"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/ring"
)

const (
	// timerStep is the time between two steps of the machine while one of its timers is shorter
	// than a tick.
	timerStep = 2 * time.Millisecond
	// Every sweepEvery the node drops expired lines of a few partitions. After sweepRound it has
	// visited all. So no sweep takes long.
	sweepEvery = 100 * time.Millisecond
	sweepRound = 10 * time.Second
	// keepExpired is how long an expired line stays. Without it a limit could be exceeded:
	//
	//  1. A check begins at instant 1, when the line still denies.
	//  2. At instant 2 the line expires, and the sweep drops it.
	//  3. The check finds no line, and is allowed at instant 1.
	keepExpired = time.Second
	// trimPartitions is how many partitions lose lines for each one that is swept, after the table
	// was made smaller. All are visited within a second.
	trimPartitions = 10
	// logEvery is the time between two log summaries. All else that changes slowly is looked at
	// with them.
	logEvery = time.Second
	// ticksPerLook is how many ticks pass between two looks at which members are heard.
	ticksPerLook = 3
	// idleAfter is how long nobody asks before a node counts as idle. Then it says less often that
	// it is there (node/internal/cluster/hold/alive.go), and looks less often for changes to copy.
	idleAfter = 5 * time.Second
)

// A loop is the goroutine that owns the state machine. Only this goroutine touches the fields
// below. Other goroutines use Node, and notices.runInLoop if they need the loop.
//
// Times of type time.Duration are by pulse.now. There 0 means never, or not at the moment.
type loop struct {
	*Node

	machine    *hold.Machine
	lastTick   time.Duration // when the machine last got a hold.Tick
	lastBackup time.Duration // when the machine last got a hold.BackupDue
	lastAsked  time.Duration // when somebody last asked for a decision, to a tick
	figures    Stats         // what only the loop counts

	// Membership, see membership.go.
	view         *members.View // the members, as of the last updateView
	toldView     toldView      // what the machine knows of them
	buildingRing bool          // a goroutine builds a ring, and will call useRing

	hashKey hashkey.Choice // this node's hash key, as far as it is known by now; see hashkey.go

	// The start, see starting.go and phase.go.
	starting       starting
	lastStartCheck time.Duration
	servingSince   time.Time
	beganAlone     bool   // the node began alone, and has met no member since
	release        func() // closes allReleased
	savesLast      bool   // the last snapshot is being written, or was

	// What this node knows of its contact to the other members.
	wholeCluster wholeCluster // split.go
	healing      healing      // split.go
	reach        reach        // reach.go

	policyWatch  policyWatch
	warningWatch warningWatch
	routeCache   routeCache

	// When the loop last did what it does now and then, see due.
	lookedAt, sweptAt, summedUpAt, timedAt, measuredAt time.Duration

	// The log, see events.go.
	events     eventSummary
	warned     map[string]time.Duration // when it last said something that it may repeat
	lostLogged uint64                   // how many lines had no room, when it last said so

	// The message that the loop handles, see receive.go.
	received hold.Received
	// its lines, ready to store. A hold.Copies has one for each entry of its list; nil: the lines
	// are stored already, or cannot be
	prepared []*table.Prepared
	copies   copies

	// a replica has a new full copy, or had no room for all changes: the machine may have more to
	// send
	fullCopyAcked bool
	frozenSince   [ring.Partitions]time.Duration // by partition; 0: not frozen
}

// run is the loop. It tells the machine one event at a time, and applies the effects before the
// next event.
//
// It never waits for another member or for a check. It exports partitions in small portions.
// Otherwise a tick would be late, and the node would look paused.
func (lp *loop) run() {
	defer close(lp.stopped)
	defer lp.publishFigures()
	t := &lp.cfg.Timers
	tick := time.NewTicker(t.Tick)
	defer tick.Stop()
	backup := time.NewTicker(t.ReplicateEvery)
	defer backup.Stop()
	timers := time.NewTimer(time.Hour)
	defer timers.Stop()
	armed, resting := false, false
	lp.tick()
	lp.updateView()
	for {
		if rests := lp.isIdle() && lp.machine.IsQuiescent(); rests != resting {
			resting = rests
			if rests {
				backup.Reset(logEvery)
			} else {
				lp.backUp()
				backup.Reset(t.ReplicateEvery)
			}
		}
		if !armed && (lp.fullCopyAcked || lp.machine.HasTimers()) {
			armed = true
			timers.Reset(timerStep)
		}
		select {
		case <-lp.stop:
			return
		case <-tick.C:
			lp.tick()
			if lp.due(&lp.lookedAt, ticksPerLook*t.Tick) {
				lp.followRoundTrips()
				lp.checkReach()
				lp.updateSplit()
			}
			if lp.due(&lp.sweptAt, sweepEvery) {
				lp.background.Go(lp.sweep)
			}
			if lp.due(&lp.summedUpAt, logEvery) {
				lp.sumUp()
			}
		case <-lp.inbox.Ready():
			lp.handleMail()
		case <-lp.notices.wake:
			lp.handleNotices()
		case <-timers.C:
			armed = false
			lp.step(hold.RunTimers{})
			lp.continueBackUp()
		case <-backup.C:
			lp.backUp()
		case <-lp.cfg.Gossip.Changed():
			lp.updateView()
		}
	}
}

// due reports whether about so much time has passed since it last returned true for this.
func (lp *loop) due(last *time.Duration, every time.Duration) bool {
	if lp.lastTick-*last+lp.cfg.Timers.Tick/2 < every {
		return false
	}
	*last = lp.lastTick
	return true
}

// sumUp looks at what changes slowly, and tells the operator.
func (lp *loop) sumUp() {
	lp.forgetEnded()
	lp.updateLinks()
	lp.dropContacts()
	lp.logEvents()
	lp.reportSeeds()
	lp.comparePolicies()
	lp.reportTable()
	lp.reportSlow()
	lp.measureSilentMembers()
	lp.updateWarnings()
}

// sweep drops expired lines of some partitions. It runs beside the loop: with ten million lines it
// takes 5 ms.
func (n *Node) sweep() {
	now := n.clock.Now().Add(-keepExpired)
	for range ring.Partitions*int(sweepEvery)/int(sweepRound) + 1 {
		n.table.Expire(now, 1)
		n.table.Trim(now, trimPartitions)
		runtime.Gosched()
	}
}

// tick tells the machine the time. It publishes the tick only after all effects are applied. So a
// check that sees the fresh tick also sees its effects.
func (lp *loop) tick() {
	began := lp.pulse.read()
	lp.lastTick = lp.pulse.now()
	if lp.asked.Swap(false) {
		lp.lastAsked = lp.lastTick
	}
	lp.handle(lp.lastTick, hold.Tick{Idle: lp.isIdle()})
	lp.pulse.publishTick(began)
	if alive := lp.machine.NextHeartbeat(lp.lastTick); alive != nil {
		lp.sayAlive(alive)
	}
	lp.sweepLeases()
	lp.updatePhase()
}

// step tells the machine one event. If a tick is due, it comes first: otherwise many events in a
// row would look like a pause. If that tick finds a real pause, a message is dropped, because it is
// from before.
func (lp *loop) step(e hold.Event) {
	pauses := lp.figures.Pauses
	lp.tickIfDue()
	if _, message := e.(*hold.Received); message && lp.figures.Pauses != pauses {
		return
	}
	lp.handle(lp.pulse.now(), e)
}

// handle tells the machine an event, and applies the effects.
func (lp *loop) handle(now time.Duration, e hold.Event) {
	effects := lp.machine.Step(now, e)
	lp.apply(effects)
	if lp.cfg.charge != nil {
		lp.cfg.charge(e, effects)
	}
}

// tickIfDue keeps ticks in time during long work.
func (lp *loop) tickIfDue() {
	if lp.pulse.now()-lp.lastTick >= lp.cfg.Timers.Tick {
		lp.tick()
	}
}

// handleNotices tells the machine what other goroutines have reported, and runs a task.
func (lp *loop) handleNotices() {
	failed, task := lp.notices.take()
	for p, epoch := range failed {
		lp.step(hold.CheckFailed{Partition: p, Epoch: epoch})
	}
	lp.notices.markHandled(failed)
	if task != nil {
		task(lp)
	}
}
