package hold_test

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// Behind a failed link, a route can change before each heartbeat that arrives.
func TestALostAnnouncementIsNoticedWhileRoutesChange(t *testing.T) {
	b := newFixture(t)
	b.bringTo("none")
	b.sent = nil
	for i := range 20 { // longer than the pause between two queries
		replica := []string{"c", "b"}[i%2]
		b.wait(100 * ms)
		b.m.NextHeartbeat(b.now)
		b.from("a", &hold.HolderInfo{Hold: heldBy("a", 1), Replica: replica})
		b.from("a", &hold.Heartbeat{HoldsChecksum: 0}) // a has handed the partition off
	}
	lastSent[*hold.HolderQuery](b, "a")
}
