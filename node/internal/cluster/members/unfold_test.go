package members

import (
	"bytes"
	"compress/lzw"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"
)

// gossipHead is the beginning of an exchange of state with so many members, and so many bytes of
// Stint's.
func gossipHead(nodes, bytes int) []byte {
	b, _ := msgpack.Marshal(struct {
		Nodes, UserStateLen int
		Join                bool
	}{nodes, bytes, true})
	return append([]byte{pushPullType}, b...)
}

// squeeze compresses a message as memberlist does.
func squeeze(message []byte) []byte {
	var out bytes.Buffer
	w := lzw.NewWriter(&out, lzw.LSB, 8)
	w.Write(message)
	w.Close()
	b, _ := msgpack.Marshal(struct {
		Algo int
		Buf  string
	}{0, out.String()})
	return append([]byte{compressType}, b...)
}

// seal encrypts a message as memberlist does in a stream.
func seal(t testing.TB, secret string, message []byte) []byte {
	t.Helper()
	block, err := aes.NewCipher(gossipKey([]byte(secret)))
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	body := append([]byte{1}, make([]byte, 12)...)
	head := binary.BigEndian.AppendUint32([]byte{encryptedType}, uint32(len(body)+len(message)+gcm.Overhead()))
	return append(head, gcm.Seal(body, body[1:], message, append(head[:5:5], gossipLabel...))...)
}

func labelled(message []byte) []byte {
	return append([]byte(labelHeader), message...)
}

func TestDeclaredLengthsAreChecked(t *testing.T) {
	ring, err := newKeyring([]byte("a secret"), nil)
	if err != nil {
		t.Fatal(err)
	}
	greeting := append([]byte{userType, 0x81, 0xaa}, "UserMsgLen\x03abc"...)
	long := append(gossipHead(1, 0), make([]byte, 3*maxStream)...)
	for _, x := range []struct {
		what    string
		message []byte
		good    bool
	}{
		{"an exchange of state", append(gossipHead(1000, 7301), make([]byte, 100_000)...), true},
		{"a greeting", greeting, true},
		{"a ping", []byte{0, 0x81, 0xa5, 'S', 'e', 'q', 'N', 'o', 7}, true},
		{"a million members", gossipHead(1<<20, 0), false},
		{"fewer than no members", gossipHead(-1, 0), false},
		{"20 MB of data", gossipHead(1, 20<<20), false},
		{"a user message of 20 MB", append([]byte{userType, 0x81, 0xaa}, "UserMsgLen\xce\x01\x30\x00\x00"...), false},
		{"a head that is an array", []byte{pushPullType, 0x93, 0xce, 0, 0x10, 0, 0, 0, 0xc3}, false},
		{"a head with an unknown field", append([]byte{pushPullType, 0x81, 0xa4}, "Many\x01"...), false},
		{"what inflates to 6 MB", squeeze(long), false},
	} {
		for how, c := range map[string]struct {
			validator
			message []byte
		}{
			"plain":                    {validator{}, x.message},
			"labelled":                 {validator{}, labelled(x.message)},
			"compressed":               {validator{}, labelled(squeeze(x.message))},
			"encrypted":                {validator{ring}, labelled(seal(t, "a secret", x.message))},
			"compressed and encrypted": {validator{ring}, seal(t, "a secret", squeeze(x.message))},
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
	if _, err := (validator{ring}).checkStream(bytes.NewReader(seal(t, "another", greeting))); err != errDecrypt {
		t.Errorf("a message with another secret: %v", err)
	}
}

func TestPacketsAreDecompressedOnce(t *testing.T) {
	ping := []byte{0, 0x81, 0xa5, 'S', 'e', 'q', 'N', 'o', 7}
	two := func(a, b []byte) []byte {
		head := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16([]byte{compoundType, 2}, uint16(len(a))), uint16(len(b)))
		return append(append(head, a...), b...)
	}
	bomb := squeeze(make([]byte, 30<<20))
	for _, x := range []struct {
		what   string
		packet []byte
		good   bool
	}{
		{"a ping", ping, true},
		{"a compressed ping", squeeze(ping), true},
		{"two pings", squeeze(two(ping, ping)), true},
		{"with a checksum", append([]byte{crcType, 1, 2, 3, 4}, squeeze(ping)...), true},
		{"30 MB", bomb, false},
		{"30 MB behind a checksum", append([]byte{crcType, 1, 2, 3, 4}, bomb...), false},
		{"compressed twice", squeeze(squeeze(ping)), false},
		{"compressed within", two(ping, squeeze(ping)), false},
		{"compressed within, twice", squeeze(two(ping, squeeze(ping))), false},
		{"nothing", nil, true},
		{"a list without its lengths", []byte{compoundType, 200, 1}, true},
	} {
		for _, packet := range [][]byte{x.packet, labelled(x.packet)} {
			if err := (validator{}).checkPacket(packet); (err == nil) != x.good {
				t.Errorf("%s: %v", x.what, err)
			}
		}
	}
}

// A node takes no memory for what the streams of strangers claim, and goes on serving members, with
// and without a secret.
func TestOversizedHeadersAllocateNothing(t *testing.T) {
	for _, secret := range []string{"", "a secret"} {
		t.Run(fmt.Sprintf("secret=%q", secret), func(t *testing.T) {
			m := onLoopback(t, "n0", 1, func(c *Config) { c.Secret = []byte(secret) })
			message := labelled(squeeze(gossipHead(1<<20, 20<<20)))
			if secret != "" {
				message = labelled(seal(t, secret, squeeze(gossipHead(1<<20, 20<<20))))
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range 20 {
				c, err := net.Dial("tcp", m.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				c.Write(message)
				c.SetReadDeadline(time.Now().Add(patience))
				if _, err := io.ReadAll(c); err != nil { // the node closes the connection
					t.Error(err)
				}
				c.Close()
			}
			runtime.ReadMemStats(&after)
			if took := after.TotalAlloc - before.TotalAlloc; took > 32<<20 {
				t.Errorf("20 streams of %d bytes took %d MiB", len(message), took>>20)
			}
			n1 := onLoopback(t, "n1", 2, func(c *Config) { c.Secret = []byte(secret) }, m)
			await(t, n1, patience, func(v *View) bool { return live(v) == 2 })
		})
	}
}

func FuzzGossip(f *testing.F) {
	f.Add(labelled(squeeze(gossipHead(3, 5))))
	f.Add(gossipHead(1<<20, 5))
	f.Add(squeeze([]byte{compoundType, 1, 0, 1, 0}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var u validator
		_ = u.checkPacket(b)
		in, err := u.checkStream(bytes.NewReader(b))
		if err != nil {
			return
		}
		out, _ := io.ReadAll(in)
		rest, _, err := memberlist.RemoveLabelHeaderFromPacket(out)
		if err != nil || len(rest) == 0 {
			return
		}
		if rest[0] == compressType {
			t.Error("memberlist would inflate it")
		}
		if rest[0] != pushPullType {
			return
		}
		var head struct{ Nodes, UserStateLen int }
		if err := msgpack.Unmarshal(rest[1:], &head); err == nil && (head.Nodes > maxStates || head.UserStateLen > maxUserData) {
			t.Errorf("%+v passed", head)
		}
	})
}
