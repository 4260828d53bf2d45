package control

import (
	"sync"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// The message that brings lines of many partitions to a replica, and its answer. A node gets dozens
// of them a second, with thousands of lines. So each one uses the memory of an earlier one, and its
// lines stay bytes until the loop stores them.

const (
	// minUpdateSize and leastRefusal are the least numbers of bytes that an entry of the two lists takes.
	minUpdateSize  = 2 + 5
	minRefusalSize = 2 + 1 + 8 + 1 + 1
	// maxPooledBatch is the capacity, in bytes, up to which the memory of a Copies is kept.
	maxPooledBatch = 2 << 20
)

func batchFields(f *visitor, x *hold.ReplicaBatch) {
	lines := PackedIn(x)
	at, n := uint64(lines.At()), uint64(x.Sent)
	f.number(&x.Number)
	f.number(&at)
	f.number(&n)
	if f.mode == reading {
		if n == 0 || n > uint64(f.partitions) || n > uint64(len(f.b))/minUpdateSize {
			f.fail(errList)
			return
		}
		x.Sent = int(n)
		x.List = append(x.List[:0], make([]hold.ReplicaUpdate, n)...)
		lines.Reset(bucket.Instant(at))
	}
	for k := range x.List[:x.Sent] {
		c := &x.List[k]
		f.partition(&c.PartitionID)
		f.number(&c.Epoch)
		f.number(&c.BaseEpoch)
		f.number(&c.BaseSeq)
		f.number(&c.Seq)
		var b []byte
		if f.mode != reading {
			b = lines.Bytes(k)
		}
		size := uint64(len(b))
		f.number(&size)
		switch f.mode {
		case writing:
			f.b = append(f.b, b...)
		case reading:
			lines.AddBytes(f.next(size))
		}
		f.size += int(min(size, uint64(lines.Size())))
	}
}

func batchReplyFields(f *visitor, x *hold.ReplicaBatchReply) {
	f.number(&x.Number)
	partitionList(f, &x.Refused, minRefusalSize, func(x *hold.RefusedUpdate) {
		f.partition(&x.PartitionID)
		f.hold(&x.Hold)
		code(f, &x.Result, hold.StoreSuperseded, hold.StoreNotReady)
	})
}

// PackedIn returns the lines of a Copies.
func PackedIn(x *hold.ReplicaBatch) *table.Packed { return x.Entries.(*table.Packed) }

// batchPool has messages whose memory the next packets use.
var batchPool = sync.Pool{New: func() any { return &hold.ReplicaBatch{Entries: new(table.Packed)} }}

// RecycleBatch gives the memory of a message to the next packets. The caller must not use the
// message any more.
func (in *Inbox) RecycleBatch(x *hold.ReplicaBatch) {
	if PackedIn(x).Capacity() <= maxPooledBatch {
		batchPool.Put(x)
	}
}
