package eventqueue

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A Event is what one webhook is told once. Times are Unix milliseconds.
type Event struct {
	Policy  string `json:"policy"`
	Target  string `json:"target"`         // the hash of the webhook's URL, see TargetOf
	Trigger string `json:"mark"`           // a word of `at`: 80%, denied, …
	Rule    string `json:"rule,omitempty"` // of a fault: its cause
	Key     string `json:"key,omitempty"`  // of a fault: the node's name
	Limit   string `json:"limit,omitempty"`
	// Instance tells notices apart that are otherwise equal: two blocks of one key, or two runs of one
	// node.
	Instance uint64 `json:"case,omitempty"`

	// Window is the number of the limit's window. There is one notice for each.
	Window int64 `json:"window,omitempty"`
	// Seen is when a node saw the reason. Until Until there is no other notice of the same kind.
	Seen  int64 `json:"seen"`
	Until int64 `json:"until"`
	// RecoveredAt is when a key was found to have room again. 0: it has none, or the notice is about
	// something else.
	RecoveredAt int64 `json:"room_since,omitempty"`

	Max  uint32 `json:"most,omitempty"` // hits that the limit allows
	Used uint32 `json:"used,omitempty"` // hits that were spent when the reason was seen
	// Below is not 0 if another notice is to follow when less than so many percent are used.
	Below int    `json:"below,omitempty"`
	Text  string `json:"text,omitempty"` // what is wrong with a node
}

// Recovered is the mark of the notice that follows when a key has room again.
const Recovered = "recovered"

// An ID is the same on all nodes, for the same notice.
type ID struct {
	Subject Subject
	Window  int64
}

// A Subject is a hash of all that a notice is about, without its window. The same node delivers the
// notices of all windows.
type Subject [16]byte

// ID returns the notice's ID.
func (n *Event) ID() ID {
	var text []byte
	for _, s := range []string{n.Policy, n.Target, n.Trigger, n.Rule, n.Key, n.Limit} {
		text = append(binary.AppendUvarint(text, uint64(len(s))), s...)
	}
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(text, n.Instance))
	return ID{Subject(sum[:16]), n.Window}
}

// TargetOf returns the name that nodes have for a URL. URLs may be secret or long, so nodes do not
// send them to each other.
func TargetOf(url string) string {
	sum := sha256.Sum256([]byte(url))
	return hex.EncodeToString(sum[:8])
}

// String returns the ID that webhooks see.
func (id ID) String() string {
	return "msg_" + hex.EncodeToString(id.Subject[:]) + "_" + strconv.FormatInt(id.Window, 10)
}

// MarshalText is String.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText reads what MarshalText wrote.
func (id *ID) UnmarshalText(text []byte) error {
	parts := strings.Split(string(text), "_")
	if len(parts) != 3 || parts[0] != "msg" || len(parts[1]) != 2*len(id.Subject) {
		return fmt.Errorf("invalid webhook event ID %.60q", text)
	}
	if _, err := hex.Decode(id.Subject[:], []byte(parts[1])); err != nil {
		return fmt.Errorf("parse webhook event ID: %w", err)
	}
	window, err := strconv.ParseInt(parts[2], 10, 64)
	if err != nil {
		return fmt.Errorf("parse webhook event ID: %w", err)
	}
	id.Window = window
	return nil
}

// window returns the length of the limit's window.
func (n *Event) window() time.Duration { return time.Duration(n.Until-n.Seen) * time.Millisecond }

// deliverable reports whether the notice is true already.
func (n *Event) deliverable() bool { return n.Trigger != Recovered || n.RecoveredAt > 0 }

// since returns when the notice became true.
func (n *Event) since() time.Time { return time.UnixMilli(max(n.Seen, n.RecoveredAt)) }

// recovery returns the notice that follows this one.
func (n *Event) recovery() Event {
	r := *n
	r.Trigger = Recovered
	return r
}
