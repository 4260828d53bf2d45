package model

import (
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

// KeyRefresh is the time within which every node learns what a provider publishes.
const KeyRefresh = 5*time.Minute + 30*time.Second

// KeyWait is the longest that a request waits for the key of its token.
const KeyWait = 7 * time.Second

// A Provider is an identity provider that rotates its keys and has outages. A cluster knows the keys
// that were published when the provider was last up. Restarts and reloads do not change that.
type Provider struct {
	URL       string
	Published []string // key IDs
	IsDown    bool

	known []string
}

// Settle tells the model that [KeyRefresh] has passed since the last change, or that tokens will
// ask for all the keys that were added.
func (p *Provider) Settle() {
	if !p.IsDown {
		p.known = p.Published
	}
}

// KeySet returns the published keys as a JSON Web Key Set.
func (p *Provider) KeySet() string {
	var keys []string
	for _, id := range p.Published {
		public := base64URL(providersKey(id).Public().(ed25519.PublicKey))
		keys = append(keys, fmt.Sprintf(`{"kty": "OKP", "crv": "Ed25519", "kid": %q, "x": %q}`, id, public))
	}
	return `{"keys": [` + strings.Join(keys, ", ") + `]}`
}

func providersKey(id string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(id))
	return ed25519.NewKeyFromSeed(seed[:])
}
