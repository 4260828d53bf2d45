package ring

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"
)

// The copies of a partition, for a crash, go to its successors. These should be the members that
// would be its home if the home were gone. To know that exactly, one needs the ring without each of
// the members. Nearly the same, for the price of one pass, are the homes of the partitions that
// come next on the circle. In a small cluster they are the same for nine partitions in ten. The
// others move once more after a crash.

// Successors returns the two members that should have copies of partition p while its home holds
// it. "" stands for a member that does not exist.
//
// The first one is in another zone than the home, if there is another zone. The second one is in a
// third zone, if there is one.
func (r *Ring) Successors(p int) [2]string {
	var names [2]string
	for k, i := range r.successors[p] {
		if i != noMember {
			names[k] = r.names[i]
		}
	}
	return names
}

// noMember stands for a successor that does not exist.
const noMember = 1<<16 - 1

// circleOrder has the partitions in the order in which they lie on the circle. The library places them
// by the same hash.
var circleOrder = func() []uint16 {
	order := make([]uint16, Partitions)
	for p := range order {
		order[p] = uint16(p)
	}
	position := func(p uint16) uint64 { return xxh3.Hash(binary.LittleEndian.AppendUint64(nil, uint64(p))) }
	slices.SortFunc(order, func(a, b uint16) int { return cmp.Compare(position(a), position(b)) })
	return order
}()

func (r *Ring) findSuccessors() {
	zoneOf, numbers := make([]int, len(r.names)), map[string]int{}
	for i, name := range r.names {
		zone := r.zones[name]
		if _, known := numbers[zone]; !known {
			numbers[zone] = len(numbers)
		}
		zoneOf[i] = numbers[zone]
	}
	r.successors = make([][2]uint16, Partitions)
	for at, p := range circleOrder {
		home := r.homes[p]
		first := r.after(at, func(i uint16) bool { return i != home && (len(numbers) < 2 || zoneOf[i] != zoneOf[home]) })
		second := uint16(noMember)
		if first != noMember && len(r.names) > 2 {
			second = r.after(at, func(i uint16) bool {
				return i != home && i != first && (len(numbers) < 3 || (zoneOf[i] != zoneOf[home] && zoneOf[i] != zoneOf[first]))
			})
		}
		r.successors[p] = [2]uint16{first, second}
	}
}

// after returns the first member that fits, among the homes of the partitions after this place in
// circular.
func (r *Ring) after(position int, fits func(member uint16) bool) uint16 {
	for k := range circleOrder {
		if i := r.homes[circleOrder[(position+k)%Partitions]]; fits(i) {
			return i
		}
	}
	return noMember
}
