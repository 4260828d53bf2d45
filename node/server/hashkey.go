package server

import (
	"fmt"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// initialHashKey returns the hash key with which the node starts.
//
// Config.HashKey is fixed. Any other is a proposal, which that of a peer may replace: the key of the
// stored counters, or else one that is derived from the secret, or else a random one.
//
// isInUse says that the node or its cluster has something to lose with the stored key. overlapping has the nodes
// whose counters it will take over.
func (c *Config) initialHashKey(startID uint64, isInUse bool, overlapping []string) *hashkey.Agreement {
	if len(c.HashKey) > 0 {
		return hashkey.Fixed(table.NewHasher(c.HashKey))
	}
	for _, name := range append([]string{c.Name}, overlapping...) {
		switch h, hasKey := c.storedHashKey(name); {
		case hasKey && (isInUse || name != c.Name):
			return hashkey.FromData(h.Key, h.Written, startID)
		case hasKey:
			return hashkey.FromEmptyData(h.Key, startID)
		}
	}
	switch {
	case c.hasClusterSecret():
		return hashkey.FromSecret(c.Secret, startID)
	case len(c.otherRegions) > 0: // regions need the same key, and do not negotiate it
		return hashkey.FromPublic(startID)
	}
	return hashkey.Random(startID)
}

// saveRandomHashKey writes the first snapshot of a single node as soon as it is ready. A container that overlaps
// with this one finds the key there, and could not take over the counters with another one.
func (s *Server) saveRandomHashKey() {
	c := &s.c
	if _, hasKey := c.storedHashKey(c.Name); hasKey || c.Data == "" || len(c.HashKey) > 0 || c.hasClusterSecret() || len(c.Join) > 0 {
		return
	}
	s.tasks.Go(func() {
		if s.WaitReady(s.tasks.Running) == nil {
			_ = s.node.SaveSnapshot() // the next save reports a failure
		}
	})
}

// hasClusterSecret reports whether the node has a secret that other nodes may have too.
func (c *Config) hasClusterSecret() bool { return len(c.Secret) > 0 && !c.ownSecret }

// storedHashKey returns the header of a node's snapshot, if that has its hash key.
func (c *Config) storedHashKey(name string) (_ snapshot.Header, hasKey bool) {
	if c.Data == "" {
		return snapshot.Header{}, false
	}
	h, err := snapshot.ReadHeader(snapshot.Path(c.Data, name), time.Now())
	// h.HashKey is a fingerprint. It differs if the snapshot was written with a Config.HashKey.
	return h, err == nil && h.HashKey == h.Key.Hasher().Fingerprint()
}

// checkStoredHashes returns an error if the stored records would match nobody, because Config.HashKey has changed.
func (s *Server) checkStoredHashes() error {
	records, isPushed := s.manager.State().Overrides.WithHashes(time.Now()), s.manager.Pushes().HasHashes()
	if records == 0 && !isPushed {
		return nil
	}
	switch hasChanged, isKnown := s.hasHashKeyChanged(); {
	case !isKnown:
		s.log.Warn("cannot tell with which key the stored secrets were hashed", "records", records, "pushed_tables", isPushed,
			"hint", "an earlier release has stored them, and there is no snapshot; if --hash-key-file has changed, add them again")
		return nil
	case !hasChanged:
		return nil
	}
	var stored []string
	if records > 0 {
		stored = append(stored, fmt.Sprintf("%d of the overrides and blocks", records))
	}
	if isPushed {
		stored = append(stored, "the pushed tables")
	}
	return configError("hash-key-file: in %s, %s have secrets that were hashed with another key, and may match nobody. "+
		"Start with the previous file, or without one if there was none. To change the key, first remove them, and add them again from the plain secrets. "+
		"Regions can join without the file if they have the same --secret-file", replica.Path(s.c.Data, s.c.Name), strings.Join(stored, " and "))
}

func (s *Server) hasHashKeyChanged() (hasChanged, isKnown bool) {
	if name := s.manager.State().LoadedHashKeyName(); name != "" {
		return name != s.directory.HashKeyName(), true
	}
	// The file of the records does not name their key, so only the snapshot tells.
	h, err := snapshot.ReadHeader(snapshot.Path(s.c.Data, s.c.Name), time.Now())
	hasher := h.Key.Hasher()
	if len(s.c.HashKey) > 0 {
		hasher = table.NewHasher(s.c.HashKey)
	}
	return h.HashKey != hasher.Fingerprint(), err == nil
}
