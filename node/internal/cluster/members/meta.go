package members

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/stint-limiter/stint/node/internal/cluster/affiliation"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/provenance"
)

// A meta is the metadata that a member gossips about itself, beside its name and address.
//
// The format is a metaHeader, two short strings, a metaTrailer, the zone, the tzdata release, and a metaTail.
// Zero always means unknown. Later releases may append fields, and a reader ignores what it does
// not know. A change that old nodes must not ignore needs a new version number.
type meta struct {
	startID            uint64
	peerPort, dataPort uint16 // for requests from members, and for checks
	Local
	hashKey   hashkey.Proposal
	constants string // Config.Constants
	version   string // of the program
	patience  uint32 // Config.Patience in thousandths
	wire      uint8  // Config.Wire
	zone      string // Config.Zone
	tzdata    string // Config.TZData
	affiliation.State
	data provenance.State
}

// A member may send fewer fields than a metaTail has. The others are then zero.
type metaTail struct {
	Affiliation              affiliation.State
	_                        [1]byte // unused, and keeps the offsets of the later fields
	Origin                   uint64
	Content                  provenance.Content
	Tenure                   provenance.Tenure
	_                        [2]byte // unused too
	HasEdits, WasMeantToJoin bool
}

type metaHeader struct {
	Version            uint8
	StartID            uint64
	PeerPort, DataPort uint16
	Flags              uint8 // a bit for each of Local.flags
	RingID             uint64
	KeyFingerprint     uint64
}

// The hash key itself is in the metadata, because a node cannot derive it if the cluster's secret
// has changed. Gossip is encrypted if there is a secret. Without one it stays on the host, unless the
// operator has given up that protection.
type metaTrailer struct {
	Patience    uint32
	Wire        uint8
	Policies    uint64
	KeyStanding hashkey.Priority
	KeyRank     uint64
	Key         hashkey.Key
}

// MaxZone limits the name of a zone, in bytes.
const MaxZone = 32

const (
	metaVersion = 1
	// The strings are limited so that the metadata stays below 512 bytes. memberlist panics on
	// more.
	maxConstants = 151
	maxVersion   = 64
	maxTZData    = 5
	// maxPad limits the zero padding at the end. It gives the metadata of most members different
	// lengths, because memberlist's broadcast queue may lose one of two messages of the same
	// length:
	//
	//   - The queue numbers messages, and restarts the numbering whenever it is empty. It is also
	//     briefly empty while the last message is taken out and put back.
	//   - So two messages of one length may get the same number, and one replaces the other before
	//     it is sent.
	//   - The members then learn of the lost change, such as a new ring ID, only seconds later
	//     (repair.go).
	maxPad = 127
)

var errMeta = errors.New("its metadata is truncated or not from Stint")

// encode truncates strings that are too long.
func (m meta) encode() []byte {
	flags := uint8(0)
	for i, is := range m.flags() {
		if *is {
			flags |= 1 << i
		}
	}
	header := metaHeader{metaVersion, m.startID, m.peerPort, m.dataPort, flags, m.RingID, m.hashKey.Fingerprint}
	b, _ := binary.Append(nil, binary.BigEndian, header)
	b = appendText(b, m.constants, maxConstants)
	b = appendText(b, m.version, maxVersion)
	trailer := metaTrailer{m.patience, m.wire, m.Policies, m.hashKey.Priority, m.hashKey.Rank, m.hashKey.Key}
	b, _ = binary.Append(b, binary.BigEndian, trailer)
	b = appendText(b, m.zone, MaxZone)
	b = appendText(b, m.tzdata, maxTZData)
	b, _ = binary.Append(b, binary.BigEndian, metaTail{
		Affiliation: m.State,
		Origin:      m.data.Origin, Content: m.data.Content, Tenure: m.data.Tenure, HasEdits: m.data.HasEdits, WasMeantToJoin: m.data.WasMeantToJoin,
	})
	return append(b, make([]byte, m.pad())...)
}

// pad returns the number of zeros at the end, from 0 to maxPad. It mixes all bits of the start ID:
// some nodes' start IDs differ only in the first bits, others only in the last.
func (m meta) pad() int { return int(m.startID * 0x9e3779b97f4a7c15 >> 57) }

// decodeMeta reads what encode wrote. It keeps no reference to b, which belongs to memberlist.
func decodeMeta(b []byte) (meta, error) {
	if len(b) > 0 && b[0] != metaVersion {
		return meta{}, fmt.Errorf("its metadata has version %d and this node reads version %d: run the same release of stint on both nodes", b[0], metaVersion)
	}
	var head metaHeader
	var tail metaTrailer
	n, err := binary.Decode(b, binary.BigEndian, &head)
	constants, b, ok := cutText(b[n:], maxConstants)
	version, b, ok2 := cutText(b, maxVersion)
	if err != nil || !ok || !ok2 {
		return meta{}, errMeta
	}
	n, err = binary.Decode(b, binary.BigEndian, &tail)
	if err != nil {
		return meta{}, errMeta
	}
	m := meta{
		startID: head.StartID, peerPort: head.PeerPort, dataPort: head.DataPort,
		constants: constants, version: version, patience: tail.Patience, wire: tail.Wire,
		Local:   Local{RingID: head.RingID, Policies: tail.Policies},
		hashKey: hashkey.FromGossip(tail.KeyStanding, tail.KeyRank, tail.Key, head.KeyFingerprint),
	}
	for i, is := range m.flags() {
		*is = head.Flags>>i&1 != 0
	}
	zone, b, ok := cutText(b[n:], MaxZone)
	if ok && ValidZone(zone) {
		m.zone = zone
	}
	if tzdata, rest, ok := cutText(b, maxTZData); ok {
		m.tzdata = tzdata
		var last metaTail
		padded := make([]byte, binary.Size(last))
		copy(padded, rest)
		_, _ = binary.Decode(padded, binary.BigEndian, &last)
		m.State = last.Affiliation
		m.data = provenance.State{
			Origin: last.Origin, Content: last.Content, Tenure: last.Tenure, HasEdits: last.HasEdits, WasMeantToJoin: last.WasMeantToJoin,
		}
	}
	return m, nil
}

// appendText appends a length-prefixed string, truncated to limit bytes.
func appendText(b []byte, s string, limit int) []byte {
	s = s[:min(len(s), limit)]
	return append(append(b, byte(len(s))), s...)
}

// cutText reads what appendText wrote, and returns what follows. The text must be printable,
// because pages and logs show it.
func cutText(b []byte, limit int) (s string, rest []byte, ok bool) {
	if len(b) == 0 || int(b[0]) > min(limit, len(b)-1) {
		return "", nil, false
	}
	s, rest = string(b[1:1+b[0]]), b[1+b[0]:]
	return s, rest, printable(s)
}

func printable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}
