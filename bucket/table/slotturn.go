package table

import "github.com/stint-limiter/stint/bucket"

// A sliding window has a ring of slots (slots.go). Where the ring begins depends on the node's
// clock. So when a line goes from a holder's table into that of a replica as it is, its ring must
// be turned.

// A slotRotation says how the slots of a line turn from the holder's clock to this node's. It is the
// same for most lines of one message.
type slotRotation struct {
	// These say which lines it is for.
	window bucket.Window
	layout uint64         // kind and phase, as in line.clock
	ahead  bucket.Instant // this node's clock less the holder's

	span  bucket.Instant
	from  slotLayout
	turn  uint64 // the slot that the ring begins with here
	phase uint64 // of the grid here, rounded up
	late  uint64 // by how many µs each slot begins later because of that
}

// rotateSlots makes a line of the holder's table one of this node's. It returns false if the last hit
// would fall into the slot before its own. That is rare. Record.line can read such a line.
func (e *entry) rotateSlots(t *slotRotation, ahead bucket.Instant) bool {
	if layout := e.header & (paramMask<<paramShift | kindMask); t.window != e.id.Window() || t.layout != layout || t.ahead != ahead {
		*t = newSlotRotation(e, ahead)
		t.layout = layout
	}
	last := e.expiry() - t.span
	if (uint64(last+bias)-t.from.offset)%t.from.width < t.late {
		return false
	}
	if t.turn != 0 {
		e.data = t.from.rotated(&e.data, t.turn)
	}
	e.header = e.header&(denyingMask|kindMask) | t.phase<<paramShift
	e.setExpiry(last + ahead + t.span)
	return true
}

func newSlotRotation(e *entry, ahead bucket.Instant) slotRotation {
	g := e.layout()
	width, slots := int64(g.width), int64(g.slotCount())
	shift := int64(g.offset) + int64(ahead)
	begin := (shift%width + width) % width // where in a slot of this node's clock the holder's slots begin
	moved := (shift - begin) / width       // by so many slots
	phase := uint64(begin<<phaseBits+width-1) / g.width
	late := phase*g.width>>phaseBits - uint64(begin)
	if phase > paramMask { // the beginning of the next slot
		phase = 0
		moved++
	}
	return slotRotation{window: e.id.Window(), ahead: ahead, span: e.span(), from: g, turn: uint64((-moved%slots + slots) % slots), phase: phase, late: late}
}
