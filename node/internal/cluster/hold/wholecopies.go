package hold

import "cmp"

// Full syncs per batch are limited for two reasons.
//
// A new member needs hundreds of full syncs, and receives Handoffs in between. It stores a batch in
// one step and handles no other control message meanwhile. A partition stays frozen until its
// Handoff is handled, so the freeze lasts as long as the largest batch takes: 10 ms or more per MiB
// of entries. On a busy machine this also delays the member's tick. It then considers itself
// paused, and freezes all its partitions. Even smaller batches would slow down a join, because each
// one costs a round trip.
//
// Empty partitions are small but not free, because the holder announces each complete replica to
// all members. The first node of 300 holds all partitions, and would send 4,000 announcements to
// each member in one step.

const (
	// fullSyncBytes is the target size of the full syncs in a batch: about 4,000 entries. A single
	// partition may exceed it.
	fullSyncBytes = 128 << 10
	// initialFullSyncs is the number of full syncs in a batch until the holder knows their size.
	initialFullSyncs = 16
)

// Sized is implemented by the Entries of a ReplicaBatch that can report their size.
type Sized interface {
	// Bytes returns the encoded entries of ReplicaBatch.List[k].
	Bytes(k int) []byte
}

// fullSyncLimit returns how many full syncs the next batch to a member may have.
func (m *Machine) fullSyncLimit(to *batchSender) int {
	bySize := cmp.Or(to.maxFullSyncs, initialFullSyncs) * m.window()
	byAnnouncements := max(maxAnnouncements/max(len(m.peerNames), 1), 1)
	return min(bySize, byAnnouncements)
}

// measure derives maxFullSyncs from the size of the full syncs in a batch.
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
