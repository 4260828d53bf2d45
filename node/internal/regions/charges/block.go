package charges

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A Charge is a change of one counter.
type Charge struct {
	Counter
	Limit bucket.Limit
	// Clears resets the counter before the hits are spent.
	Clears bool
	// Hits are negative for a refund.
	Hits int64
	// Correction changes only the sum of the counter's refunds, by which regions recognize one that they have
	// missed. A charge that has one has no Hits, and does not clear. See table.RefundCorrection.
	Correction int64
	// Expires is when the charge no longer counts, by the sender's clock. That also says when its hits were spent.
	Expires bucket.Instant
	Serial  Serial
}

func (c *Charge) isEmpty() bool      { return c.Hits == 0 && c.Correction == 0 && !c.Clears }
func (c *Charge) isRefund() bool     { return c.Hits < 0 && !c.Clears }
func (c *Charge) isCorrection() bool { return c.Correction != 0 }

// cancel makes the charge empty.
func (c *Charge) cancel() { c.Hits, c.Correction, c.Clears = 0, 0, false }

// lockoutResetLife is for how long a reset is worth applying if it also ends a lockout.
const lockoutResetLife = 31 * 24 * time.Hour

// Reset returns the charge for an operator's reset of a key under a limit.
func Reset(now bucket.Instant, key table.KeyHash, l *transport.Limit) Charge {
	c := Charge{Counter: Counter{key, l.Scope}, Limit: l.Limit, Clears: true, Expires: expiry(&l.Limit, now)}
	if l.LocksOut() {
		c.Expires = max(c.Expires, now.Add(lockoutResetLife))
	}
	return c
}

// A Block is the charges of one message. Its sender and the serial of a charge identify that charge
// through all retries.
type Block struct {
	Sender, Stream uint64
	// Receipt is the count of the stream's receipt, as the sender last saw it. Sequence is how often it
	// has seen one.
	Receipt, Sequence uint64
	// Sealed is when the block was made, by the sender's clock. Age is how long ago that is.
	Sealed  bucket.Instant
	Age     time.Duration
	Charges []Charge
	// Unreadable counts the charges whose limit Decode could not parse. They are empty, so that the
	// limits of a later release do not hold up the others.
	Unreadable int
}

const (
	// MaxCharges bounds the charges of a block, so that it crosses an ocean in a few round trips.
	MaxCharges = 4000
	// FullBlock is the number of charges from which a block may have no room for those of another counter.
	FullBlock = MaxCharges - maxParts
	// format changes when a release could misread the blocks of a later one.
	format = 1
	// maxInstant is far beyond any clock, and far below an overflow.
	maxInstant = 1 << 56
)

// A block is encoded as follows. u is an unsigned varint, and s a signed one:
//
//	u format, u sender, u stream, u sequence, u receipt, u sealed, u age in µs, u number of charges
//	for each charge: 16 bytes of the key's hash, u 2 × the index of its terms + clears, s amount,
//	                 u series, 2 bytes number
//
// Terms that are new in the block follow their charge: u scope, u expires, u length, the limit's text.
// The amount is the Correction if that text starts with correctionPrefix, and otherwise the Hits.

// correctionPrefix precedes the limit's text in a correction. A release without corrections skips such a charge.
const correctionPrefix = "refunded "

// terms are what many charges have in common.
type terms struct {
	scope   uint64
	expires bucket.Instant
	limit   bucket.Limit

	isCorrection bool
}

// Encode returns the block as a message.
func (b *Block) Encode() []byte {
	out := make([]byte, 0, 128+24*len(b.Charges))
	age := uint64(max(b.Age.Microseconds(), 0))
	for _, n := range []uint64{format, b.Sender, b.Stream, b.Sequence, b.Receipt, uint64(b.Sealed), age, uint64(len(b.Charges))} {
		out = binary.AppendUvarint(out, n)
	}
	indexes := map[terms]uint64{}
	for i := range b.Charges {
		c := &b.Charges[i]
		t := terms{c.Scope, c.Expires, c.Limit, c.isCorrection()}
		index, isKnown := indexes[t]
		if !isKnown {
			index = uint64(len(indexes))
			indexes[t] = index
		}
		reference := 2 * index
		if c.Clears {
			reference++
		}
		amount := c.Hits
		if t.isCorrection {
			amount = c.Correction
		}
		key := c.Key.Bytes()
		out = append(out, key[:]...)
		out = binary.AppendUvarint(out, reference)
		out = binary.AppendVarint(out, amount)
		out = binary.AppendUvarint(out, uint64(c.Serial.Series))
		out = binary.LittleEndian.AppendUint16(out, c.Serial.Number)
		if !isKnown {
			text := c.Limit.String()
			if t.isCorrection {
				text = correctionPrefix + text
			}
			out = binary.AppendUvarint(out, c.Scope)
			out = binary.AppendUvarint(out, uint64(c.Expires))
			out = binary.AppendUvarint(out, uint64(len(text)))
			out = append(out, text...)
		}
	}
	return out
}

var errMalformed = errors.New("the block of charges is malformed")

// Decode reads a message.
func Decode(message []byte) (*Block, error) {
	r := reader{rest: message}
	if f := r.uint(); f != format && r.err == nil {
		return nil, fmt.Errorf("the block of charges has format %d, and this release reads format %d: upgrade this region", f, format)
	}
	b := &Block{Sender: r.uint(), Stream: r.uint(), Sequence: r.uint(), Receipt: r.uint(), Sealed: r.instant()}
	b.Age = time.Duration(min(r.instant(), bucket.MaxWindow.Micros())) * time.Microsecond
	n := r.uint()
	if n > MaxCharges {
		return nil, fmt.Errorf("the block has %d charges; the maximum is %d", n, MaxCharges)
	}
	var known []terms
	b.Charges = make([]Charge, 0, min(int(n), len(r.rest)/16))
	for ; n > 0 && r.err == nil; n-- {
		var key [16]byte
		copy(key[:], r.bytes(uint64(len(key))))
		reference, amount, serial := r.uint(), r.int(), r.serial()
		if reference/2 == uint64(len(known)) {
			known = append(known, r.terms())
		}
		if reference/2 >= uint64(len(known)) || amount < -maxRefund || amount > bucket.MaxHits {
			return nil, errMalformed
		}
		t := &known[reference/2]
		if !t.limit.Valid() {
			b.Charges = append(b.Charges, Charge{})
			b.Unreadable++
			continue
		}
		if amount != 0 && t.limit.Unit != bucket.Hits {
			return nil, errMalformed
		}
		c := Charge{Counter: Counter{table.KeyHashOf(key), t.scope}, Limit: t.limit, Expires: t.expires, Serial: serial}
		if t.isCorrection {
			c.Correction = amount
		} else {
			c.Hits, c.Clears = amount, reference%2 == 1
		}
		b.Charges = append(b.Charges, c)
	}
	if r.err == nil && len(r.rest) > 0 {
		r.err = errMalformed
	}
	if r.err != nil {
		return nil, r.err
	}
	return b, nil
}

// A reader returns zeros after its first error.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) fail() { r.rest, r.err = nil, errMalformed }

func (r *reader) bytes(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.fail()
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) uint() uint64 {
	v, n := binary.Uvarint(r.rest)
	r.skipVarint(n)
	return v
}

func (r *reader) int() int64 {
	v, n := binary.Varint(r.rest)
	r.skipVarint(n)
	return v
}

func (r *reader) skipVarint(n int) {
	if n <= 0 {
		r.fail()
		return
	}
	r.rest = r.rest[n:]
}

func (r *reader) instant() bucket.Instant { return bucket.Instant(min(r.uint(), maxInstant)) }

func (r *reader) serial() Serial {
	series := r.uint()
	var number [2]byte
	copy(number[:], r.bytes(uint64(len(number))))
	return Serial{uint16(series), binary.LittleEndian.Uint16(number[:])}
}

func (r *reader) terms() terms {
	t := terms{scope: r.uint(), expires: r.instant()}
	text, isCorrection := strings.CutPrefix(string(r.bytes(r.uint())), correctionPrefix)
	t.isCorrection = isCorrection
	if limit, err := bucket.Parse(text); err == nil {
		t.limit = limit
	}
	return t
}
