package hold_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// These tests play the members that may replicate b's partition.

// Changes must go to the member that has their base. Members lose, refuse and acknowledge batches
// at random here, so another member may become the replica at any moment.
func TestChangesGoToTheReplica(t *testing.T) {
	changes, moves := 0, 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		b := newFixture(t)
		b.bringTo("held")
		b.sent = nil
		replica, seq := "", uint64(5)
		for range 200 {
			b.wait(time.Duration(1+r.IntN(4)) * 20 * ms)
			for _, name := range []string{"a", "c"} {
				if r.IntN(3) > 0 {
					b.from(name, &hold.HolderInfo{}) // show that the member is there
				}
			}
			seq++
			b.sent = nil
			b.do(hold.ReplicationDue{Seq: func(int) uint64 { return seq }})
			for _, s := range b.sent {
				k, ok := s.Message.(*hold.ReplicaBatch)
				if !ok {
					continue
				}
				if !k.List[0].IsFull() {
					changes++
					if s.To != replica {
						t.Fatalf("seed %d: changes go to %s, want the replica %q", seed, s.To, replica)
					}
				}
				switch r.IntN(8) {
				case 0: // the reply is lost
				case 1:
					b.from(s.To, &hold.ReplicaBatchReply{Number: k.Number, Refused: []hold.RefusedUpdate{{Hold: hold.Hold{}, Result: hold.StoreNotReady}}})
				default:
					b.from(s.To, &hold.ReplicaBatchReply{Number: k.Number})
					if replica != s.To {
						replica = s.To
						moves++
					}
				}
			}
		}
	}
	if changes < 1000 || moves < 300 {
		t.Errorf("%d updates and %d changes of replica, want at least 1000 and 300", changes, moves)
	}
}

// A member that acknowledges too late is avoided, for longer each time. Each new try costs time in
// which no member has the latest changes.
func TestLateMemberIsAvoided(t *testing.T) {
	b := newFixture(t)
	b.bringTo("held") // the home is a, so a is the first choice
	seq := uint64(5)
	to := func() string {
		seq++
		b.sent = nil
		b.do(hold.ReplicationDue{Seq: func(int) uint64 { return seq }})
		for _, s := range b.sent {
			if k, ok := s.Message.(*hold.ReplicaBatch); ok {
				if s.To == "c" { // it is the replica meanwhile, and acknowledges in time
					b.from("c", &hold.ReplicaBatchReply{Number: k.Number})
				}
				return s.To
			}
		}
		return ""
	}
	var avoided []time.Duration
	for range 3 {
		var late uint64
		for sent := ""; sent != "c"; b.wait(20 * ms) {
			b.from("a", &hold.HolderInfo{Hold: hold.Hold{}}) // a is there
			sent = to()
			if sent == "a" {
				late = lastSent[*hold.ReplicaBatch](b, "a").Number
			}
		}
		began := b.now
		b.from("a", &hold.ReplicaBatchReply{Number: late})
		for to() != "a" {
			b.from("a", &hold.HolderInfo{Hold: hold.Hold{}})
			b.wait(20 * ms)
		}
		avoided = append(avoided, b.now-began)
	}
	for i := range avoided[1:] {
		if avoided[i+1] < avoided[i]*3/2 {
			t.Errorf("avoided for %v, want each time at least 1.5 times the last", avoided)
			break
		}
	}
}

// A member with a full table gets no replicas for failover. But it gets the partitions that it is
// the home of at once, and evicts entries for them.
func TestFullMemberIsHandedItsPartitions(t *testing.T) {
	b := newFixture(t)
	b.bringTo("held")
	seq := uint64(5)
	nextBatch := func() (string, *hold.ReplicaBatch) {
		seq++
		b.sent = nil
		b.wait(20 * ms)
		b.do(hold.ReplicationDue{Seq: func(int) uint64 { return seq }})
		for _, s := range b.sent {
			if k, ok := s.Message.(*hold.ReplicaBatch); ok {
				return s.To, k
			}
		}
		return "", nil
	}
	full, k := nextBatch()
	if full == "" {
		t.Fatal("no batch was sent, want one")
	}
	b.from(full, &hold.ReplicaBatchReply{Number: k.Number, Refused: []hold.RefusedUpdate{{Hold: heldBy("b", k.List[0].Epoch), Result: hold.StoreNoCapacity}}})
	for range 5 {
		other, k := nextBatch()
		if other == full {
			t.Fatalf("%s is full and was sent another batch, want none", full)
		}
		if k != nil {
			b.from(other, &hold.ReplicaBatchReply{Number: k.Number})
		}
	}
	b.home = full
	b.view()
	to, k := nextBatch()
	if to != full || !k.List[0].IsFull() {
		t.Fatalf("want a full sync to the home %s, got a batch to %q", full, to)
	}
	b.from(full, &hold.ReplicaBatchReply{Number: k.Number})
	lastSent[*hold.Handoff](b, full)
}

// A machine with NoReplicas replicates only for handoffs, and drops the replicas that it no longer
// needs.
func TestNoReplicas(t *testing.T) {
	b := newFixture(t)
	b.m = hold.New(hold.Config{Name: "b", StartID: 2, Partitions: 1, Timers: hold.Patience(1), Disabled: hold.RuleFirstEpoch, NoReplicas: true})
	b.do(hold.Tick{})
	b.view()
	b.bringTo("held")
	due := hold.ReplicationDue{Seq: func(int) uint64 { return 5 }}
	if effects := b.do(due); len(effects) > 0 || b.m.Counts().UnderReplicated != 0 {
		t.Errorf("at the home: %q, %d under-replicated; want nothing", effects, b.m.Counts().UnderReplicated)
	}
	b.home = "c"
	b.view()
	if effects := b.do(due); !slices.Contains(effects, "c: copy, whole") {
		t.Errorf("with the home c: %q, want a full sync to c", effects)
	}
	b.home = "b"
	b.view()
	if effects := b.do(due); !slices.Contains(effects, "c: drop copy") {
		t.Errorf("at the home again: %q, want a DropReplica to c", effects)
	}
	if msg := lastSent[*hold.DropReplica](b, "c"); msg.Replica != "" || msg.Hold != heldBy("b", 1) {
		t.Errorf("DropReplica = %+v, want b's hold and no replica", msg)
	}
	if effects := b.do(due); len(effects) > 0 {
		t.Errorf("after the drop: %q, want no effects", effects)
	}
	// late: b is the home again
	b.from("c", &hold.ReplicaBatchReply{Number: lastSent[*hold.ReplicaBatch](b, "c").Number})
	b.handOverToC(due)
	if _, s := b.m.Hold(0); s != hold.StateFrozen {
		t.Errorf("state = %v, want frozen", s)
	}
}

// handOverToC makes c the home, and lets it acknowledge its full sync.
func (b *fixture) handOverToC(due hold.ReplicationDue) {
	b.home = "c"
	b.view()
	b.do(due)
	k := lastSent[*hold.ReplicaBatch](b, "c")
	b.from("c", &hold.ReplicaBatchReply{Number: k.Number})
}
