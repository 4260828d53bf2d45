package frame

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A Lease is hits that the holder has spent so that another node can hand them out. Hits 0: there
// is none.
//
// A check may want a lease (Check.LeaseWanted), and its answer may bring one (Check.Lease). Unused
// hits go back by a check with ReturnsLease.
//
// A lease is lost if its answer does not arrive. Its hits stay spent then: no node hands them out,
// and none are handed out twice. A batch that is sent again is answered from memory, and brings the
// same lease. If the check has expired meanwhile, PipeConfig.LateLease gets the lease. Relayed
// checks have no leases.
type Lease struct {
	Hits uint32
	// TTL is how long the hits may be handed out, at most MaxLeaseTTL. The receiver counts it from
	// before it sent the check, so the lease ends here no later than at the holder.
	TTL time.Duration
	// Receipt names the spending at the holder.
	Receipt bucket.Receipt
}

// leaseSize is the bytes of a lease on the wire: hits 4, TTL in microseconds 4, receipt 8.
const leaseSize = 16

// maxLeaseByte is the largest value of leaseByte.
const maxLeaseByte = 32

var (
	errLeaseWanted = errors.New("peer: a lease requires a direct request that spends at most 2^31 hits without a receipt")
	errLeaseReturn = errors.New("peer: returning a lease requires a direct refund with a receipt")
	errLease       = errors.New("peer: lease is unrequested or out of range")
)

// leaseByte returns the byte that LeaseWanted travels as: 0 for none, else one more than the
// logarithm to base 2, rounded up.
func leaseByte(hits uint32) byte {
	if hits == 0 {
		return 0
	}
	return byte(min(bits.Len32(hits-1)+1, maxLeaseByte))
}

// leaseHits returns the hits that such a byte stands for.
func leaseHits(b byte) uint32 {
	if b == 0 {
		return 0
	}
	return 1 << (b - 1)
}

// RoundLease rounds a requested lease size as the wire does: up to a power of two.
func RoundLease(hits uint32) uint32 { return leaseHits(leaseByte(hits)) }

// fit makes a decider's lease one that the sender accepts. The TTL is rounded down, so that the
// lease does not end late. It returns the zero Lease if nothing is left.
func (l Lease) fit(wanted uint32) Lease {
	l.Hits = min(l.Hits, wanted)
	l.TTL = min(l.TTL, MaxLeaseTTL).Truncate(time.Microsecond)
	if l.Hits == 0 || l.TTL <= 0 {
		return Lease{}
	}
	return l
}

func appendLease(b []byte, l *Lease) []byte {
	b = binary.LittleEndian.AppendUint32(b, l.Hits)
	b = binary.LittleEndian.AppendUint32(b, uint32(l.TTL/time.Microsecond))
	return binary.LittleEndian.AppendUint64(b, uint64(l.Receipt))
}

// readLease reads a lease, and returns what follows it. wanted is how many hits the entry wanted.
func readLease(b []byte, wanted uint32, l *Lease) ([]byte, error) {
	if len(b) < leaseSize {
		return nil, errShort
	}
	l.Hits = binary.LittleEndian.Uint32(b)
	l.TTL = time.Duration(binary.LittleEndian.Uint32(b[4:])) * time.Microsecond
	l.Receipt = bucket.Receipt(binary.LittleEndian.Uint64(b[8:]))
	if l.Hits < 1 || l.Hits > wanted || l.TTL < 1 || l.TTL > MaxLeaseTTL {
		return nil, errLease
	}
	return b[leaseSize:], nil
}
