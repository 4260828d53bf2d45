package members

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/hashicorp/memberlist"
)

// gossipKey derives the AES-256 key from the secret. The prefix makes it differ from the keys that
// other parts of Stint derive from the same secret.
func gossipKey(secret []byte) []byte {
	key := sha256.Sum256(append([]byte("stint gossip key, version 1\x00"), secret...))
	return key[:]
}

// gossipKeys returns the keys of both secrets. The first one encrypts.
func gossipKeys(secret, accept []byte) [][]byte {
	keys := [][]byte{gossipKey(secret)}
	if len(accept) > 0 {
		keys = append(keys, gossipKey(accept))
	}
	return keys
}

// newKeyring returns nil if the cluster has no secret.
func newKeyring(secret, accept []byte) (*memberlist.Keyring, error) {
	if len(secret) == 0 {
		return nil, nil
	}
	keys := gossipKeys(secret, accept)
	return memberlist.NewKeyring(keys, keys[0])
}

// SetSecrets replaces the secrets of a node that was started with one. Gossip is encrypted with the
// first. Gossip that is encrypted with the second is accepted too; an empty one stands for none.
func (m *Members) SetSecrets(secret, accept []byte) error {
	if m.keyring == nil || len(secret) == 0 {
		return errors.New("cannot add or remove the secret while the node is running")
	}
	keys := gossipKeys(secret, accept)
	var errs []error
	// Add the new keys before removing the old ones, so that no message in between is rejected.
	for _, k := range keys {
		errs = append(errs, m.keyring.AddKey(k))
	}
	errs = append(errs, m.keyring.UseKey(keys[0]))
	for _, old := range slices.Clone(m.keyring.GetKeys()) {
		if !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, old) }) {
			errs = append(errs, m.keyring.RemoveKey(old))
		}
	}
	return errors.Join(errs...)
}
