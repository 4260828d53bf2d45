package facts

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
)

const (
	revocationKind = "revocation"
	linkEpochKind  = "link-epoch"

	// MaxRevocations bounds the keys whose links are revoked.
	MaxRevocations = 100_000
)

// A Revocation invalidates all earlier links to the page of the customer that is its key.
type Revocation struct{ replica.Header }

// NewRevocation returns a revocation that lasts until no earlier link can be valid.
func NewRevocation(key string, by Order, until time.Time) *Revocation {
	r := &Revocation{by.header(revocationKind, key)}
	r.Expires = until.UnixMilli()
	return r
}

// Valid implements replica.Value.
func (r *Revocation) Valid() error {
	return cmp.Or(transport.ValidKey([]byte(r.Key)), r.Header.Valid())
}

func admitRevocation(old, _ *replica.Entry, held replica.Counts) error {
	if old == nil && held.OfKind >= MaxRevocations {
		return fmt.Errorf("the maximum of %d link revocations is reached: rotate the cluster secret to end all links", MaxRevocations)
	}
	return nil
}

// Revocation returns the stamp of the revocation of a key's links. 0: there is none.
func (f Facts) Revocation(key string) int64 {
	if e := f.get(revocationKind, key); e != nil {
		return e.Stamp
	}
	return 0
}

// A link is valid only while the cluster remembers all revocations since the link was made. A LinkEpoch marks where
// that memory begins. It is stored and lost together with the revocations. Each node may write one, and the earliest counts.
type LinkEpoch struct{ replica.Header }

// NewLinkEpoch returns the record that begins an epoch. Each start of a node has its own.
func (f Facts) NewLinkEpoch() *LinkEpoch {
	return &LinkEpoch{Kind: linkEpochKind, Key: strconv.FormatUint(f.Store.Node, 10)}
}

// LinkEpoch returns the stamp since which all revocations are known, or 0 before the first link.
func (f Facts) LinkEpoch() (stamp int64) {
	for _, e := range replica.All[*LinkEpoch](f.Store, linkEpochKind) {
		if stamp == 0 || e.Stamp < stamp {
			stamp = e.Stamp
		}
	}
	return stamp
}
