package bucket

// Replaced returns how many hits a settlement or a refund has taken the place of: those that the
// job had reserved, or those that went back. ok is false if nothing was found to settle, or if the
// holder runs a release that does not say.
//
// The figure travels in Receipt, which these operations do not use otherwise.
func (o *Outcome) Replaced() (hits int64, ok bool) {
	if o.Receipt == 0 {
		return 0, false
	}
	return int64(o.Receipt - 1), true
}

func (o *Outcome) setReplaced(hits uint64) { o.Receipt = Receipt(hits + 1) }
