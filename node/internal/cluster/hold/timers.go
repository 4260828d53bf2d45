package hold

import (
	"fmt"
	"time"
)

// Timers are the timeouts and intervals of the protocol. They depend on each other: Check lists the
// inequalities. Scale all of them with Patience, and change none alone. The values in brackets are
// those of Patience(1).
//
// Another node takes over the partitions of a dead node after CheckTimeout + RoundTimeout, 230 ms.
// It takes less if the dead node's machine refuses connections, and more if the members are far
// apart: see ForRoundTrip.
type Timers struct {
	Tick       time.Duration // [20 ms] between two ticks
	MaxTickAge time.Duration // [80 ms] a node with an older tick was paused, and must confirm its holds

	Heartbeat    time.Duration // [100 ms] between two heartbeats
	CheckTimeout time.Duration // [100 ms] a check waits this long for the holder
	CircuitOpen  time.Duration // [300 ms] after a failure, a member gets no checks for this long
	// [1 s] checks use a relay for this long before the direct route is tried again
	RelayTime time.Duration

	ProbeTimeout time.Duration // [100 ms] a voter waits this long for the target of a claim
	RoundTimeout time.Duration // [130 ms] a claimer waits this long for the voters
	MaxClaimAge  time.Duration // [200 ms] an older round cannot be won
	PromiseTime  time.Duration // [300 ms] a voter's promise lasts this long
	ClaimRetry   time.Duration // [60 ms] longest pause before a claimer tries again after VerdictBusy
	TrustHolder  time.Duration // [300 ms] after a round found the holder, no round against it for this long

	HandoffTimeout time.Duration // [130 ms] after this long without a reply, the sender of a Handoff claims
	HandoffResend  time.Duration // [40 ms] between retries of a Handoff
	// [1 s] a member that refused a handoff is not offered the partition for this long
	RefusedPause   time.Duration
	RebalanceEvery time.Duration // [100 ms] between scans for partitions to hand off or claim

	ReplicateEvery time.Duration // [50 ms] between ReplicationDue events
	// [100 ms] unit of the time that the holder waits for acknowledgements: see ackTimeouts
	AckTimeout      time.Duration
	AnnounceEvery   time.Duration // [1 s] between two announcements of what a member holds
	LeaseReturnTime time.Duration // [125 ms] the unused hits of an expired lease are returned within this time
}

// Patience returns the timers scaled by a factor. Use more than 1 for machines that are more than
// 40 ms apart. Every failover takes longer by the same factor.
func Patience(factor float64) Timers {
	ms := func(n float64) time.Duration { return time.Duration(n * factor * float64(time.Millisecond)) }
	return Timers{
		Tick: ms(20), MaxTickAge: ms(80),
		Heartbeat: ms(100), CheckTimeout: ms(100), CircuitOpen: ms(300), RelayTime: ms(1000),
		ProbeTimeout: ms(100), RoundTimeout: ms(130), MaxClaimAge: ms(200),
		PromiseTime: ms(300), ClaimRetry: ms(60), TrustHolder: ms(300),
		HandoffTimeout: ms(130), HandoffResend: ms(40), RefusedPause: ms(1000), RebalanceEvery: ms(100),
		ReplicateEvery: ms(50), AckTimeout: ms(100), AnnounceEvery: ms(1000), LeaseReturnTime: ms(125),
	}
}

// Scaled returns the timers of a node that waits for slow members: see patience.go.
func (t Timers) Scaled(s Scale) Timers {
	for _, timeout := range []*time.Duration{
		&t.MaxTickAge, &t.CheckTimeout, &t.RelayTime,
		&t.ProbeTimeout, &t.RoundTimeout, &t.MaxClaimAge, &t.PromiseTime, &t.ClaimRetry, &t.TrustHolder,
		&t.HandoffTimeout, &t.HandoffResend, &t.AckTimeout, &t.LeaseReturnTime,
	} {
		*timeout <<= s
	}
	return t
}

// roundTrip is the allowance for the network and the scheduler in each inequality, at Patience(1).
const roundTrip = 15 * time.Millisecond

// networkAllowance returns roundTrip, scaled like the timers.
func (t Timers) networkAllowance() time.Duration {
	return time.Duration(float64(roundTrip) * float64(t.RoundTimeout) / float64(130*time.Millisecond))
}

// Check returns an error that names the first broken inequality of the configured timers.
func (t Timers) Check() error {
	rt := t.networkAllowance()
	for _, c := range []struct {
		less, more time.Duration
		what       string
	}{
		{1, t.Tick, "Tick is positive"},
		{2 * t.Tick, t.MaxTickAge, "2 × Tick ≤ MaxTickAge: one late tick is no pause"},
		{t.Heartbeat + rt, t.RoundTimeout, "Heartbeat + round trip ≤ RoundTimeout: each round includes a heartbeat"},
		{t.MaxTickAge + rt, t.ProbeTimeout, "MaxTickAge + round trip ≤ ProbeTimeout: a stalled holder detects its stall before its peers declare it dead"},
		{t.ProbeTimeout + 2*rt, t.RoundTimeout, "ProbeTimeout + 2 round trips ≤ RoundTimeout: a voter can probe and reply within the round"},
		{t.RoundTimeout, t.MaxClaimAge, "RoundTimeout ≤ MaxClaimAge: a round that took its full time can still be won"},
		{t.MaxClaimAge + t.MaxTickAge + rt, t.PromiseTime, "MaxClaimAge + MaxTickAge + round trip ≤ PromiseTime: a promise lasts until its claimer can no longer win"},
		{t.RoundTimeout, t.HandoffTimeout, "RoundTimeout ≤ HandoffTimeout: the sender of a handoff gives up on the receiver no earlier than a claimer would"},
		{t.RoundTimeout + t.ClaimRetry, t.TrustHolder, "RoundTimeout + ClaimRetry ≤ TrustHolder: the holder's own round fits between the rounds of others"},
		{t.CheckTimeout + t.Tick, t.LeaseReturnTime, "CheckTimeout + Tick ≤ LeaseReturnTime: a lease with a slow response is returned before the handoff"},
		{t.MaxTickAge + rt, t.LeaseReturnTime, "MaxTickAge + round trip ≤ LeaseReturnTime: a lease of a node with a late tick is returned before the handoff"},
		{t.CheckTimeout + t.RoundTimeout, t.CheckTimeout * 5 / 2, "CheckTimeout + RoundTimeout ≤ 2.5 × CheckTimeout: a failover takes one round"},
	} {
		if c.less > c.more {
			return fmt.Errorf("timers violate %q: %v is more than %v; scale all of them together with --patience", c.what, c.less, c.more)
		}
	}
	return nil
}
