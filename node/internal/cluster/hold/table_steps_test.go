package hold_test

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A step is what happens in a row of the state table. It returns the effects.
type step = func(b *fixture) []string

// inTurn runs steps, and returns the effects of the last.
func inTurn(steps ...step) step {
	return func(b *fixture) (effects []string) {
		for _, s := range steps {
			effects = s(b)
		}
		return effects
	}
}

func happens(e hold.Event) step { return func(b *fixture) []string { return b.do(e) } }

func passes(d time.Duration) step { return func(b *fixture) []string { return b.wait(d) } }

// viewWith reports a changed view.
func viewWith(change func(*fixture)) step {
	return func(b *fixture) []string {
		change(b)
		return b.view()
	}
}

func homeIs(name string) step { return viewWith(func(b *fixture) { b.home = name }) }

// votes lets a member reply to the last ClaimRequest that it was sent.
func votes(name string, reply hold.ClaimReply) step {
	return func(b *fixture) []string {
		sent := reply
		sent.Round = lastSent[*hold.ClaimRequest](b, name).Round
		return b.from(name, &sent)
	}
}

func (b *fixture) changesUpTo(seq uint64) []string {
	return b.do(hold.ReplicationDue{Seq: func(int) uint64 { return seq }})
}

// replicateTo lets a member acknowledge its full sync.
func (b *fixture) replicateTo(name string) []string {
	b.changesUpTo(5)
	return b.from(name, &hold.ReplicaBatchReply{Number: lastSent[*hold.ReplicaBatch](b, name).Number})
}

func replicatedTo(name string) step { return func(b *fixture) []string { return b.replicateTo(name) } }

func replicationIsDue(b *fixture) []string { return b.changesUpTo(5) }

// refusesBatch lets a member refuse the last batch that it was sent.
func refusesBatch(name string, why hold.StoreResult, known hold.Hold) step {
	return func(b *fixture) []string {
		number := lastSent[*hold.ReplicaBatch](b, name).Number
		return b.from(name, &hold.ReplicaBatchReply{Number: number, Refused: []hold.RefusedUpdate{{Result: why, Hold: known}}})
	}
}

// packetsPass lets packets pass to and from a member, a millisecond later.
func packetsPass(name string) step {
	return func(b *fixture) []string {
		b.now += ms
		b.exchangePackets(name)
		return nil
	}
}

var (
	starts       = viewWith(func(b *fixture) { b.isStarting = true })
	gossipLosesA = viewWith(func(b *fixture) { b.members = b.members[1:] })
	aRefuses     = happens(hold.Unreachable{Name: "a", StartID: 1})
	aCheckFails  = happens(hold.CheckFailed{Epoch: 1})
	cPromises    = votes("c", hold.ClaimReply{Verdict: hold.VerdictPromise})
	cClaims      = receives("c", &hold.ClaimRequest{Round: 1, Target: heldBy("a", 1), Epoch: 3})
)
