package hold

// Every change of hands raises the epoch of a partition. Three rules choose the next epoch:
//
//   - Claims take odd epochs, handoffs take even ones. The sender of a handoff may hear "the
//     receiver holds the partition under epoch 4". Because 4 is even, this proves that the handoff
//     arrived. A claim by the same receiver, from an older copy, would have an odd epoch.
//   - A node that began alone claims epoch 1.
//   - All other first claims take epoch 3.
//
// The last two rules are for a node that could call none of its seeds and began alone, as one side
// of a split. The cluster that it could not call may still exist, and may hold every partition.
// When they meet, the cluster's holds are higher, however young the start ID of the lone node is.
// The lone node steps down and returns what it has spent. Two lone nodes that meet compare start
// IDs, like all holds of one epoch.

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
