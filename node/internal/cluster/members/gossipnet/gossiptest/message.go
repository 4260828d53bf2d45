// Package gossiptest builds raw memberlist messages for tests.
package gossiptest

import (
	"bytes"
	"compress/lzw"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

const (
	label         = "stint"
	pushPullType  = 6
	compressType  = 9
	encryptedType = 10
)

// StateHeader returns the header of a state exchange that declares these numbers of members and of
// user bytes.
func StateHeader(nodes, bytes int) []byte {
	b, _ := msgpack.Marshal(struct {
		Nodes, UserStateLen int
		Join                bool
	}{nodes, bytes, true})
	return append([]byte{pushPullType}, b...)
}

// Compress compresses a message as memberlist does.
func Compress(message []byte) []byte {
	var out bytes.Buffer
	w := lzw.NewWriter(&out, lzw.LSB, 8)
	_, _ = w.Write(message)
	w.Close()
	b, _ := msgpack.Marshal(struct {
		Algo int
		Buf  string
	}{0, out.String()})
	return append([]byte{compressType}, b...)
}

// Encrypt encrypts a message as memberlist does in a stream.
func Encrypt(t testing.TB, key []byte, message []byte) []byte {
	t.Helper()
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	body := append([]byte{1}, make([]byte, 12)...)
	head := binary.BigEndian.AppendUint32([]byte{encryptedType}, uint32(len(body)+len(message)+gcm.Overhead()))
	return append(head, gcm.Seal(body, body[1:], message, append(head[:5:5], label...))...)
}

// WithLabel prefixes a message with the gossip label.
func WithLabel(message []byte) []byte {
	return append([]byte("\xf4\x05"+label), message...)
}
