package control

import "sync/atomic"

// Stats counts the control messages between this node and all other members. The counters only
// increase, and may be read at any time. The arrays are indexed by Kind.
type Stats struct {
	Out       [KindCount]atomic.Uint64 // messages put into packets
	In        [KindCount]atomic.Uint64 // messages delivered
	Full      [KindCount]atomic.Uint64 // messages dropped because the member's outbox was full
	Replaced  atomic.Uint64            // messages superseded before they were sent
	InboxFull atomic.Uint64            // packets rejected because the inbox was full
	Bad       atomic.Uint64            // packets that could not be read
}

// kindCounts counts the messages of one packet by kind, so that each shared counter is updated once
// per packet.
type kindCounts [KindCount]uint64

func (c *kindCounts) addTo(totals *[KindCount]atomic.Uint64) {
	for kind, n := range c {
		if n > 0 {
			totals[kind].Add(n)
		}
	}
}
