package table

// Releases up to 0.5.0 stored the last two words of a Record as 0. Their snapshots are converted here.

// completeEarlierFormat fills in an entry with the param firstHit, if it lacks those words.
func (e *entry) completeEarlierFormat() {
	switch {
	case e.auxKind() == auxEnd:
		e.completeEarlierEnd()
	case e.data[auxEpoch] == 0: // it does not say how far it has moved
		e.setOriginal(e.localWindowStart() - toleranceOf(e.id))
	}
}

// completeEarlierEnd converts the record of a refund or a settlement that does not say what it has changed.
// No merge applies such a refund again. Such a settlement still applies to a ticket that a merge brings.
func (e *entry) completeEarlierEnd() {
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
