package hold

// Every change of holder raises the epoch of a partition. Three rules choose the next epoch:
//
//   - Claims use odd epochs, and handoffs use even ones. The sender of a handoff may learn that the
//     receiver holds the partition under epoch 4. Because 4 is even, this proves that the handoff
//     arrived. A claim by the same receiver, from an older replica, would have an odd epoch.
//   - A node that started alone claims epoch 1.
//   - All other first claims use epoch 3.
//
// The last two rules are for a node that reached none of its seeds and started alone, as one side
// of a network partition. The cluster may still exist, and may hold every partition. When the two
// meet, the cluster's holds are higher, however recent the lone node's start ID is. The lone node
// steps down and returns what it has spent. Two lone nodes that meet compare start IDs, as all
// holds of one epoch do.

const (
	aloneEpoch = 1
	firstEpoch = 3
)

func claimEpoch(above uint64) uint64 { return (above + 1) | 1 }

func handoffEpoch(above uint64) uint64 { return (above + 2) &^ 1 }

// epochToClaim returns the epoch for a claim. It is higher than above, unless this node is alone.
func (m *Machine) epochToClaim(above uint64) uint64 {
	switch {
	case m.alone:
		return aloneEpoch
	case m.ruleEnabled(RuleFirstEpoch):
		return max(claimEpoch(above), firstEpoch)
	}
	return claimEpoch(above)
}
