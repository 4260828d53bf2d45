package counter

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// Replication usually sends slots as the holder stores them, which spares the holder their conversion.

// RawRecord exports an entry with its counts where they are, and its phase as param. It returns false if the
// entry needs Record: it has no slots, has expired, or its last hit is after now.
func (e *Entry) RawRecord(r *Record, now bucket.Instant) bool {
	if !e.HasSlots() || now >= e.Expiry() || e.Expiry()-e.Span() > now {
		return false
	}
	spacing, phase := e.spacing()
	r.ID = e.ID
	r.Header = uint64(e.Expiry()-now)<<expiryShift | phase<<recordParamShift | e.header&denyingMask | uint64(e.Kind())
	slotring.New(e.Kind().slotSize(), uint64(e.Span()), phase).Counts(spacing, &e.data, &r.Data)
	return true
}

// ImportRaw decodes a record from RawRecord into e, on the holder's clock. It returns false if the
// record is invalid.
func (r *Record) ImportRaw(e *Entry, at bucket.Instant) bool {
	k := r.Kind()
	w := r.ID.Window()
	left := r.Left()
	phase := r.Header >> recordParamShift & 0xff
	e.ID = r.ID
	e.header = r.Header&(denyingMask|kindMask) | phase<<paramShift
	e.data = r.Data
	e.SetExpiry(at + left)
	return Slots1 <= k && k <= Slots4 && bucket.MinWindow <= w && w <= bucket.MaxWindow && 0 < left && left <= w.Micros() && phase <= paramMask
}

// The position of a sliding window's slots in their ring depends on the node's clock
// (slots.go). So a replica must rotate slots that it receives as the holder stores them.

// A Rotation converts slots from the holder's clock to this node's. It is the same for most
// entries of one message, so it is cached.
type Rotation struct {
	// The cache key.
	window bucket.Window
	layout uint64         // kind and phase, as in Entry.header
	skew   bucket.Instant // this node's clock minus the holder's

	span      bucket.Instant
	from      slotring.Layout
	firstSlot uint64 // the slot that the ring begins with here
	phase     uint64 // on this node, rounded up
	delay     uint64 // by how many µs each slot begins later because of that
}

// Rotate converts an entry from the holder's clock to this node's, which is so far ahead. It returns false
// in the rare case that the last hit would move to the previous slot. Record.Import handles that case.
func (e *Entry) Rotate(t *Rotation, ahead bucket.Instant) bool {
	if layout := e.header & (paramMask<<paramShift | kindMask); t.window != e.ID.Window() || t.layout != layout || t.skew != ahead {
		*t = newRotation(e, ahead)
		t.layout = layout
	}
	last := e.Expiry() - t.span
	if (uint64(last+slotring.Bias)-t.from.Offset)%t.from.Width < t.delay {
		return false
	}
	if t.firstSlot != 0 {
		e.data = t.from.Rotated(&e.data, t.firstSlot)
	}
	e.header = e.header&(denyingMask|kindMask) | t.phase<<paramShift
	e.SetExpiry(last + ahead + t.span)
	return true
}

func newRotation(e *Entry, ahead bucket.Instant) Rotation {
	g := e.layout()
	width, slots := int64(g.Width), int64(g.SlotCount())
	shift := int64(g.Offset) + int64(ahead)
	begin := (shift%width + width) % width // where in a slot of this node's clock the holder's slots begin
	moved := (shift - begin) / width       // by so many slots
	phase := uint64(begin<<slotring.PhaseBits+width-1) / g.Width
	late := phase*g.Width>>slotring.PhaseBits - uint64(begin)
	if phase > paramMask { // the beginning of the next slot
		phase = 0
		moved++
	}
	return Rotation{
		window:    e.ID.Window(),
		skew:      ahead,
		span:      e.Span(),
		from:      g,
		firstSlot: uint64((-moved%slots + slots) % slots),
		phase:     phase,
		delay:     late,
	}
}
