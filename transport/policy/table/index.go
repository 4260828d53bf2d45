package table

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
)

// A Column has the value of one source for each key. A row is the number of a key here: one row of the file can
// have several keys, as a range of addresses does.
type Column struct {
	*keyIndex
	// sizes are those of the last part of the key. They are zero unless that is a network.
	sizes  request.PrefixLengths
	values tablefile.Set
	cells  []uint32 // for each key, the number of its value
	// firstRows has, for each value, the number of the first row that has it.
	firstRows []int32
	// heading is that of a column whose values are compared as text, and otherwise "".
	heading string
	// days has the billing day of each value that is a date in another notation than renews_on takes,
	// and times each date as timestamp() takes it. Each is nil unless the policy has that use.
	days  map[string]uint8
	times map[string]string

	// byValue has a *valueIndex for each cellForm in which the column was searched.
	byValue sync.Map

	// pending is nil unless the rows are read on demand.
	pending *columnReader
}

// A keyIndex finds the rows of a table. Sources with the same keys share one.
type keyIndex struct {
	keys tablefile.Set
	// numbers has, for each key, the number of its row in the operator's file.
	numbers []int32
	// aliases are the hashes for which cells may stand (see possibleHash), and aliasOf has the key of each.
	aliases tablefile.Set
	aliasOf []uint32
	// lengths has the prefix lengths of the rows that are wider or narrower than one caller, in
	// ascending order: first for IPv4, then for IPv6.
	lengths [2][]int
	// hasHashes reports that a row has the hash of a secret.
	hasHashes bool

	// byHash has the keys that requests have as hashes: secrets in plain text, and values that are too long.
	// It is built when an operator first names a caller by such a hash, because the hash key is not known
	// while the policy is read, and most nodes never need it.
	byHashOnce sync.Once
	byHash     []uint64 // sorted; see rowMask
}

// NoRow is the result of a lookup that has found nothing.
const NoRow = -1

// Cell returns the value in a row, which is empty for NoRow. The caller must not modify it.
func (c *Column) Cell(row int) []byte {
	if row == NoRow {
		return nil
	}
	return c.values.At(int(c.cells[row]))
}

// RowOf returns the row that has exactly this key, or NoRow. A [Finder] also tries the other forms of a key.
func (c *Column) RowOf(key []byte) int { return c.keys.Find(key) }

// RowNumber returns the number that a row has in the operator's file.
func (c *Column) RowNumber(row int) int { return int(c.numbers[row]) }

// HasHashes reports whether some rows are found by the hash of a secret.
func (c *Column) HasHashes() bool { return c.hasHashes }

// BillingDay returns the day of the month for a value that is a date in a notation which [BillingDay] does not take.
func (c *Column) BillingDay(value []byte) (uint8, bool) {
	day, ok := c.days[string(value)]
	return day, ok
}

// Time returns a value that is a date in the form that timestamp() takes.
func (c *Column) Time(value []byte) (string, bool) {
	at, ok := c.times[string(value)]
	return at, ok
}

func (x *keyIndex) keyOrAlias(key []byte) int {
	if row := x.keys.Find(key); row != NoRow {
		return row
	}
	if alias := x.aliases.Find(key); alias >= 0 {
		return int(x.aliasOf[alias])
	}
	return NoRow
}

// addAlias makes a hash find a row. A later row replaces an earlier one.
func (x *keyIndex) addAlias(hash string, row int) {
	alias, isNew := x.aliases.Add(hash)
	if isNew {
		x.aliasOf = append(x.aliasOf, 0)
	}
	x.aliasOf[alias], x.hasHashes = uint32(row), true
}

func (x *keyIndex) addLength(network netip.Prefix) {
	lengths := &x.lengths[family(network.Addr())]
	if at, found := slices.BinarySearch(*lengths, network.Bits()); !found {
		*lengths = slices.Insert(*lengths, at, network.Bits())
	}
}

func (x *keyIndex) hasNetworks() bool { return len(x.lengths[0])+len(x.lengths[1]) > 0 }

func family(ip netip.Addr) int {
	if ip.Is4() {
		return 0
	}
	return 1
}

func (x *keyIndex) equal(other *keyIndex) bool {
	return x.keys.Equal(&other.keys) && x.aliases.Equal(&other.aliases) && slices.Equal(x.aliasOf, other.aliasOf)
}

func (x *keyIndex) bytes() int {
	return x.keys.Bytes() + x.aliases.Bytes() + 4*(cap(x.numbers)+cap(x.aliasOf))
}

// dateBytes is the memory for one form of a date.
const dateBytes = 80

func (c *Column) ownBytes() int {
	return c.values.Bytes() + 4*(cap(c.cells)+cap(c.firstRows)) + dateBytes*(len(c.days)+len(c.times))
}
