package enforce

import (
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// Rulings says what a Checker would make of some checks once the pending changes are stored. Each check has
// the limits of one rule. Nothing is spent or changed.
func (d *Directory) Rulings(checks []transport.Check, pending []overrides.Record) []overrides.Ruling {
	preview := *d
	preview.Table = d.Table.Preview(pending)
	s := Checker{Directory: &preview}
	now := d.Table.Now()
	rulings := make([]overrides.Ruling, len(checks))
	for i, c := range checks {
		r := &rulings[i]
		match := s.match(&c)
		r.Block = s.blockOf(&c, match, now)
		winner := match.Under(&c.Limits[0], s.Directory.Policies()).LimitsAt(&c.Limits[0], now)
		if hasOwnLimits(&c) {
			winner = match.DirectLimitsAt(now)
		}
		if winner != nil {
			r.Override = new(winner.At(now))
		}
		s.Override(&c)
		r.Limits = c.Limits
		r.InShadow = s.InShadow(&c.Limits[0])
	}
	return rulings
}
