package peer

import (
	"crypto/rand"

	"golang.org/x/crypto/chacha20poly1305"
)

// A sealed message is a nonce (24 bytes), the encrypted payload and a tag (16 bytes). The cipher is
// XChaCha20-Poly1305. Without a cluster secret, a message is only its payload.
//
// The nonce starts with a hint that identifies the secret. The other 128 bits are random, so nonces
// do not collide and there is no counter that a restart could reset.
//
// A response authenticates the nonce of its request as additional data, so it is valid for no other
// request.
const (
	hintSize  = 8
	nonceSize = chacha20poly1305.NonceSizeX
	// maxGuard is the number of bytes that sealing adds to a payload.
	maxGuard = nonceSize + chacha20poly1305.Overhead
)

// markSize returns the number of bytes before the payload of a message.
func (a *Auth) markSize() int {
	if a == nil {
		return 0
	}
	return nonceSize
}

// appendMark reserves space for the nonce. The caller appends the payload and then seals it.
func (a *Auth) appendMark(b []byte) []byte {
	var zero [nonceSize]byte
	return append(b, zero[:a.markSize()]...)
}

// protect encrypts message[payloadAt:] in place, fills in the nonce before it, and appends the tag.
// requestNonce is the nonce of the request if the message is a response, and otherwise nil.
func (a *Auth) protect(d domain, requestNonce, message []byte, payloadAt int) []byte {
	if a == nil {
		return message
	}
	keys := (*a.keys.Load())[0]
	nonce := message[payloadAt-nonceSize : payloadAt]
	copy(nonce, keys.hint[:])
	rand.Read(nonce[hintSize:]) // never fails
	return keys.seals[d].Seal(message[:payloadAt], nonce, message[payloadAt:], requestNonce)
}

// open authenticates a message and decrypts it in place.
func (a *Auth) open(d domain, requestNonce, message []byte) (payload, nonce []byte, ok bool) {
	if a == nil {
		return message, nil, true
	}
	if len(message) < nonceSize {
		return nil, nil, false
	}
	nonce, ciphertext := message[:nonceSize], message[nonceSize:]
	for i, keys := range *a.keys.Load() {
		if string(keys.hint[:]) != string(nonce[:hintSize]) {
			continue
		}
		payload, err := keys.seals[d].Open(ciphertext[:0], nonce, ciphertext, requestNonce)
		if err != nil {
			break
		}
		if i > 0 {
			a.second.Add(1)
		}
		return payload, nonce, true
	}
	return nil, nil, false
}
