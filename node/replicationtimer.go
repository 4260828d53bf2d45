package node

import "time"

// A replicationTimer starts a replication round once per interval while there is something to replicate.
// Otherwise it does not fire, because waking an idle process costs more than a check. Only the loop
// uses it.
type replicationTimer struct {
	*time.Timer
	isArmed bool
	nextAt  time.Duration // the earliest start of the next round
}

// scheduleReplication runs on each tick. Ticks are more frequent than rounds, so no change waits for
// longer than one interval.
func (lp *loop) scheduleReplication() {
	timer := &lp.replicationTimer
	if timer.isArmed || (!lp.table.HasChanged() && !lp.machine.NeedsReplication()) {
		return
	}
	now := lp.watchdog.Now()
	if now >= timer.nextAt {
		timer.nextAt = now
		lp.replicateOnSchedule()
		return
	}
	timer.isArmed = true
	timer.Reset(timer.nextAt - now)
}

// replicateOnSchedule starts the round that is due. If it is late, that does not delay the next one.
func (lp *loop) replicateOnSchedule() {
	lp.replicationTimer.isArmed = false
	lp.replicationTimer.nextAt += lp.cfg.Timers.ReplicateEvery
	lp.replicate()
}
