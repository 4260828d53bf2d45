package usagehistory

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"unsafe"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// A stored block is split by key into shards, so that one key or one part of all keys can be read
// without the rest:
//
//	shardedMagic, slices, entries, shards, then for each shard its length and its bytes
//
// The numbers are varints. Each shard is encoded as block.go says, and has the totals of all rules.
// A block from before shards is a single one, without this header.
const (
	shardedMagic = 0xb3 // no zlib stream begins with it
	shardCount   = maxParts
	// A block with up to unshardedEntries entries has a single shard.
	unshardedEntries = 2000
)

// A content is a stored block whose shards are still compressed.
type content struct {
	slices  int // how many slices of the recorder it sums
	entries int
	shards  [][]byte
	// runEnd is set for a query with columns, if the block is from before columns. See addDatedShares.
	runEnd int64
}

func shardOf(key string) int {
	// A conversion would allocate, because the checksum's argument escapes.
	return int(crc32.ChecksumIEEE(unsafe.Slice(unsafe.StringData(key), len(key))) % shardCount)
}

// split returns the sums of each shard.
func split(s *usage.Sums) []usage.Sums {
	shards := make([]usage.Sums, shardCount)
	for i := range shards {
		shards[i] = *s
		shards[i].Entries = make([]usage.Entry, 0, len(s.Entries)/shardCount*5/4)
	}
	for _, e := range s.Entries {
		shard := &shards[shardOf(e.Key)]
		shard.Entries = append(shard.Entries, e)
	}
	return shards
}

// pack returns the stored form of sums that cover this many slices.
func pack(s *usage.Sums, sliceCount int) []byte {
	shards := make([][]*usage.Entry, 1)
	if len(s.Entries) > unshardedEntries {
		shards = make([][]*usage.Entry, shardCount)
	}
	for i := range shards {
		shards[i] = make([]*usage.Entry, 0, len(s.Entries)/len(shards)*5/4)
	}
	// Entries are large, so pointers to them are sorted, and only one shard is copied at a time.
	for i := range s.Entries {
		e := &s.Entries[i]
		at := shardOf(e.Key) % len(shards)
		shards[at] = append(shards[at], e)
	}
	data := []byte{shardedMagic}
	for _, n := range []int{sliceCount, len(s.Entries), len(shards)} {
		data = binary.AppendUvarint(data, uint64(n))
	}
	shard := *s
	shard.Entries = nil
	for _, entries := range shards {
		slices.SortFunc(entries, usage.CompareKeys) // a key then costs its bytes once, and not once for each rule
		shard.Entries = slices.Grow(shard.Entries[:0], len(entries))
		for _, e := range entries {
			shard.Entries = append(shard.Entries, *e)
		}
		encoded := encode(&shard)
		data = append(binary.AppendUvarint(data, uint64(len(encoded))), encoded...)
	}
	return data
}

var errHeader = errors.New("read usage history block: invalid header")

// unpack reads the header of a stored block. The shards point into data.
func unpack(data []byte) (content, error) {
	if len(data) == 0 || data[0] != shardedMagic {
		return content{slices: 1, entries: len(data) / 16, shards: [][]byte{data}}, nil
	}
	data = data[1:]
	isValid := true
	number := func() int {
		n, length := binary.Uvarint(data)
		if length <= 0 || n > maxBlock {
			isValid = false
			return 0
		}
		data = data[length:]
		return int(n)
	}
	c := content{slices: number(), entries: number()}
	shards := number()
	if shards != 1 && shards != shardCount {
		return c, errHeader
	}
	for range shards {
		length := number()
		if !isValid || length > len(data) {
			return c, errHeader
		}
		c.shards, data = append(c.shards, data[:length]), data[length:]
	}
	return c, nil
}

// A selection says which entries of blocks are added up.
type selection struct {
	hasShard func(shard int) bool
	// hasEntry is nil if only the totals of rules are wanted.
	hasEntry   func(key string, r usage.Rule) bool
	capacity   usage.Capacity
	isLogin    usage.LoginTest
	byCalendar bool
	// columns names those that the entries keep, unless hasAllColumns is set.
	columns       []string
	hasAllColumns bool
}

func (sel selection) newTotal(capacity usage.Capacity) *usage.Total {
	total := usage.NewTotalFor(capacity).DroppingFirst(sel.isLogin)
	if sel.byCalendar {
		return total.ByCalendar()
	}
	return total
}

// sum adds up blocks one shard at a time, which bounds the memory that it needs beyond its result.
// It reports whether entries were dropped. With an error, the sums lack the unreadable shards.
func (sel selection) sum(blocks []content) (sums usage.Sums, dropped bool, err error) {
	add := func(to *usage.Total, b content, shard int) {
		s, failed := decode(b.shards[shard], sel.hasEntry, newDecodeLimits())
		if failed != nil {
			err = failed
			return
		}
		if !sel.hasAllColumns {
			keepColumns(s.Entries, sel.columns)
		}
		if b.runEnd != 0 {
			addDatedShares(s.Entries, b.runEnd)
		}
		to.Add(&s)
	}
	var sharded []content
	small := sel.newTotal(sel.capacity)
	for _, b := range blocks {
		if len(b.shards) == 1 {
			add(small, b, 0)
		} else {
			sharded = append(sharded, b)
		}
	}
	sums, dropped = small.All(), small.HasDropped()
	if len(sharded) == 0 {
		return sums, dropped, err
	}
	var wanted []int
	for shard := range shardCount {
		if sel.hasShard(shard) {
			wanted = append(wanted, shard)
		}
	}
	share := usage.Capacity{Addresses: sel.capacity.Addresses/len(wanted) + 1, Customers: sel.capacity.Customers/len(wanted) + 1}
	smallShards := split(&sums)
	sums = usage.Sums{}
	for _, shard := range wanted {
		total := sel.newTotal(share)
		total.Add(&smallShards[shard])
		for _, b := range sharded {
			add(total, b, shard)
		}
		s := total.All()
		if sums.Entries == nil {
			// Shards are of about equal size, and growing in steps would copy megabytes many times.
			expected := len(s.Entries) * len(wanted)
			sums.Entries = slices.Grow(sums.Entries, expected+expected/8)
		}
		sums.Join(&s)
		sums.Rules = s.Rules
		dropped = dropped || total.HasDropped()
	}
	return sums, dropped, err
}
