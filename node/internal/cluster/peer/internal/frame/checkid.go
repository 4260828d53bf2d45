package frame

import (
	"encoding/binary"

	"github.com/zeebo/xxh3"
)

// A CheckID identifies a check through all its retries and relays. It names the batch in which the
// check was first sent, and its position there. So the first attempt need not carry it, and a check
// that is not retried costs nothing. The zero value means none.
type CheckID struct {
	Batch uint64 // see BatchID
	Index uint16 // of the entry in that batch, plus ExplicitID
}

// Hash returns the ID as the table records it with a job. It is 0 for no ID.
func (id CheckID) Hash() uint64 {
	if id.Batch == 0 {
		return 0
	}
	return max((id.Batch*0x9e3779b97f4a7c15+uint64(id.Index))*0xbf58476d1ce4e5b9, 1)
}

// ExplicitID is set in the Index of an ID that even the first attempt has carried. A check for a
// relay needs that, because its holder never sees the first batch.
const ExplicitID = 1 << 15

// SenderID returns a hash of one start of a member.
func SenderID(name []byte, startID uint64) uint64 { return xxh3.HashSeed(name, startID) }

// BatchID identifies a batch in the cluster. A sender uses each sequence number once, for all its
// streams and peers together.
func BatchID(senderID, sequence uint64) uint64 { return max(senderID+sequence, 1) }

func checkIDRecord(id CheckID) [LimitSize]byte {
	x := [LimitSize]byte{LimitSize - 1: flagCheckID}
	binary.LittleEndian.PutUint64(x[0:], id.Batch)
	binary.LittleEndian.PutUint16(x[8:], id.Index)
	return x
}

// readCheckID decodes the ID of a check, and reports whether it is well-formed.
func readCheckID(x []byte, id *CheckID) bool {
	*id = CheckID{Batch: binary.LittleEndian.Uint64(x), Index: binary.LittleEndian.Uint16(x[8:])}
	return id.Batch != 0 && id.Index&^ExplicitID < MaxEntries && [LimitSize]byte(x) == checkIDRecord(*id)
}

// SplitResults returns the encoded results in the response to a batch, which this node has written.
func SplitResults(response []byte) (results [][]byte) {
	for b := response[ResponseHeaderSize:]; len(b) > 0; {
		n := resultSize + int(b[3])
		if b[2]&flagLease != 0 {
			n += leaseSize
		}
		if IsDecided(b) {
			outcome := b[n:]
			n += OutcomeSize + int(outcome[2])*stateSize
			if outcome[0]&flagShare != 0 {
				n += shareSize
			}
		}
		results, b = append(results, b[:n]), b[n:]
	}
	return results
}

// IsDecided reports whether an encoded result has the code Decided.
func IsDecided(result []byte) bool { return Code(result[0]) == Decided }

// AppendReplay appends an encoded result as the result of a retry. It leaves out a lease, whose term
// has begun with the first attempt.
func AppendReplay(b, result []byte) []byte {
	if result[2]&flagLease == 0 {
		return append(b, result...)
	}
	at, leaseAt := len(b), resultSize+int(result[3])
	b = append(append(b, result[:leaseAt]...), result[leaseAt+leaseSize:]...)
	b[at+2] &^= flagLease
	return b
}
