package control

import (
	"reflect"
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

// Nodes that stall in turn must still get each other's requests for patience.
func TestOnlyMessagesAboutPatienceSurviveAPause(t *testing.T) {
	all := []hold.Message{&hold.Alarm{}, &hold.PatienceRequest{Scale: 1}, &hold.HolderQuery{}, &hold.PatienceGrant{Scale: 2}}
	want := []hold.Message{all[1], all[3]}

	out := NewOutbox(new(Stats))
	for _, m := range all {
		out.Put(m)
	}
	out.Clear()
	if got, err := read(out.NextPacket(peer.ControlUrgent, nil)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("after Outbox.Clear, the packet has %v (%v), want %v", got, err, want)
	}

	from := peer.Member{Name: "a", StartID: 1}
	for name, deliver := range map[string]func(*Inbox){
		"Deliver and Clear": func(in *Inbox) { in.Deliver(from, packetOf(all...)); in.Clear() },
		"DeliverStale":      func(in *Inbox) { in.DeliverStale(from, packetOf(all...)) },
	} {
		in := NewInbox(partitions, new(Stats))
		deliver(in)
		var got []hold.Message
		for _, d := range in.Take() {
			got = append(got, d.Message)
		}
		if left := in.bytes[peer.ControlUrgent].Load(); !reflect.DeepEqual(got, want) || left != 0 {
			t.Errorf("after %s, Take() has %v and leaves %d bytes, want %v and none", name, got, left, want)
		}
	}
}
