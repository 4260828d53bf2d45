package control

import (
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A testMessage is what the tests know of one kind of message.
type testMessage struct {
	kind Kind
	// released are messages whose bytes a release has written to testdata/released.txt, under these
	// names.
	released map[string]hold.Message
	// random makes a message of the kind, complete with its entries.
	random func(r random, p hold.PartitionID) hold.Message
}

var testMessages = slices.Concat(claimMessages, holderMessages, replicationMessages, handoffMessages, memberMessages, relayedMessages)

var sentKinds = Kinds()

// What the released messages are made of.
var (
	holdOf1    = hold.Hold{Epoch: 300, StartID: 1763780000123456789, Holder: "node-1"}
	holdOf2    = hold.Hold{Epoch: 301, StartID: 1763780000987654321, Holder: "node-2"}
	versionOf1 = hold.Version{Epoch: 300, StartID: 1763780000123456789, Seq: 70000}
)

func releasedExport() *table.Export {
	return &table.Export{Seq: 70001, Full: true,
		Retired: []table.RetiredGeneration{{Name: table.GenerationName{Epoch: 1, StartID: 2}, Seq: 3}},
		Generations: []table.GenerationExport{{Name: table.GenerationName{Epoch: 300, StartID: 4}, Seq: 5, Records: []table.Record{
			{ID: table.ID{Key: 0x0123456789abcdef, Entry: 60000<<28 | 5}, Header: 1 << 50, Data: [5]uint64{1, 2, 3, 4, 5}},
		}}}}
}

// In a rolling upgrade, old and new nodes must read each other's packets. Each message must have
// exactly the bytes that a release wrote for it.
func TestMessagesMatchRecordedBytes(t *testing.T) {
	packets := releasedPackets(t)
	for _, x := range testMessages {
		if len(x.released) == 0 {
			t.Errorf("%v: testdata/released.txt has no recorded packet of this kind", x.kind)
		}
		for name, m := range x.released {
			packet := packetOf(m)
			if !bytes.Equal(packet, packets[name]) {
				t.Errorf("%s:\ngot  %x\nwant %x", name, packet, packets[name])
			}
			if got, err := read(packet); err != nil || !reflect.DeepEqual(got, []hold.Message{m}) {
				t.Errorf("%s: read() = %+v, %v; want %+v", name, got, err, m)
			}
			delete(packets, name)
		}
	}
	if len(packets) > 0 {
		t.Errorf("no test message for the recorded packets %v", packets)
	}
}

// releasedPackets returns the recorded packets, by name.
func releasedPackets(t *testing.T) map[string][]byte {
	text, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	packets := map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		if name, packet, ok := strings.Cut(strings.TrimSpace(line), ": "); ok {
			packets[name], err = hex.DecodeString(packet)
			if err != nil {
				t.Fatal(name, err)
			}
		}
	}
	return packets
}

// Every kind is in each list, with its own codec.
func TestEachKindIsComplete(t *testing.T) {
	names := map[string]bool{}
	for _, kind := range sentKinds {
		c := &codecs[kind]
		if c.name == "" || c.make == nil || c.fields == nil || names[c.name] {
			t.Errorf("kind %d (%q) has no codec of its own", kind, c.name)
		}
		names[c.name] = true
	}
	for _, kind := range sentKinds {
		if m := newRandom(1).message(kind); KindOf(m) != kind {
			t.Errorf("%T is of kind %v, want %v", m, KindOf(m), kind)
		}
	}
}

func TestOnlyPointersToMessagesHaveAKind(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("KindOf accepted a message by value, want a panic")
		}
	}()
	KindOf(hold.HolderQuery{})
}
