package peer

import (
	"crypto/hmac"
	"crypto/rand"

	"golang.org/x/crypto/chacha20poly1305"
)

// A guard protects the messages between two members:
//
//	        path        body                                 for
//	open    /peer/v1/…  frame                                clusters without a secret
//	sealed  /peer/v2/…  nonce 24, encrypted frame, tag 16    clusters with a secret
//	signed  /peer/v1/…  MAC 16, frame                        the same, from a member of the release before this one that does not know yet which release
//	                                                         this node is of. Nobody else sends it
//
// The bytes before the frame are the mark of the message: each has another one. An answer is made
// for the mark of its request, so it fits no other request. An answer has the form of its request.
//
// A frame is sealed with XChaCha20-Poly1305. The nonce begins with a hint that says which secret it
// was sealed with. The rest is random, so there is no counter that a restart could set back. With
// 128 random bits, no two messages of a cluster get the same nonce.
type guard struct {
	auth   *Auth
	sealed bool // only with auth
}

const (
	hintSize  = 8
	nonceSize = chacha20poly1305.NonceSizeX
	// maxGuard is the most that a guard adds to a frame.
	maxGuard = nonceSize + chacha20poly1305.Overhead

	signedPaths, sealedPaths = "/peer/v1", "/peer/v2"
)

// markSize returns the length of a mark.
func (g guard) markSize() int {
	switch {
	case g.sealed:
		return nonceSize
	case g.auth != nil:
		return macSize
	}
	return 0
}

// path returns the path for requests. signed is the one that they have with a MAC.
func (g guard) path(signed string) string {
	if g.sealed {
		return sealedPaths + signed[len(signedPaths):]
	}
	return signed
}

// appendMark appends room for the mark.
func (g guard) appendMark(b []byte) []byte {
	var none [nonceSize]byte
	return append(b, none[:g.markSize()]...)
}

// protect finishes a message. Its frame begins at `at`, and the room for the mark is before it.
// answers is the mark of the request that it answers, or nil for a request. The message may get
// longer.
func (g guard) protect(d domain, answers, message []byte, at int) []byte {
	if g.auth == nil {
		return message
	}
	k := (*g.auth.keys.Load())[0]
	if !g.sealed {
		copy(message[at-macSize:], k.mac(d, answers, message[at:]))
		return message
	}
	nonce := message[at-nonceSize : at]
	copy(nonce, k.hint[:])
	rand.Read(nonce[hintSize:]) // never fails
	return k.seals[d].Seal(message[:at], nonce, message[at:], answers)
}

// open returns the frame and the mark of a body, if a member has sent it. It decrypts a sealed
// frame in place.
func (g guard) open(d domain, answers, body []byte) (frame, mark []byte, ok bool) {
	n := g.markSize()
	if len(body) < n {
		return nil, nil, false
	}
	mark, frame = body[:n], body[n:]
	if g.auth == nil {
		return frame, mark, true
	}
	for i, k := range *g.auth.keys.Load() {
		if !g.sealed {
			ok = hmac.Equal(mark, k.mac(d, answers, frame))
		} else if string(k.hint[:]) == string(mark[:hintSize]) {
			opened, err := k.seals[d].Open(frame[:0], mark, frame, answers)
			frame, ok = opened, err == nil
		}
		if ok && i > 0 {
			g.auth.second.Add(1)
		}
		if ok {
			return frame, mark, true
		}
	}
	return nil, nil, false
}
