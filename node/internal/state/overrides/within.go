package overrides

import (
	"net/netip"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/caller"
)

// maxWithin is the number of /64 networks in a /56.
const maxWithin = 256

// WithinNetwork returns the records of the addresses and smaller networks in a network. It takes no lock.
func (t *Table) WithinNetwork(network netip.Prefix) (list []*Match) {
	x := t.index.Load()
	if !x.addresses {
		return nil
	}
	var buf [maxNetworkKey]byte
	prefix := appendNetworkKey(buf[:0], network)
	x.tree.Root().WalkPrefix(prefix, func(indexKey []byte, match any) bool {
		if len(indexKey) > len(prefix) {
			list = append(list, match.(*Match))
		}
		return len(list) == maxWithin
	})
	return list
}

// Within returns records of callers and smaller groups in the group with a key.
func (t *Table) Within(key string) (list []*Match) {
	if network, ok := caller.Address([]byte(key)); ok {
		return t.WithinNetwork(network)
	}
	group := caller.ReadGroup(key)
	name := key[:strings.IndexByte(key, '=')+1]
	for _, prefix := range [][]byte{{wildcardPrefix}, nil} {
		t.index.Load().tree.Root().WalkPrefix(append(prefix, name...), func(indexKey []byte, match any) bool {
			member := indexKey[len(prefix):]
			if member[0] < wildcardPrefix && string(member) != key && group.Has(member) {
				list = append(list, match.(*Match))
			}
			return len(list) >= maxWithin
		})
	}
	return list
}

// Records returns the active records of a match, without those of wider groups.
func (s *Match) Records(now time.Time) (list []Record) {
	if s.Block != nil && s.Block.IsActive(now) {
		list = append(list, s.Block.At(now))
	}
	for _, o := range s.Overrides {
		if o.whole != nil && o.IsActive(now) {
			list = append(list, o.whole.At(now))
		}
	}
	return list
}
