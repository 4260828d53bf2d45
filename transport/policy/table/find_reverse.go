package table

import (
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
)

// A request supplies the key of its row. An operator may have only the hash of that key, or a value
// in the row, such as the customer's name. This file finds rows by those.

// Keys yields each key. The caller must not modify them.
func (c *Column) Keys(yield func([]byte) bool) { yieldAll(&c.keys, yield) }

// Cells yields each distinct cell. The caller must not modify them.
func (c *Column) Cells(yield func([]byte) bool) { yieldAll(&c.values, yield) }

func yieldAll(s *tablefile.Set, yield func([]byte) bool) {
	for i := range s.Len() {
		if !yield(s.At(i)) {
			return
		}
	}
}

// KeyOfHash returns the secret or the long key that has this hash. isSecret says whether the keys are secrets.
func (c *Column) KeyOfHash(hash string, hasher *caller.Hasher, isSecret bool) (key []byte, ok bool) {
	c.byHashOnce.Do(func() { c.indexByHash(hasher, isSecret) })
	wanted := fingerprintOf([]byte(hash))
	first, _ := slices.BinarySearch(c.byHash, wanted)
	for _, entry := range c.byHash[first:] {
		if entry&^rowMask != wanted {
			break
		}
		if key := c.keys.At(int(entry & rowMask)); hasher.Of(key) == hash {
			return key, true
		}
	}
	return nil, false
}

// rowMask has the bits for a row in an entry of keyIndex.byHash. It exceeds maxKeys.
const rowMask = 1<<24 - 1

// fingerprintOf returns the other bits of that entry. Several hashes can have the same.
func fingerprintOf(hash []byte) uint64 { return xxh3.Hash(hash) &^ rowMask }

func (x *keyIndex) indexByHash(hash *caller.Hasher, isSecret bool) {
	var text []byte
	for row := range x.keys.Len() {
		key := x.keys.At(row)
		if (isSecret || len(key) > caller.MaxPart) && (len(key) != caller.HashedLen || !caller.IsHashed(string(key))) {
			text = hash.Append(append(text[:0], key...), 0)
			x.byHash = append(x.byHash, fingerprintOf(text[len(key):])|uint64(row))
		}
	}
	slices.Sort(x.byHash)
}

// A Conversion says how a source turns a cell into the value of its attribute.
type Conversion struct {
	Lower, Secret bool
	// Apply returns the value for a cell. It is called only if Lower or Secret is set.
	Apply func(cell string) string
}

// HasCell reports whether a row has this cell.
func (c *Column) HasCell(cell []byte) bool { return c.values.Find(cell) != NoRow }

// HasValue reports whether a row has a value, as its cell or after the conversion.
func (c *Column) HasValue(value string, conversion Conversion) bool {
	return c.HasCell([]byte(value)) || c.valueIndexFor(conversion).converted[value] != nil
}

// KeysWith returns the keys of the rows that have a value, as their cell or after the conversion.
func (c *Column) KeysWith(value string, conversion Conversion) (keys [][]byte) {
	x := c.valueIndexFor(conversion)
	cells := slices.Clone(x.converted[value])
	if cell := c.values.Find([]byte(value)); cell != NoRow {
		cells = append(cells, cell)
	}
	for _, cell := range cells {
		for row := x.first[cell]; row != NoRow; row = x.next[row] {
			keys = append(keys, c.keys.At(int(row)))
		}
	}
	return keys
}

// A valueIndex finds the rows of a column by their value. Usage is looked up for thousands of customers at a time.
type valueIndex struct {
	once sync.Once
	// first has the first row of each value, and next the following row with the same value as each row, or NoRow.
	first, next []int32
	// converted has the values that `lower` or `secret` change, by the result.
	converted map[string][]int
}

// A cellForm identifies a Conversion.
type cellForm struct{ isLower, isSecret bool }

// valueIndexFor builds the index when it is first needed, because most columns are never searched.
func (c *Column) valueIndexFor(conversion Conversion) *valueIndex {
	form := cellForm{conversion.Lower, conversion.Secret}
	stored, ok := c.byValue.Load(form)
	if !ok {
		stored, _ = c.byValue.LoadOrStore(form, new(valueIndex))
	}
	x := stored.(*valueIndex)
	x.once.Do(func() { x.fill(c, conversion) })
	return x
}

func (x *valueIndex) fill(c *Column, conversion Conversion) {
	x.first, x.next = slices.Repeat([]int32{NoRow}, c.values.Len()), make([]int32, len(c.cells))
	for row, value := range slices.Backward(c.cells) {
		x.next[row] = x.first[value]
		x.first[value] = int32(row)
	}
	if !conversion.Lower && !conversion.Secret {
		return
	}
	x.converted = map[string][]int{}
	for value := range c.values.Len() {
		cell := string(c.values.At(value))
		if text := conversion.Apply(cell); text != cell {
			x.converted[text] = append(x.converted[text], value)
		}
	}
}
