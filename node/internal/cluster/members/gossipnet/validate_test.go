package gossipnet

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/node/internal/cluster/members/gossipnet/gossiptest"
)

func TestDeclaredLengthsAreChecked(t *testing.T) {
	key, otherKey := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	ring, err := memberlist.NewKeyring(nil, key)
	if err != nil {
		t.Fatal(err)
	}
	greeting := append([]byte{userType, 0x81, 0xaa}, "UserMsgLen\x03abc"...)
	long := append(gossiptest.StateHeader(1, 0), make([]byte, 3*maxStream)...)
	for _, x := range []struct {
		what    string
		message []byte
		good    bool
	}{
		{"an exchange of state", append(gossiptest.StateHeader(1000, 7301), make([]byte, 100_000)...), true},
		{"a greeting", greeting, true},
		{"a ping", []byte{0, 0x81, 0xa5, 'S', 'e', 'q', 'N', 'o', 7}, true},
		{"a million members", gossiptest.StateHeader(1<<20, 0), false},
		{"fewer than no members", gossiptest.StateHeader(-1, 0), false},
		{"20 MB of data", gossiptest.StateHeader(1, 20<<20), false},
		{"a user message of 20 MB", append([]byte{userType, 0x81, 0xaa}, "UserMsgLen\xce\x01\x30\x00\x00"...), false},
		{"a head that is an array", []byte{pushPullType, 0x93, 0xce, 0, 0x10, 0, 0, 0, 0xc3}, false},
		{"a head with an unknown field", append([]byte{pushPullType, 0x81, 0xa4}, "Many\x01"...), false},
		{"what inflates to 6 MB", gossiptest.Compress(long), false},
	} {
		for how, c := range map[string]struct {
			validator
			message []byte
		}{
			"plain":                    {validator{}, x.message},
			"labelled":                 {validator{}, gossiptest.WithLabel(x.message)},
			"compressed":               {validator{}, gossiptest.WithLabel(gossiptest.Compress(x.message))},
			"encrypted":                {validator{ring}, gossiptest.WithLabel(gossiptest.Encrypt(t, key, x.message))},
			"compressed and encrypted": {validator{ring}, gossiptest.Encrypt(t, key, gossiptest.Compress(x.message))},
		} {
			in, err := c.checkStream(bytes.NewReader(c.message))
			if err == nil {
				var got []byte
				got, err = io.ReadAll(in)
				if want := x.message; err == nil && how != "compressed" && c.keyring == nil && !bytes.HasSuffix(got, want) && want[0] != compressType {
					t.Errorf("%s, %s: memberlist reads another message", x.what, how)
				}
			}
			if (err == nil) != x.good {
				t.Errorf("%s, %s: %v", x.what, how, err)
			}
		}
	}
	if _, err := (validator{ring}).checkStream(bytes.NewReader(gossiptest.Encrypt(t, otherKey, greeting))); err != errDecrypt {
		t.Errorf("a message with another secret: %v", err)
	}
}

// memberlist reads a compressed message in its decompressed form. It would take a label at the
// start of that form for the stream's own, and read the message behind it.
func TestLabelInsideCompressionIsRefused(t *testing.T) {
	for what, message := range map[string][]byte{
		"a million members": gossiptest.StateHeader(1<<20, 0),
		"30 MB, compressed": gossiptest.Compress(make([]byte, 30<<20)),
	} {
		stream := gossiptest.Compress(gossiptest.WithLabel(message))
		if _, err := (validator{}).checkStream(bytes.NewReader(stream)); err != errCompression {
			t.Errorf("checkStream(%s behind a compressed label) = %v, want %v", what, err, errCompression)
		}
	}
}

func TestPacketsAreDecompressedOnce(t *testing.T) {
	ping := []byte{0, 0x81, 0xa5, 'S', 'e', 'q', 'N', 'o', 7}
	two := func(a, b []byte) []byte {
		head := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16([]byte{compoundType, 2}, uint16(len(a))), uint16(len(b)))
		return append(append(head, a...), b...)
	}
	bomb := gossiptest.Compress(make([]byte, 30<<20))
	for _, x := range []struct {
		what   string
		packet []byte
		good   bool
	}{
		{"a ping", ping, true},
		{"a compressed ping", gossiptest.Compress(ping), true},
		{"two pings", gossiptest.Compress(two(ping, ping)), true},
		{"with a checksum", append([]byte{crcType, 1, 2, 3, 4}, gossiptest.Compress(ping)...), true},
		{"30 MB", bomb, false},
		{"30 MB behind a checksum", append([]byte{crcType, 1, 2, 3, 4}, bomb...), false},
		{"compressed twice", gossiptest.Compress(gossiptest.Compress(ping)), false},
		{"compressed within", two(ping, gossiptest.Compress(ping)), false},
		{"compressed within, twice", gossiptest.Compress(two(ping, gossiptest.Compress(ping))), false},
		{"nothing", nil, true},
		{"a list without its lengths", []byte{compoundType, 200, 1}, true},
	} {
		for _, packet := range [][]byte{x.packet, gossiptest.WithLabel(x.packet)} {
			if err := (validator{}).checkPacket(packet); (err == nil) != x.good {
				t.Errorf("%s: %v", x.what, err)
			}
		}
	}
}

func FuzzGossip(f *testing.F) {
	f.Add(gossiptest.WithLabel(gossiptest.Compress(gossiptest.StateHeader(3, 5))))
	f.Add(gossiptest.StateHeader(1<<20, 5))
	f.Add(gossiptest.Compress([]byte{compoundType, 1, 0, 1, 0}))
	f.Add(gossiptest.WithLabel(gossiptest.StateHeader(1<<20, 5)))
	f.Add(append([]byte("\xf4\x05other"), compressType))
	f.Fuzz(func(t *testing.T, b []byte) {
		// Mutation hardly ever produces valid compression, so each input is also compressed.
		compressed := gossiptest.Compress(b)
		for _, input := range [][]byte{b, compressed, gossiptest.WithLabel(compressed)} {
			_ = validator{}.checkPacket(input)
			expectBoundedStream(t, input)
		}
	})
}

// expectBoundedStream fails if the validator passes on a stream for which memberlist would allocate
// without a bound.
func expectBoundedStream(t *testing.T, input []byte) {
	t.Helper()
	in, err := validator{}.checkStream(bytes.NewReader(input))
	if err != nil {
		return
	}
	out, _ := io.ReadAll(in)
	message, label, err := memberlist.RemoveLabelHeaderFromPacket(out)
	if err != nil || len(message) == 0 {
		return
	}
	if label != "" && label != Label {
		return // memberlist discards it unread
	}
	if message[0] == compressType {
		t.Errorf("checkStream(%q) passed a message that memberlist would inflate", input)
	}
	if message[0] != pushPullType {
		return
	}
	var head struct{ Nodes, UserStateLen int }
	if err := msgpack.Unmarshal(message[1:], &head); err != nil {
		return
	}
	if head.Nodes > maxStates || head.UserStateLen > maxUserData {
		t.Errorf("checkStream(%q) passed the header %+v", input, head)
	}
}
