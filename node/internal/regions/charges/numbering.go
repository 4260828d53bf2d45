package charges

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/ring"
)

// A Serial identifies a charge among those of its sender for the same partition. A charge that clears
// its counter also has the number before.
type Serial struct {
	// Series is 0, unless a partition has more unacknowledged charges than one series can have.
	Series uint16
	Number uint16
}

// job returns the ID under which the holder counts the hits of a charge.
func (s Serial) job(sender uint64) bucket.JobID {
	return table.JobInSeries(sender+uint64(s.Series), s.Number)
}

// clearJob is like job, for the reset before the hits.
func (s Serial) clearJob(sender uint64) bucket.JobID {
	return Serial{s.Series, s.Number - 1}.job(sender)
}

// A Numbering gives the charges for one region their serials. It is not safe for concurrent use.
type Numbering struct {
	sender uint64
	// series has those of each partition. None is ever removed, because its numbers would repeat.
	series [ring.Partitions][]series
}

// A series is the sender's side of a partition's mark.
type series struct {
	last uint16
	// Bit i of open says that the charge with the number last-i may still be retried.
	open uint64
}

// maxOpenSpan leaves room in the mark's window for the two numbers of the next charge, and for the
// reset of the oldest open one.
const maxOpenSpan = table.SeriesWindow - 3

// NewNumbering returns the Numbering of a sender, which must be a random number.
func NewNumbering(sender uint64) *Numbering { return &Numbering{sender: sender} }

// Assign sets the sender of a new block, and the serials of its charges.
func (n *Numbering) Assign(b *Block) {
	b.Sender = n.sender
	for i := range b.Charges {
		c := &b.Charges[i]
		all, k := &n.series[c.Key.Partition(ring.Partitions)], 0
		for k < len(*all) && (*all)[k].open>>maxOpenSpan != 0 {
			k++
		}
		if k == len(*all) {
			*all = append(*all, series{})
		}
		s, numbers := &(*all)[k], uint16(1)
		if c.Clears {
			numbers = 2
		}
		s.last += numbers
		s.open = s.open<<numbers | 1
		c.Serial = Serial{uint16(k), s.last}
	}
}

// Release notes that a block is done, and will not be sent again.
func (n *Numbering) Release(b *Block) {
	if b.Sender != n.sender {
		return // an earlier run has saved it
	}
	for i := range b.Charges {
		c := &b.Charges[i]
		s := &n.series[c.Key.Partition(ring.Partitions)][c.Serial.Series]
		s.open &^= 1 << (s.last - c.Serial.Number)
	}
}
