package overrides

import (
	"bytes"
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
)

// Find runs for every check, so it reads an immutable radix tree. A change builds
// the next tree, which shares most nodes with the previous one. The index key of a record is:
//
//	ip=203.0.113.7, ip=203.0.113.0/24   networkPrefix and the network's bits: a prefix of its addresses' keys
//	user=corp-*                         wildcardPrefix and the pattern; Find tries these one by one
//	all others                          the key itself
//
// The two prefix bytes occur in no key, because keys are UTF-8.

const (
	networkPrefix  = 0xff
	wildcardPrefix = 0xfe
)

// maxWildcards bounds the wildcard groups, because each check is compared with all of them.
const maxWildcards = 256

// An index has the active overrides and blocks. It is immutable.
type index struct {
	tree       *iradix.Tree          // *Match by index key
	attributes map[string][][]string // see Table.BlockedAttributes
	hashedKeys bool                  // see Table.HasHashedKeys
	addresses  bool                  // the tree has an address or a network
	groups     []groupMatch          // the wildcard groups, the most specific first
	shadows    []*Record             // see shadows.go
	direct     bool                  // see Table.HasDirect

	hashedNames map[string]int // see Table.HasHashedValues
	slashedKeys bool           // see Table.HasSlashedKeys
}

type groupMatch struct {
	caller.Group
	key   []byte
	match *Match
}

// A Match has the overrides and the block of one key, or of a group that contains it. It is immutable.
type Match struct {
	Block     *Record
	Overrides []Limits // the most specific rule first
	Wider     *Match   // of the next wider group; nil: there is none
}

// Limits is an override with its parsed limits. An unlimited one has none.
type Limits struct {
	*Record
	Limits []bucket.Limit
	// whole is the stored record if this is the lowest of its Layers, and otherwise nil.
	whole *Record
	// amounts matches the other names of its rule. It is nil if there are none.
	amounts *AmountPattern
}

// BlockAt returns the active block, or nil. An override can exempt one caller in a blocked network.
func (s *Match) BlockAt(now time.Time) *Record {
	for ; s != nil; s = s.Wider {
		if s.Block != nil && s.Block.IsActive(now) {
			return s.Block
		}
		if slices.ContainsFunc(s.Overrides, func(o Limits) bool { return o.ExemptsFromBlocks() && o.IsActive(now) }) {
			return nil
		}
	}
	return nil
}

// LimitsAt returns the active override for a limit's rule, or nil. One that names the rule wins over those that name it
// with another amount, of which the latest wins.
func (s *Match) LimitsAt(l *transport.Limit, now time.Time) *Limits {
	for ; s != nil; s = s.Wider {
		var ofOtherAmount *Limits
		for i := range s.Overrides {
			switch o := &s.Overrides[i]; {
			case !o.selects(l) || !o.IsActive(now):
			case o.Rule == "":
				return cmp.Or(ofOtherAmount, o)
			case o.Rule == l.Rule:
				return o
			case ofOtherAmount == nil || o.Stamp > ofOtherAmount.Stamp:
				ofOtherAmount = o
			}
		}
		if ofOtherAmount != nil {
			return ofOtherAmount
		}
	}
	return nil
}

func (o *Limits) selects(l *transport.Limit) bool {
	hasRule := o.Rule == "" || o.Rule == l.Rule || (o.amounts != nil && o.amounts.Matches(l.Rule))
	return hasRule && o.coversPolicyOf(l)
}

func (r *Record) coversPolicyOf(l *transport.Limit) bool {
	return r.Policy == "" || r.Policy == l.Policy || (r.Policy == DirectPolicy && IsSharedByClient(l))
}

// Then returns s followed by the match of a wider group. Either may be nil.
func (s *Match) Then(wider *Match) *Match {
	if s == nil || wider == nil {
		return cmp.Or(s, wider)
	}
	both := *s
	both.Wider = s.Wider.Then(wider)
	return &both
}

// indexKeyOf returns the key of a record in the index.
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

// isWildcard reports whether an index key belongs to a wildcard group.
func isWildcard(indexKey string) bool { return indexKey != "" && indexKey[0] == wildcardPrefix }

// maxNetworkKey is the length of an IPv6 address's index key.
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

// Empty reports whether the index has no overrides or blocks.
func (t *Table) Empty() bool { return t.index.Load().tree.Len() == 0 }

// Find returns the records of a caller and of its groups, the most specific first, or nil. keys are
// the caller's spellings. The records may have expired.
func (t *Table) Find(keys ...[]byte) (match *Match) {
	x := t.index.Load()
	if x.tree.Len() == 0 {
		return nil
	}
	for _, key := range keys {
		isListed := func(plain []byte) bool {
			return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, plain) })
		}
		if plain := t.plain.plainKey(key); plain != nil && !isListed(plain) {
			keys = append(slices.Clip(keys), plain)
		}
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

// ofAddress returns the records of the address in a key, and of its networks.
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

// publish updates the index at the keys that have changed.
func (t *Table) publish() {
	if len(t.touched) == 0 {
		return
	}
	next := *t.index.Load()
	tree := next.tree.Txn()
	wildcardsChanged := false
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
	if slices.Contains(t.touched, ShadowKey) {
		next.shadows = t.shadowRecords()
	}
	if next.direct && t.activeDirect == 0 {
		t.directEnded.Store(time.Now().UnixMilli())
	}
	next.direct = t.activeDirect > 0
	next.hashedKeys = t.activeHashed > 0
	next.hashedNames = maps.Clone(t.activeHashedNames)
	next.slashedKeys = t.activeSlashed > 0
	t.touched = nil
	next.tree = tree.Commit()
	next.addresses = false
	next.tree.Root().WalkPrefix([]byte{networkPrefix}, func([]byte, any) bool {
		next.addresses = true
		return true
	})
	if wildcardsChanged {
		next.groups = nil
		next.tree.Root().WalkPrefix([]byte{wildcardPrefix}, func(indexKey []byte, match any) bool {
			next.groups = append(next.groups, groupMatch{caller.ReadGroup(string(indexKey[1:])), indexKey[1:], match.(*Match)})
			return false
		})
		slices.SortFunc(next.groups, func(a, b groupMatch) int { return cmp.Compare(b.Specificity(), a.Specificity()) })
	}
	t.index.Store(&next)
}

// match returns the active records at an index key, or nil.
func (t *Table) match(indexKey string) *Match {
	s := &Match{}
	for _, e := range t.byIndexKey[indexKey] {
		switch {
		case e.inactive:
		case e.Kind == Block:
			s.Block = e.Record
		case e.Kind == Override:
			layers := e.Layers()
			for i, r := range layers {
				if limits, err := r.ParseLimits(); err == nil { // a later release may have other kinds of limits
					o := Limits{Record: r, Limits: limits}
					if i == len(layers)-1 {
						o.whole = e.Record
					}
					if amounts := AmountPatternOf(r.Rule); amounts != (AmountPattern{}) {
						o.amounts = new(amounts)
					}
					s.Overrides = append(s.Overrides, o)
				}
			}
		}
	}
	if s.Block == nil && len(s.Overrides) == 0 {
		return nil
	}
	// The override that names a rule comes before one that names a policy, and that before one for all.
	slices.SortStableFunc(s.Overrides, func(a, b Limits) int {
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
	t := NewTable(nil, nil)
	for i := range of {
		t.add(newEntry(&Record{Kind: Block, Key: of[i].Key, Group: of[i].Group}, nil))
	}
	t.publish()
	return func(key string) bool { return t.Find([]byte(key)) != nil }
}
