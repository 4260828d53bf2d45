package members

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"
)

// withoutPushPull leaves only the repair to bring a member up to date.
func withoutPushPull(c *Config) { c.Timing.PushPull = time.Hour }

// withFastGossip ends a member's broadcasts within tens of milliseconds.
func withFastGossip(c *Config) {
	withoutPushPull(c)
	c.Timing.GossipInterval = 5 * time.Millisecond
}

// startThree starts n0 and n1 with the given change and n2 without periodic state exchanges. It
// waits until their gossip has ended.
func startThree(w *simulation, change func(*Config)) []*Members {
	all := []*Members{w.start("n0", 0, change), w.start("n1", 1, change, 0), w.start("n2", 2, withoutPushPull, 0)}
	time.Sleep(10 * time.Second)
	return all
}

// A member misses a broadcast while packets to it are lost. The loss is shorter than a probe's
// timeout: after a longer one, the test for blocked UDP would exchange the full state.
func TestMissedGossipIsRepaired(t *testing.T) {
	tests := []struct {
		name   string
		change func(w *simulation, all []*Members)
		knows  func(*View) bool
	}{
		{
			"metadata",
			func(_ *simulation, all []*Members) { all[0].SetLocal(Local{Serving: true}) },
			func(v *View) bool { n0, _ := v.Get("n0"); return n0.Serving },
		},
		{
			"join",
			func(w *simulation, _ []*Members) { w.start("n3", 3, withFastGossip, 0) },
			hasState("n3", Alive),
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			simulate(t, func(w *simulation) {
				all := startThree(w, withFastGossip)
				w.net.Ports(func(_, to netip.AddrPort, tcp bool) bool { return tcp || to != at(2) })
				test.change(w, all)
				time.Sleep(100 * time.Millisecond)
				w.net.Ports(nil)
				time.Sleep(100 * time.Millisecond)
				if test.knows(all[2].View()) {
					w.Fatal("n2 did not miss the broadcast, so the test shows nothing")
				}
				await(w, all[2], 4*time.Second, test.knows)
			})
		})
	}
}

// Changes that gossip delivers cause no state exchange, and neither does a member that has left.
func TestDeliveredGossipNeedsNoRepair(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := startThree(w, withoutPushPull)
		if err := all[2].Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		var streams atomic.Int32
		w.net.Ports(func(_, _ netip.AddrPort, tcp bool) bool {
			if tcp {
				streams.Add(1)
			}
			return true
		})
		for i := range uint64(20) {
			all[i%2].SetLocal(Local{Serving: true, RingID: i})
			time.Sleep(time.Duration(i) * 170 * time.Millisecond)
		}
		if n := streams.Load(); n != 0 {
			t.Errorf("%d connections, want none", n)
		}
	})
}

func TestChecksumDependsOnlyOnLiveMembers(t *testing.T) {
	var a, b metaChecksum
	a.set("n0", []byte("old"))
	a.set("n1", []byte("x"))
	a.set("n2", []byte("y"))
	a.set("n0", []byte("new"))
	a.remove("n2")
	b.set("n1", []byte("x"))
	b.set("n0", []byte("new"))
	if a.value() != b.value() {
		t.Errorf("checksums of the same members are %x and %x", a.value(), b.value())
	}
}

// A truncated reply is no difference.
func TestReplyWithoutChecksumIsNotCompared(t *testing.T) {
	m := &Members{compared: make(chan comparison, 1)}
	m.checksum.set("n0", []byte("x"))
	reply := probeReply{Version: probeReplyVersion}.encode()
	m.compareChecksum(at(1), reply)
	if len(m.compared) != 0 {
		t.Fatalf("compared %+v, want no comparison", <-m.compared)
	}
	m.compareChecksum(at(1), m.checksum.appendTo(reply))
	if c := <-m.compared; c.differs {
		t.Errorf("its own checksum gives %+v, want no difference", c)
	}
}
