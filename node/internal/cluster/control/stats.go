package control

import "sync/atomic"

// Stats counts the mail of all members together. Every counter only rises. Read it at any time.
type Stats struct {
	Out       [KindCount]atomic.Uint64 // messages put into packets
	In        [KindCount]atomic.Uint64 // messages delivered
	Full      [KindCount]atomic.Uint64 // messages refused because too much waits for the member
	Replaced  atomic.Uint64            // messages that another one made superfluous before they were sent
	InboxFull atomic.Uint64            // packets refused because too much waits here
	Bad       atomic.Uint64            // packets that could not be read
}

// A kindCounts counts the messages of one packet by kind, so that each shared counter is changed once a
// packet.
type kindCounts [KindCount]uint64

func (t *kindCounts) addTo(kinds *[KindCount]atomic.Uint64) {
	for k, n := range t {
		if n > 0 {
			kinds[k].Add(n)
		}
	}
}
