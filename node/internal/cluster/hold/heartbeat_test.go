package hold_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// idle lets time pass without checks, and returns the cadences of the heartbeats that were due.
func (b *fixture) idle(d time.Duration) (cadences []hold.Cadence) {
	for end := b.now + d; b.now < end; {
		b.now += 20 * ms
		b.do(hold.Tick{Idle: true})
		if beat := b.m.NextHeartbeat(b.now); beat != nil {
			cadences = append(cadences, beat.Cadence)
		}
	}
	return cadences
}

func TestHeartbeatsSlowDownOnlyWhileAllAreIdle(t *testing.T) {
	for name, x := range map[string]struct {
		change    func(*fixture)
		cadence   hold.Cadence
		perSecond int
	}{
		"all are idle":          {func(*fixture) {}, hold.CadenceSlow, 2},
		"one is busy":           {func(b *fixture) { b.from("c", &hold.Heartbeat{}) }, hold.CadenceIdle, 10},
		"a dead one was busy":   {func(b *fixture) { b.from("c", &hold.Heartbeat{}); b.members = b.members[:1]; b.view() }, hold.CadenceSlow, 2},
		"one has restarted":     {func(b *fixture) { b.members[1].StartID = 9; b.view() }, hold.CadenceIdle, 10},
		"one is unlisted":       {func(b *fixture) { b.members[1].Unlisted = true; b.view() }, hold.CadenceIdle, 10},
		"this node is leaving":  {func(b *fixture) { b.do(hold.Leave{}) }, hold.CadenceBusy, 10},
		"this node is starting": {func(b *fixture) { b.isStarting = true; b.view() }, hold.CadenceSlow, 2},
	} {
		b := idleFixture(t)
		x.change(b)
		if got := b.idle(400 * ms); len(got) < 4 {
			t.Errorf("%s: the first heartbeats are %v, want the cadence announced at the usual interval", name, got)
		}
		b.idle(time.Second)
		if got, want := b.idle(time.Second), slices.Repeat([]hold.Cadence{x.cadence}, x.perSecond); !slices.Equal(got, want) {
			t.Errorf("%s: the heartbeats of a second are %v, want %v", name, got, want)
		}
	}
}

func idleFixture(t *testing.T) *fixture {
	b := fixtureIn(t, "none")
	b.from("a", &hold.Heartbeat{Cadence: hold.CadenceIdle})
	b.from("c", &hold.Heartbeat{Cadence: hold.CadenceIdle})
	return b
}

func TestTheFirstCheckEndsTheSlowCadence(t *testing.T) {
	b := idleFixture(t)
	b.idle(2 * time.Second)
	b.do(hold.Tick{})
	if beat := b.m.NextHeartbeat(b.now); beat == nil || beat.Cadence != hold.CadenceBusy {
		t.Errorf("NextHeartbeat() = %+v, want a busy one at once", beat)
	}
	for _, want := range []struct {
		slack    time.Duration
		endsSoon bool
	}{{400 * ms, false}, {400 * ms, true}, {0, false}} {
		expect(t, "HeartbeatSlack()", b.m.HeartbeatSlack(), want.slack)
		expect(t, "SlackEndsSoon()", b.m.SlackEndsSoon(), want.endsSoon)
		b.wait(100 * ms)
	}
}

func TestADeafNodeLetsAnotherHandleItsChecks(t *testing.T) {
	b := fixtureIn(t, "held")
	expect(t, "before any packet, ReachesMembers()", b.m.ReachesMembers(), false)
	b.exchangePackets("c")
	for range 4 {
		expect(t, "within 400 ms, Deaf()", b.m.Deaf(), false)
		b.m.PacketAccepted("c", b.now)
		b.wait(100 * ms)
	}
	expect(t, "Deaf()", b.m.Deaf(), true)
	expect(t, "ReachesMembers()", b.m.ReachesMembers(), true)
	expect(t, "Route()", b.m.Route(0), hold.Route{Kind: hold.RouteRelay, Hold: heldBy("b", 1), To: "c"})
	b.exchangePackets("c")
	if got := b.wait(20 * ms); !slices.Contains(got, "c: confirm 1") {
		t.Errorf("when it hears again, the effects are %q, want a Confirm", got)
	}
}

func TestTimersGrowWithTheRoundTrip(t *testing.T) {
	want := hold.Patience(1)
	expect(t, "ForRoundTrip(5ms)", want.ForRoundTrip(5*ms), want)
	expect(t, "ForRoundTrip(1h)", want.ForRoundTrip(time.Hour), want.ForRoundTrip(200*ms))
	b := newFixture(t)
	b.m.SetRoundTrip(25 * ms) // an exchange takes 60 ms more than the timers allow
	want.ProbeTimeout = 160 * ms
	want.HandoffTimeout = 190 * ms
	want.HandoffResend = 100 * ms
	want.ClaimRetry = 75 * ms
	want.TrustHolder = 420 * ms
	want.AckTimeout = 130 * ms
	want.LeaseReturnTime = 155 * ms
	want.RoundTimeout = 250 * ms
	want.MaxClaimAge = 380 * ms
	want.PromiseTime = 510 * ms
	expect(t, "Timers()", b.m.Timers(), want)
}
