package overrides

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/caller"
)

// Find is for every check. So it reads an index that never changes, and takes no lock. A change
// makes the next index, which shares nearly all of the last one. A record has a place in it:
//
//	ip=203.0.113.7, ip=203.0.113.0/24   the bits of the network. So the place of a network is the beginning of those of its addresses
//	user=corp-*                         a list, which Find compares with the key one by one
//	all others                          the key itself
//
// The first byte of the first two is in no key, because keys are UTF-8.

const (
	networkPrefix  = 0xff
	wildcardPrefix = 0xfe
)

// maxWildcards bounds the groups with a star, because each check of such an attribute is compared with
// all of them.
const maxWildcards = 256

// An index has what is to be found. It never changes.
type index struct {
	tree       *iradix.Tree          // *Said by place
	attributes map[string][][]string // see Table.BlockedAttributes
	hashedKeys bool                  // see Table.HasHashedKeys
	addresses  bool                  // there is a place of a network
	groups     []groupMatch          // with stars, the most exact first
}

type groupMatch struct {
	caller.Group
	match *Match
}

// Match is what operators have said of one key, or of a group that it is in. It never changes.
type Match struct {
	Block     *Record
	Overrides []Limits // the most special rule first
	Wider     *Match   // of the next wider group; nil: there is none
}

// Limits are an override's.
type Limits struct {
	*Record
	Limits []bucket.Limit
}

// BlockAt returns the block that is in force, or nil. The most exact word counts: an override for
// all rules frees one caller of a blocked network.
func (s *Match) BlockAt(now time.Time) *Record {
	for ; s != nil; s = s.Wider {
		if s.Block != nil && s.Block.IsActive(now) {
			return s.Block
		}
		if slices.ContainsFunc(s.Overrides, func(o Limits) bool { return o.Policy == "" && o.Rule == "" && o.IsActive(now) }) {
			return nil
		}
	}
	return nil
}

// LimitsAt returns the override for a rule that is in force, or nil.
func (s *Match) LimitsAt(policy, rule string, now time.Time) *Limits {
	for ; s != nil; s = s.Wider {
		for i := range s.Overrides {
			if o := &s.Overrides[i]; (o.Policy == "" || o.Policy == policy) && (o.Rule == "" || o.Rule == rule) && o.IsActive(now) {
				return o
			}
		}
	}
	return nil
}

// Then returns s with what is said of a wider group behind it.
func (s *Match) Then(wider *Match) *Match {
	if s == nil || wider == nil {
		return cmp.Or(s, wider)
	}
	both := *s
	both.Wider = s.Wider.Then(wider)
	return &both
}

// indexKeyOf returns where Find looks for a record.
func indexKeyOf(r *Record) string {
	if r.Kind != Override && r.Kind != Block {
		return r.Key
	}
	if len(r.Key) > 3 && r.Key[:3] == "ip=" {
		if p, ok := caller.ParseNetwork(r.Key[3:]); ok && (r.Group || p.IsSingleIP()) {
			var b [maxNetworkKey]byte
			return string(appendNetworkKey(b[:0], p))
		}
	}
	if r.Group {
		return string([]byte{wildcardPrefix}) + r.Key
	}
	return r.Key
}

// isWildcard reports whether a place is that of a group with a star.
func isWildcard(indexKey string) bool { return indexKey != "" && indexKey[0] == wildcardPrefix }

// maxNetworkKey is how long the place of an IPv6 address is.
const maxNetworkKey = 2 + 128

// appendNetworkKey appends a byte for each bit of a network.
func appendNetworkKey(b []byte, p netip.Prefix) []byte {
	ip, length := p.Addr().As16(), p.Addr().BitLen()
	b = append(b, networkPrefix, byte(length))
	for i := 128 - length; i < 128-length+p.Bits(); i++ { // an IPv4 address is at the end of the 16 bytes
		b = append(b, ip[i/8]>>(7-i%8)&1)
	}
	return b
}

// Empty reports whether there is nothing to find.
func (t *Table) Empty() bool { return t.index.Load().tree.Len() == 0 }

// Find returns what operators have said of a caller and of its groups, the most exact first, or
// nil. keys are the ways to write the caller. Records in it may be over by now.
func (t *Table) Find(keys ...[]byte) (match *Match) {
	x := t.index.Load()
	if x.tree.Len() == 0 {
		return nil
	}
	for _, key := range keys {
		if exact, ok := x.tree.Get(key); ok {
			match = match.Then(exact.(*Match))
		}
	}
	if x.addresses {
		for _, key := range keys {
			match = match.Then(x.ofAddress(key))
		}
	}
	for i := range x.groups {
		if g := &x.groups[i]; slices.ContainsFunc(keys, g.Has) {
			match = match.Then(g.match)
		}
	}
	return match
}

// ofAddress returns what is said of the address that a key names, and of its networks.
func (x *index) ofAddress(key []byte) (match *Match) {
	at, ok := caller.Address(key)
	if !ok {
		return nil
	}
	var indexKey [maxNetworkKey]byte
	x.tree.Root().WalkPath(appendNetworkKey(indexKey[:0], at), func(_ []byte, of any) bool {
		match = of.(*Match).Then(match) // the widest network comes first
		return false
	})
	return match
}

// publish has Find return what is said now at the places that have changed.
func (t *Table) publish() {
	if len(t.touched) == 0 {
		return
	}
	next, tree, wildcardsChanged := *t.index.Load(), t.index.Load().tree.Txn(), false
	names := false
	for _, indexKey := range t.touched {
		var old any
		match := t.match(indexKey)
		if match != nil {
			old, _ = tree.Insert([]byte(indexKey), match)
		} else {
			old, _ = tree.Delete([]byte(indexKey))
		}
		was, _ := old.(*Match)
		added, removed := t.countNames(match, 1), t.countNames(was, -1)
		names = names || added || removed
		wildcardsChanged = wildcardsChanged || isWildcard(indexKey)
	}
	if names {
		t.indexNames(&next)
	}
	t.touched, next.tree, next.addresses = nil, tree.Commit(), false
	next.tree.Root().WalkPrefix([]byte{networkPrefix}, func([]byte, any) bool {
		next.addresses = true
		return true
	})
	if wildcardsChanged {
		next.groups = nil
		next.tree.Root().WalkPrefix([]byte{wildcardPrefix}, func(indexKey []byte, match any) bool {
			next.groups = append(next.groups, groupMatch{caller.ReadGroup(string(indexKey[1:])), match.(*Match)})
			return false
		})
		slices.SortFunc(next.groups, func(a, b groupMatch) int { return cmp.Compare(b.Exactness(), a.Exactness()) })
	}
	t.index.Store(&next)
	t.changed()
}

// match returns what the records at a place say, or nil.
func (t *Table) match(indexKey string) *Match {
	s := &Match{}
	for _, e := range t.byIndexKey[indexKey] {
		switch {
		case e.inactive:
		case e.Kind == Block:
			s.Block = &e.Record
		case e.Kind == Override:
			if limits, err := e.parseLimits(); err == nil { // a later release may know other limits
				s.Overrides = append(s.Overrides, Limits{&e.Record, limits})
			}
		}
	}
	if s.Block == nil && len(s.Overrides) == 0 {
		return nil
	}
	// The override that names a rule comes before one that names a policy, and that before one for all.
	slices.SortFunc(s.Overrides, func(a, b Limits) int {
		return cmp.Or(cmp.Compare(b.Rule, a.Rule), cmp.Compare(b.Policy, a.Policy))
	})
	return s
}

// Applies returns a function that reports whether one of the records applies to a key. It returns
// nil without records.
func Applies(of []Record) func(key string) bool {
	if len(of) == 0 {
		return nil
	}
	t := NewTable(0, func() {})
	for i := range of {
		e := &entry{Record: Record{Kind: Block, Key: of[i].Key, Group: of[i].Group}}
		e.id, e.indexKey = uint64(i), indexKeyOf(&e.Record)
		t.store(nil, e)
	}
	t.publish()
	return func(key string) bool { return t.Find([]byte(key)) != nil }
}
