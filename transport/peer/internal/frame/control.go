package frame

import "errors"

// A ControlStream is one of the two lanes of mail. A packet in one lane does not wait for packets in the
// other.
type ControlStream uint8

const (
	ControlUrgent ControlStream = iota // for short messages that another member waits for
	ControlBulk                        // for messages with lines
	ControlStreams
)

var controlStreamNames = [ControlStreams]string{"urgent", "bulk"}

func (s ControlStream) String() string {
	if s < ControlStreams {
		return controlStreamNames[s]
	}
	return "unknown"
}

// A packet of mail on the wire, little-endian, with the bytes of each field:
//
//	header  that of frames (frameheader.go) with lane 1, zero 3
//	packet  as package mail writes it
//
// The answer is the header of a batch's answer with a count of 0. If its status is statusRefused, a
// text follows.
//
// The sequences of a lane only rise, also from one pipe to the next (lanesMade). A packet with a
// lower sequence than the latest is refused: its sender has given it up, or it is a recording.
const controlMagic = 'S' | 'p'<<8 | 'm'<<16 | frameVersion<<24

var (
	errControlStream = errors.New("peer: control message lane out of range")
	errControlZero   = errors.New("peer: unknown control message flags")
)

func AppendControlHeader(b []byte, h *Header) []byte {
	return h.append(b, controlMagic, [4]byte{h.Stream})
}

// ReadControlHeader reads the header of a packet of mail, and returns the packet.
func ReadControlHeader(b []byte, h *Header) ([]byte, error) {
	b, typeFields, err := h.read(b, controlMagic)
	if err != nil {
		return nil, err
	}
	h.Stream = typeFields[0]
	if h.Stream >= uint8(ControlStreams) {
		return nil, errControlStream
	}
	if typeFields[1]|typeFields[2]|typeFields[3] != 0 {
		return nil, errControlZero
	}
	return b, nil
}
