package seal

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"sync/atomic"

	"golang.org/x/crypto/chacha20poly1305"
)

// A Domain is what a MAC is for. Each domain has a key of its own, so a message cannot be used as
// one of another kind, or in the other direction.
type Domain uint8

const (
	BatchRequest  Domain = iota
	BatchResponse        // each is behind that of its requests
	QueryRequest
	QueryResponse
	ControlRequest
	ControlResponse
	portalLink
	domains
)

// Response returns the domain of the answers to requests of a domain.
func (d Domain) Response() Domain { return d + 1 }

var domainNames = [domains]string{"ask /peer/v1/batch", "answer /peer/v1/batch", "ask /peer/v1/control", "answer /peer/v1/control",
	"ask /peer/v1/mail", "answer /peer/v1/mail", "customer link"}

// An Auth has the keys that are made from the cluster's secret. A guard signs and encrypts with
// them (guard.go). Without the secret, nobody can send requests, answer them, or change them on
// their way. The MAC of an answer covers the MAC of its request, so an answer fits no other
// request.
//
// An Auth does not keep a recorded request from being sent again, which does no harm. A batch has
// its start ID, lane and sequence in it. The server never decides one batch twice, and refuses
// those for an earlier start of its own. The same holds for mail. Queries must bear to be repeated.
//
// It may accept a second secret beside the one that it signs with. So a cluster's secret is changed
// node by node, while the nodes go on understanding each other.
//
// Many goroutines may use an Auth. A nil Auth signs nothing and accepts everything: the cluster has
// no secret.
type Auth struct {
	keys atomic.Pointer[[]*derivedKeys] // the first ones sign, and all are accepted; never empty

	secondaryUses atomic.Uint64 // see Second
}

// An derivedKeys has the keys that are derived from one secret.
type derivedKeys struct {
	ciphers [domains]cipher.AEAD
	hint    [HintSize]byte // says which secret a message is sealed with, and nothing about the secret
}

// NewAuth returns the Auth for a secret of any length. It returns nil for an empty one. accept is a
// second secret that is accepted too, or empty.
func NewAuth(secret, accept []byte) *Auth {
	if len(secret) == 0 {
		return nil
	}
	a := new(Auth)
	a.SetSecrets(secret, accept)
	return a
}

// SetSecrets replaces the secrets. The first one must not be empty.
func (a *Auth) SetSecrets(secret, accept []byte) {
	keys := []*derivedKeys{deriveKeys(secret)}
	if len(accept) > 0 {
		keys = append(keys, deriveKeys(accept))
	}
	a.keys.Store(&keys)
}

// Second returns how many messages were accepted for the second secret. A node that still sends
// with it makes this number rise.
func (a *Auth) Second() uint64 {
	if a == nil {
		return 0
	}
	return a.secondaryUses.Load()
}

func deriveKeys(secret []byte) *derivedKeys {
	k := new(derivedKeys)
	derive := func(purpose string) []byte {
		h := hmac.New(sha256.New, secret)
		h.Write([]byte(purpose))
		return h.Sum(nil)
	}
	for d := range k.ciphers {
		// only fails for a key of another length
		k.ciphers[d], _ = chacha20poly1305.NewX(derive("stint peer v2\x00" + domainNames[d]))
	}
	copy(k.hint[:], derive("stint peer v2 hint"))
	return k
}

// SealLink returns a text that only OpenLink can read, on each node of the cluster. There must be a
// secret.
func (a *Auth) SealLink(text []byte) []byte {
	return a.Seal(portalLink, nil, append(a.AppendNonce(nil), text...), nonceSize)
}

// OpenLink returns a text that SealLink has sealed with one of the secrets.
func (a *Auth) OpenLink(sealed []byte) (text []byte, ok bool) {
	if len(sealed) < nonceSize {
		return nil, false
	}
	for _, k := range *a.keys.Load() {
		if text, err := k.ciphers[portalLink].Open(nil, sealed[:nonceSize], sealed[nonceSize:], nil); err == nil {
			return text, true
		}
	}
	return nil, false
}
