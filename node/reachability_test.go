package node

import (
	"testing"
	"time"
)

// A node that starts names the port that is closed, also when the members have given it up because
// of that.
func TestClosedPortsAreNamed(t *testing.T) {
	for _, c := range []struct {
		name          string
		packetArrived bool
		state         contactState
		want          connectivityFault
	}{
		{"alone", false, contactState{starting: true, noGossip: true}, faultNone},
		{"all is well", true, contactState{hasOthers: true, starting: true, reachesOthers: true}, faultNone},
		{"the address is wrong", false, contactState{hasOthers: true, starting: true, reachesOthers: true, noGossip: true}, faultInbound},
		{"the peers' port is closed", false, contactState{hasOthers: true, starting: true, reachesOthers: true}, faultInbound},
		{"the gossip port is closed", true, contactState{hasOthers: true, starting: true, reachesOthers: true, noGossip: true}, faultGossip},
		{"the gossip port is closed, and the members have given the node up", true, contactState{hasOthers: true, starting: true, reachesOthers: true, noGossip: true, deaf: true}, faultGossip},
		{"the members' ports are closed", true, contactState{hasOthers: true, starting: true}, faultOutbound},
		{"the peers' port is closed later", true, contactState{hasOthers: true, reachesOthers: true, deaf: true}, faultInbound},
	} {
		r := reachability{packetArrived: c.packetArrived}
		if got := r.update(time.Second, c.state); got != faultNone {
			t.Errorf("%s: fault %q is reported immediately; want it only after reportFaultAfter", c.name, got)
		}
		if got := r.update(time.Second+reportFaultAfter, c.state); got != c.want {
			t.Errorf("%s: trouble %q, want %q", c.name, got, c.want)
		}
	}
}

// At a high patience, the death of the only peer can look like a closed port for several seconds.
func TestDeafnessIsReportedOnceNoCrashExplainsIt(t *testing.T) {
	state := contactState{hasOthers: true, reachesOthers: true, deaf: true, falseDeafness: 12 * time.Second}
	r := reachability{packetArrived: true}
	for lasted := time.Duration(0); lasted <= state.falseDeafness; lasted += time.Second {
		want := faultNone
		if lasted == state.falseDeafness {
			want = faultInbound
		}
		if got := r.update(time.Minute+lasted, state); got != want || r.mustStayOut(state) {
			t.Errorf("after %v: fault %q, out of the rings %v; want %q, and the node in the rings", lasted, got, r.mustStayOut(state), want)
		}
	}
}
