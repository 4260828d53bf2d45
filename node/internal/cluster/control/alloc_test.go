//go:build !race

package control

import (
	"testing"

	"github.com/stint-limiter/stint/transport/peer"
)

// After a pause, a node asks about all its partitions at once. If each message took memory, the
// node would be late again, and ask again. (With the race detector, sync.Pool drops values at
// random.)
func TestMailForAllPartitionsTakesNoNewMemory(t *testing.T) {
	all, o := allHolds(), NewOutbox(new(Stats))
	var buf []byte
	if n := testing.AllocsPerRun(20, func() {
		for _, m := range all {
			o.Put(m)
		}
		buf = o.NextPacket(peer.ControlUrgent, buf[:0])
	}); n > 100 {
		t.Errorf("%d messages took memory %v times", len(all), n)
	}
}
