package facts

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

const (
	formerNamesKind = "former-counter-names"
	formerNamesKey  = "0.12.0"
)

// FormerNames says that counters may have had the names of release 0.12.0 when it was written. It never expires,
// because hits can count for a year.
type FormerNames struct{ replica.Header }

// NewFormerNames returns the one record of its kind.
func NewFormerNames() *FormerNames { return &FormerNames{Kind: formerNamesKind, Key: formerNamesKey} }

// FormerNamesAt returns when that record was last written, or zero.
func (f Facts) FormerNamesAt() time.Time {
	if e := f.get(formerNamesKind, formerNamesKey); e != nil {
		return time.UnixMilli(e.Stamp)
	}
	return time.Time{}
}
