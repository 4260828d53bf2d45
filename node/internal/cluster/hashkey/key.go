// Package hashkey lets all nodes of a cluster find the same hash key, without a file that names one.
//
// The hash key decides which partition and which lines a caller's key has. So all nodes need the
// same one, and it must not change while the cluster lives: its counts could not be found. Callers
// must not know it.
//
// Nodes that start together for the first time have not talked yet. So each derives the key from
// the cluster's secret ([Derive]). But a cluster may have another key: its secret has changed since
// it began, or it began with a release that used a public constant. So nodes tell each other their
// keys with their gossip, which the secret encrypts, and an [Agreement] says which key a node
// takes.
package hashkey

import (
	"crypto/hkdf"
	"crypto/sha256"

	"github.com/stint-limiter/stint/bucket/table"
)

// A Key is a hash key that nodes find by themselves. The zero Key stands for the public constant.
type Key [16]byte

// Public is the public constant. Clusters without a secret have it, and clusters that began with
// the first release.
var Public = Key{}

// Derive returns the hash key of a cluster that begins with this secret.
func Derive(secret []byte) Key {
	b, err := hkdf.Key(sha256.New, secret, nil, "stint hash key, version 1", len(Key{}))
	if err != nil {
		panic("hashkey: " + err.Error()) // it fails only for a key of more than 8160 bytes
	}
	return Key(b)
}

// Hasher returns the hasher that uses the key.
func (k Key) Hasher() table.Hasher {
	if k == Public {
		return table.NewHasher(nil)
	}
	return table.NewHasher(k[:])
}
