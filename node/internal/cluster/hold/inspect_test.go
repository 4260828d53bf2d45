package hold_test

import (
	"maps"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// fixtureIn returns a fixture whose partition is in a state.
func fixtureIn(t *testing.T, state string) *fixture {
	b := newFixture(t)
	b.bringTo(state)
	return b
}

// exchangePackets records that packets pass to and from some members now.
func (b *fixture) exchangePackets(names ...string) {
	for _, name := range names {
		b.m.PacketArrived(name, b.now)
		b.m.PacketAccepted(name, b.now)
	}
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

func TestWhatEachStateReports(t *testing.T) {
	own := hold.Version{Epoch: 1, StartID: 2}
	for state, want := range map[string]struct {
		counts   hold.Counts
		unheld   int
		version  hold.Version
		incoming map[string]int
	}{
		"none":      {},
		"copy":      {counts: hold.Counts{Replicas: 1}, version: hold.Version{Epoch: 1, StartID: 1, Seq: 5}},
		"held":      {counts: hold.Counts{Held: 1, UnderReplicated: 1}, version: own},
		"unsure":    {counts: hold.Counts{Held: 1, Unsure: 1, UnderReplicated: 1}, unheld: 1, version: own},
		"frozen":    {counts: hold.Counts{Frozen: 1}, version: own},
		"returning": {counts: hold.Counts{Returning: 1, UnderReplicated: 1, HomeNotHeld: 1}, version: hold.Version{Epoch: 1}, incoming: map[string]int{"c": 1}},
	} {
		t.Run(state, func(t *testing.T) {
			b := fixtureIn(t, state)
			b.exchangePackets("a", "c")
			expect(t, "Counts()", b.m.Counts(), want.counts)
			expect(t, "Unheld()", b.m.Unheld(), want.unheld)
			expect(t, "ReplicaVersion()", b.m.ReplicaVersion(0), want.version)
			expect(t, "ReturnsTo(c)", b.m.ReturnsTo("c"), state == "returning")
			expect(t, "HeldSince() is the time of the claim", b.m.HeldSince(0) == time.Hour, want.version == own)
			if got := b.m.IncomingByHolder(); !maps.Equal(got, want.incoming) {
				t.Errorf("IncomingByHolder() = %v, want %v", got, want.incoming)
			}
		})
	}
}

func TestAHolderThatGossipLacksCountsWhilePacketsPassBothWays(t *testing.T) {
	b := newFixture(t)
	expect(t, "without a holder, Unheld()", b.m.Unheld(), 1)
	b.bringTo("none")
	b.members = b.members[1:]
	b.view()
	b.m.PacketArrived("a", b.now)
	expect(t, "while its packets only arrive, Unheld()", b.m.Unheld(), 1)
	b.m.PacketAccepted("a", b.now)
	expect(t, "while they pass both ways, Unheld()", b.m.Unheld(), 0)
	b.m.ConnectionsClosed("a", 99)
	expect(t, "after another run has closed, Unheld()", b.m.Unheld(), 0)
	b.m.ConnectionsClosed("a", 1)
	expect(t, "after it has closed, Unheld()", b.m.Unheld(), 1)
}

func TestCountersAreUnderReplicatedWhenTheOtherNodeFails(t *testing.T) {
	for _, state := range []string{"copy", "held"} {
		for name, fail := range map[string]func(*fixture){
			"falls silent": func(b *fixture) { b.wait(400 * ms) },
			"restarts":     func(b *fixture) { b.members[0].StartID = 9; b.view() },
			"leaves":       func(b *fixture) { b.gone["a"] = 1; b.view() },
		} {
			b := fixtureIn(t, state)
			if state == "held" {
				b.replicateTo("a")
			}
			b.exchangePackets("a")
			expect(t, state+": at first, UnderReplicated", b.m.Explain(0).UnderReplicated, false)
			fail(b)
			expect(t, state+": after a "+name+", UnderReplicated", b.m.Explain(0).UnderReplicated, true)
		}
	}
}

func TestAReplicaThatLagsIsReported(t *testing.T) {
	b := fixtureIn(t, "held")
	b.replicateTo("a")
	b.exchangePackets("a")
	b.changesUpTo(6)
	b.wait(40 * ms)
	expect(t, "with the usual lag, UnderReplicated", b.m.Counts().UnderReplicated, 0)
	b.wait(40 * ms)
	expect(t, "after that, UnderReplicated", b.m.Counts().UnderReplicated, 1)
	partitions, oldest := b.m.ReplicationLag(func(int) uint64 { return 6 })
	if partitions != 1 || oldest != 80*ms {
		t.Errorf("ReplicationLag() = %d, %v; want 1, 80ms", partitions, oldest)
	}
}

// Package node applies an update in place if ExtendsReplica says that the machine will store it.
func TestExtendsReplicaPredictsWhatIsStored(t *testing.T) {
	for _, state := range []string{"none", "copy", "held", "returning"} {
		for _, hasQuit := range []bool{false, true} {
			for _, from := range []string{"a", "c"} {
				for _, batch := range []*hold.ReplicaBatch{changesSince(1, 5, 6), changesSince(1, 4, 5), changesSince(1, 6, 7), changesSince(3, 5, 6), fullSync(1, 6)} {
					b := fixtureIn(t, state)
					if hasQuit {
						b.do(hold.Quit{})
					}
					update := &batch.List[0]
					got := b.m.ExtendsReplica(from, startOf(from), update)
					isStored := len(b.from(from, batch)) > 0 && !update.Ignored
					if want := isStored && !update.IsFull(); got != want {
						t.Errorf("%s, quit %v: ExtendsReplica(%s, %+v) = %v, want %v", state, hasQuit, from, update, got, want)
					}
				}
			}
		}
	}
}
