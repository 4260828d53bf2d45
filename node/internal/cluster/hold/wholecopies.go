package hold

import "cmp"

// How many whole copies go into one Copies?
//
// A new member needs hundreds of them, and Handoffs come in between. It stores a message in one go,
// and handles no other mail meanwhile. Nobody decides in a partition until its Handoff has been
// handled. So a partition is frozen for as long as the longest message takes: 10 ms and more for a
// mebibyte of lines. On a busy machine the member's tick was late too. Then it took itself for
// paused, and all its partitions were frozen.
//
// So a message has only a few whole copies. With even fewer, a join would take longer, because
// between two messages there is a round trip.
//
// Empty copies are small, but not free: once a member has a whole copy, the holder announces this
// to all members. The first node of 300 holds all partitions, and would announce 4,000 copies to
// each of them in one go.

const (
	// fullSyncBytes is how many bytes of whole copies a message should have: about 4000 lines.
	// One partition may have more.
	fullSyncBytes = 128 << 10
	// initialFullSyncs is how many whole copies a message has while the holder does not know their
	// size.
	initialFullSyncs = 16
)

// Sized are the Lines of a Copies that tell how large they are.
type Sized interface {
	// Bytes returns the lines of Copies.List[k].
	Bytes(k int) []byte
}

// fullSyncLimit returns how many whole copies the next message to a member may have.
func (m *Machine) fullSyncLimit(to *batchSender) int {
	return min(cmp.Or(to.maxFullSyncs, initialFullSyncs)*m.window(), max(maxAnnouncements/max(len(m.peerNames), 1), 1))
}

// measure learns from a message how large whole copies are.
func (to *batchSender) measure(c *ReplicaBatch) {
	entries, ok := c.Entries.(Sized)
	n, size := 0, 0
	for k := range c.List[:c.Sent] {
		if ok && c.List[k].IsFull() {
			n++
			size += len(entries.Bytes(k))
		}
	}
	if n > 0 {
		to.maxFullSyncs = max(n*fullSyncBytes/max(size, 1), 1)
	}
}
