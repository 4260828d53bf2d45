package hold_test

import (
	"cmp"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A distance describes the network between all members. The zero value is one data center.
type distance struct {
	name     string
	rtt      time.Duration // the shortest round trip; jitter adds up to a tenth
	loss     float64       // share of the packets that are lost
	patience float64       // 0: 1
}

var distances = []distance{
	{name: "2ms", rtt: 2 * ms},
	{name: "2ms_loss", rtt: 2 * ms, loss: .01},
	{name: "30ms", rtt: 30 * ms},
	{name: "30ms_loss", rtt: 30 * ms, loss: .01},
	{name: "40ms", rtt: 40 * ms},
	{name: "150ms", rtt: 150 * ms, patience: 4},
}

// resendTrips is how many round trips later a lost packet is delivered.
const resendTrips = 3

// setDistance must be called before begin.
func (w *simulation) setDistance(d distance) {
	if d.rtt == 0 {
		return
	}
	w.distance = d
	w.timers = hold.Patience(cmp.Or(d.patience, 1))
	w.net.minDelay, w.net.maxDelay = d.rtt/2, d.rtt/2+d.rtt/20
}

// sendControl is send for a machine's message. A stream has one packet in flight, so the message
// first waits for up to a round trip.
func (t *network) sendControl(from *node, to string, start uint64, survives bool, deliver func(d *node), gone func()) {
	if t.w.distance.rtt == 0 {
		t.sendPacket(from, to, start, survives, deliver, gone)
		return
	}
	from.after(t.w.between(0, 2*t.maxDelay), func() { t.sendPacket(from, to, start, survives, deliver, gone) })
}

// scaled multiplies a time by the patience.
func (w *simulation) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) * cmp.Or(w.distance.patience, 1))
}

// longerWait scales a bound on waiting in one data center to this distance. Every 100 ms of it
// stand for a step of the protocol, which takes up to four round trips longer.
func (w *simulation) longerWait(d time.Duration) time.Duration {
	steps := float64(d) / float64(100*ms)
	wait := w.scaled(d) + time.Duration(steps*4*float64(w.distance.rtt))
	if w.distance.loss > 0 {
		wait += 2 * resendTrips * w.distance.rtt
	}
	return wait
}

// replicationLag returns the age of the oldest change that a replica may lack.
func (w *simulation) replicationLag() time.Duration {
	lag := w.timers.ReplicateEvery + 5*ms
	if w.distance.rtt > 0 {
		// A change waits for the reply to the previous batch, and is then sent itself.
		lag += 5 * w.distance.rtt
	}
	if w.distance.loss > 0 {
		lag += resendTrips * w.distance.rtt
	}
	return lag
}
