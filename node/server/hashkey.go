package server

import (
	"net"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
)

// agreeOnHashKey returns the hash key that the node starts with. It is that of the file if there is
// one. Else it is that of the counts under Config.Data, or it is made from the secret, and the
// other nodes may have another one. Without a secret everybody could read what nodes say to each
// other, so the key is public.
func (c *Config) agreeOnHashKey(startID uint64) *hashkey.Agreement {
	if len(c.HashKey) > 0 {
		return hashkey.Fixed(table.NewHasher(c.HashKey))
	}
	if len(c.Secret) == 0 {
		return hashkey.Fixed(hashkey.Public.Hasher())
	}
	if c.Data != "" {
		h, err := snapshot.ReadHeader(snapshot.Path(c.Data, c.Name), time.Now())
		if err == nil && h.HashKey == h.Key.Hasher().Fingerprint() {
			return hashkey.FromData(h.Key, h.Written, startID)
		}
	}
	if c.ownSecret { // the next run has another one
		return hashkey.FromPublic(startID)
	}
	return hashkey.FromSecret(c.Secret, startID)
}

// logPublicHashKey says once what it means that the cluster can have no random hash key, if other
// machines reach the checks. With a secret the nodes agree on a key later, and package node says so
// if it is public.
func (c *Config) logPublicHashKey() {
	if len(c.HashKey) > 0 || len(c.Secret) > 0 || net.ParseIP(c.ChecksBind).IsLoopback() {
		return
	}
	c.Log.Info("hash key is public",
		"hint", "callers that choose their own keys can force the eviction of other keys' counters; set --secret-file or --hash-key-file")
}
