package control

import (
	"sync"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// The encoding of ReplicaBatch and its reply. A node receives dozens of batches a second, with
// thousands of entries. So each reuses the memory of an earlier one, and its entries stay encoded
// until the loop stores them.

const (
	// minUpdateSize and minRefusalSize are the smallest encoded sizes of an element of the two lists.
	minUpdateSize  = 2 + 5
	minRefusalSize = 2 + 1 + 8 + 1 + 1
	// maxPooledBatch is the largest capacity, in bytes, of a batch that is reused.
	maxPooledBatch = 2 << 20
)

func batchFields(f *visitor, x *hold.ReplicaBatch) {
	packed := PackedIn(x)
	at, n := uint64(packed.At()), uint64(x.Sent)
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
		packed.Reset(bucket.Instant(at))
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
			b = packed.Bytes(k)
		}
		size := uint64(len(b))
		f.number(&size)
		switch f.mode {
		case writing:
			f.b = append(f.b, b...)
		case reading:
			packed.AddBytes(f.next(size))
		}
		f.size += int(min(size, uint64(packed.Size())))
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

// PackedIn returns the entries of a batch.
func PackedIn(x *hold.ReplicaBatch) *table.Packed { return x.Entries.(*table.Packed) }

// batchPool has batches whose memory can be reused.
var batchPool = sync.Pool{New: func() any { return &hold.ReplicaBatch{Entries: new(table.Packed)} }}

// RecycleBatch makes the memory of a batch available to later packets. The caller must not use the
// batch any more.
func (in *Inbox) RecycleBatch(x *hold.ReplicaBatch) {
	if PackedIn(x).Capacity() <= maxPooledBatch {
		batchPool.Put(x)
	}
}
