package table

// Releases up to 0.5.0 stored the last two words of a Record as 0. Their snapshots are converted here.

// completeEarlierFormat fills in an entry with the alignment FirstHit, if it lacks those words.
func completeEarlierFormat(e *entry) {
	switch {
	case auxKindOf(e) == auxEnd:
		completeEarlierEnd(e)
	case e.Extra(auxEpoch) == 0: // it does not say how far it has moved
		e.SetOriginal(e.LocalWindowStart() - toleranceOf(e.ID))
	}
}

// completeEarlierEnd converts the record of a refund or a settlement that does not say what it has changed.
// No merge applies such a refund again. Such a settlement still applies to a ticket that a merge brings.
func completeEarlierEnd(e *entry) {
	n := noteOf(e)
	if !n.kind.hasAccount() || n.has(isAccounted) {
		return
	}
	if n.kind == endRefund {
		n.kind = endNothing
	} else {
		n.kind = endCharge
		n.flags = isAccounted
	}
	n.store(e)
}
