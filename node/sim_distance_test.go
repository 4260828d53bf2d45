package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A simDistance describes the network between all members. The zero value is one data centre.
type simDistance struct {
	name     string
	rtt      time.Duration // the shortest round trip; jitter adds up to a tenth
	loss     float64       // share of the packets between peers that are lost
	patience float64       // 0: 1
}

var simDistances = []simDistance{
	{name: "2ms", rtt: 2 * time.Millisecond},
	{name: "2ms_loss", rtt: 2 * time.Millisecond, loss: .01},
	{name: "30ms", rtt: 30 * time.Millisecond},
	{name: "30ms_loss", rtt: 30 * time.Millisecond, loss: .01},
	{name: "40ms", rtt: 40 * time.Millisecond},
	{name: "150ms", rtt: 150 * time.Millisecond, patience: 4},
}

// distanceNamed returns one of simDistances.
func distanceNamed(name string) simDistance {
	return simDistances[slices.IndexFunc(simDistances, func(d simDistance) bool { return d.name == name })]
}

// setDistance must be called before the first node starts.
func (s *sim) setDistance(d simDistance) {
	s.distance, s.ledger.distance = d, d
	if d.patience != 0 {
		s.timers = hold.Patience(d.patience)
	}
	s.setDelay(simDelay, 10*simDelay)
	s.peers.SetLoss(d.loss)
}

// setDelay sets how long packets take one way in one data centre. At a distance, that counts instead.
func (s *sim) setDelay(shortest, longest time.Duration) {
	if rtt := s.distance.rtt; rtt > 0 {
		shortest, longest = rtt/2, max(rtt/2+rtt/20, longest)
	}
	s.peers.SetDelay(shortest, longest)
}

// scaled multiplies a time by the patience.
func (d simDistance) scaled(t time.Duration) time.Duration {
	return time.Duration(float64(t) * cmp.Or(d.patience, 1))
}

// longer returns what a bound for one data centre becomes at this distance. Every 100 ms of it stand
// for a step of the protocol, which takes up to four round trips longer. Each lost packet can cost a
// timeout and a repeat. Losses are random and have no maximum, so the bound follows how many occurred meanwhile.
// It allows for one at least, because a loss just before the check delays it too.
func (d simDistance) longer(t time.Duration, lost int) time.Duration {
	steps := float64(t) / float64(100*time.Millisecond)
	t = d.scaled(t) + time.Duration(steps*4*float64(d.rtt))
	if d.loss > 0 {
		t += time.Duration(max(lost, 1)) * (6*d.rtt + 20*time.Millisecond)
	}
	return t
}

// lossWindow returns the constant of that name for the distance. A change waits for the reply to the
// replication message before it, and with packet loss also for a repeat of that one.
func (l *ledger) lossWindow() time.Duration {
	d := l.distance
	window := d.scaled(lossWindow) + 3*d.rtt
	if d.loss > 0 {
		window += 3 * d.rtt
	}
	return window
}
