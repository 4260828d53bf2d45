package work

// IsEnforced reports whether a reservation has a limit that can deny requests, which a shadow limit cannot.
func (w *Work) IsEnforced() bool {
	for i := range w.reservations {
		for _, limit := range w.reservations[i].Check.Limits {
			if !limit.Shadow {
				return true
			}
		}
	}
	return false
}
