package gossipnet

import (
	"bufio"
	"bytes"
	"compress/lzw"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"
)

// memberlist allocates by the lengths in a header before it reads the body: for the number of
// members in a state exchange, for the length of a message, and up to 40 MiB for decompression. So
// 60 bytes could allocate 100 MB. A validator checks these lengths first. It sits between
// memberlist and the sockets, for both requests and responses.

const (
	// maxStates limits the members in a state exchange, dead ones included. Clusters have up to
	// 1000 members.
	maxStates = 4096
	// maxUserData bounds what Stint adds to an exchange, and its own messages. Each has 7,301 bytes
	// at most.
	maxUserData = 64 << 10
	// maxPacket limits a decompressed packet. Nodes write packets of up to 1400 bytes before
	// compression.
	maxPacket = 64 << 10
	// maxMessageHeader is larger than a message's type and header.
	maxMessageHeader = 64

	// Label marks the gossip of Stint. That of other programs built on memberlist is dropped.
	Label       = "stint"
	labelHeader = "\xf4\x05" + Label
)

// memberlist's message types, which are the first byte of a message.
const (
	pushPullType = 6
	compoundType = 7
	userType     = 8
	compressType = 9
	// EncryptedType is also the first byte of an encrypted response.
	EncryptedType = 10
	crcType       = 12
	labelType     = 0xf4
)

var (
	errHeader      = errors.New("declared message length exceeds the limit")
	errDecrypt     = errors.New("cannot decrypt the message with this node's secret: give all nodes the same --secret-file")
	errCompression = errors.New("invalid message compression")
)

// A validator checks messages before memberlist reads them.
type validator struct {
	keyring *memberlist.Keyring // nil: the cluster has no secret
}

// A checkedStream is a connection from which memberlist reads one message. Only one goroutine may
// read it.
type checkedStream struct {
	net.Conn
	validator
	message io.Reader // nil: nothing was read yet
	err     error
}

func (c *checkedStream) Read(b []byte) (int, error) {
	// A peer that timed out may still respond.
	if c.message == nil && (c.err == nil || errors.Is(c.err, os.ErrDeadlineExceeded)) {
		c.message, c.err = c.checkStream(c.Conn)
	}
	if c.message != nil {
		if n, err := c.message.Read(b); n > 0 || c.err == nil {
			return n, err
		}
	}
	return 0, c.err
}

// checkStream validates the message of a stream and returns it. A compressed message is
// decompressed while memberlist reads it. On an error it returns the label and the first byte, so
// that memberlist responds to a peer with a different secret, and the peer can tell that from
// silence.
func (u validator) checkStream(from io.Reader) (io.Reader, error) {
	in := bufio.NewReader(&limitedReader{from, maxStream})
	label, _ := in.Peek(len(labelHeader))
	if string(label) != labelHeader { // a response has none, and memberlist drops messages with another one
		label = nil
	}
	_, _ = in.Discard(len(label))
	first, err := in.Peek(1)
	if err != nil {
		return nil, err
	}
	mark := string(first)
	var message io.Reader = in
	switch {
	case u.keyring == nil:
		message, err = checkPlaintext(in)
	case mark[0] == EncryptedType:
		message, err = u.checkEncrypted(in)
	}
	if err != nil {
		message = strings.NewReader(mark)
	}
	return io.MultiReader(strings.NewReader(labelHeader[:len(label)]), message), err
}

// checkEncrypted validates the plaintext of an encrypted message, and returns the message unchanged.
func (u validator) checkEncrypted(in *bufio.Reader) (io.Reader, error) {
	head := make([]byte, 5)
	if _, err := io.ReadFull(in, head); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > maxStream {
		return nil, errStreamTooLong
	}
	body, err := io.ReadAll(io.LimitReader(in, int64(n)))
	if err != nil {
		return nil, err
	}
	plain, err := u.decrypt(body, append(head[:5:5], Label...))
	if err != nil {
		return nil, err
	}
	inside, err := checkPlaintext(bufio.NewReader(bytes.NewReader(plain)))
	if err == nil {
		_, err = io.Copy(io.Discard, inside)
	}
	return io.MultiReader(bytes.NewReader(head), bytes.NewReader(body)), err
}

// decrypt reads memberlist's encryption format: a version, a nonce and the ciphertext.
func (u validator) decrypt(b, data []byte) ([]byte, error) {
	const version, nonce = 1, 12
	if len(b) <= 1+nonce || b[0] != version {
		return nil, errDecrypt
	}
	for _, key := range u.keyring.GetKeys() {
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		gcm, err := cipher.NewGCM(block)
		if err != nil {
			return nil, err
		}
		if plain, err := gcm.Open(nil, b[1:1+nonce], b[1+nonce:], data); err == nil {
			return plain, nil
		}
	}
	return nil, errDecrypt
}

// checkPlaintext decompresses a message if needed, and validates the lengths in its header.
func checkPlaintext(in *bufio.Reader) (io.Reader, error) {
	first, err := in.Peek(1)
	if err != nil {
		return nil, err
	}
	if first[0] == compressType {
		inside, err := decompress(in)
		if err != nil {
			return nil, err
		}
		in = bufio.NewReader(&limitedReader{inside, maxStream})
		first, err = in.Peek(1)
		if err != nil {
			return nil, err
		}
		// memberlist would decompress it again, or skip the label and read an unchecked message.
		if first[0] == compressType || first[0] == labelType {
			return nil, errCompression
		}
	}
	if first[0] != pushPullType && first[0] != userType {
		return in, nil
	}
	// If the message is shorter, Peek returns all of it. An error recurs when memberlist reads.
	head, _ := in.Peek(maxMessageHeader)
	return in, checkHeader(head[1:])
}

// compressHeader is the start of a compressed message: its type, and the map {Algo: 0, Buf: bytes}
// up to the bytes.
const compressHeader = "\x09\x82\xa4Algo\x00\xa3Buf"

// decompress returns a reader of the content of a compressed message.
func decompress(in *bufio.Reader) (io.Reader, error) {
	head := make([]byte, len(compressHeader))
	if _, err := io.ReadFull(in, head); err != nil || string(head) != compressHeader {
		return nil, errCompression
	}
	n, err := msgpack.NewDecoder(in).DecodeBytesLen() // it does not read ahead on a bufio.Reader
	if err != nil || n < 0 {
		return nil, errCompression
	}
	return lzw.NewReader(io.LimitReader(in, int64(n)), lzw.LSB, 8), nil
}

// checkHeader validates the map that declares a message's number of members and bytes. b may
// continue after it.
func checkHeader(b []byte) error {
	d := msgpack.NewDecoder(bytes.NewReader(b))
	fields, err := d.DecodeMapLen()
	for ; err == nil && fields > 0; fields-- {
		var n, limit int64
		switch key := readKey(d); key {
		case "Join":
			_, err = d.DecodeBool()
			continue
		case "Nodes":
			limit = maxStates
		case "UserStateLen", "UserMsgLen":
			limit = maxUserData
		default:
			return errHeader
		}
		n, err = d.DecodeInt64()
		if n < 0 || n > limit {
			return errHeader
		}
	}
	return err
}

// readKey reads a short string, or returns "". It does not allocate for a longer one.
func readKey(d *msgpack.Decoder) string {
	var b [16]byte
	n, err := d.DecodeBytesLen()
	if err != nil || n < 0 || n > len(b) || d.ReadFull(b[:n]) != nil {
		return ""
	}
	return string(b[:n])
}

// checkPacket validates a UDP packet. Those that this node cannot decrypt are left to memberlist,
// which drops them.
func (u validator) checkPacket(b []byte) error {
	b = bytes.TrimPrefix(b, []byte(labelHeader))
	if u.keyring != nil {
		plain, err := u.decrypt(b, []byte(Label))
		if err != nil {
			return nil
		}
		b = plain
	}
	if len(b) > 5 && b[0] == crcType {
		b = b[5:]
	}
	if len(b) > 0 && b[0] == compressType {
		inside, err := decompress(bufio.NewReader(bytes.NewReader(b)))
		if err != nil {
			return err
		}
		b, err = io.ReadAll(&limitedReader{inside, maxPacket})
		if err != nil {
			return err
		}
	}
	if hasNestedCompression(b) {
		return errCompression
	}
	return nil
}

// hasNestedCompression reports whether a message contains a compressed one. No member sends that.
func hasNestedCompression(b []byte) bool {
	if len(b) == 0 || b[0] != compoundType {
		return len(b) > 0 && b[0] == compressType
	}
	if len(b) < 2 || len(b) < 2+2*int(b[1]) {
		return false // memberlist refuses it
	}
	lengths, parts := b[2:2+2*int(b[1])], b[2+2*int(b[1]):]
	for ; len(lengths) > 0 && len(parts) > 0; lengths = lengths[2:] {
		if parts[0] == compressType || parts[0] == compoundType {
			return true
		}
		parts = parts[min(int(binary.BigEndian.Uint16(lengths)), len(parts)):]
	}
	return false
}

// A limitedReader fails once it has read left bytes.
type limitedReader struct {
	io.Reader
	left int
}

func (r *limitedReader) Read(b []byte) (int, error) {
	if r.left == 0 {
		return 0, errStreamTooLong
	}
	n, err := r.Reader.Read(b[:min(len(b), r.left)])
	r.left -= n
	return n, err
}
