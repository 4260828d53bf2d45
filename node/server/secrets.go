package server

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/stint-limiter/stint/node/internal/metrics"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// currentSecrets are the cluster secrets in use. They are kept apart from the Config, which goroutines read without a lock.
type currentSecrets struct {
	sync.Mutex
	sent, accepted []byte
	isOwn          bool // see Config.ownSecret
}

// SetSecrets replaces Config.Secret and Config.AcceptSecret on a running node. The node sends with
// secret, and accepts both. Secret rotation without downtime takes three rounds over all nodes:
// accept the new secret; send with the new one and accept the old one; drop the old one.
//
// A running node cannot go from no secret to a secret, or back. While it has peers, it sends only
// with a secret that it already accepted. Otherwise a skipped round would cause a network
// partition, with each side counting on its own.
func (s *Server) SetSecrets(secret, accept []byte) error {
	s.secrets.Lock()
	defer s.secrets.Unlock()
	switch {
	case s.secrets.isOwn && len(secret) == 0:
		return nil // it stays the only node
	case bytes.Equal(secret, s.secrets.sent) && bytes.Equal(accept, s.secrets.accepted):
		return nil
	case len(s.secrets.sent) == 0 || len(secret) == 0:
		return errors.New("cannot add or remove the secret while the node is running: restart it")
	case !bytes.Equal(secret, s.secrets.sent) && !bytes.Equal(secret, s.secrets.accepted) && s.hasPeers():
		return errors.New("this node does not accept the new secret yet, so its peers may not either and would reject it: add the secret to --accept-secret-file on all nodes first")
	}
	if s.members != nil {
		if err := s.members.SetSecrets(secret, accept); err != nil {
			return err
		}
	}
	s.auth.SetSecrets(secret, accept)
	s.secrets.sent = secret
	s.secrets.accepted = accept
	s.secrets.isOwn = false
	s.log.Info("cluster secret changed", "secrets_accepted", s.secrets.count())
	return nil
}

// areIn implements policyset.Set.HasCredentials. It is also true for a file that cannot be read.
func (s *currentSecrets) areIn(path string, c *Config) bool {
	file, err := os.Open(path)
	if err != nil {
		return true
	}
	defer file.Close()
	info, statErr := file.Stat()
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(file), jwks.MaxBytes))
	if statErr != nil || err != nil {
		return true
	}
	for _, own := range []string{c.TokenFile, c.RegionTokenFile, c.TLSCert, c.TLSKey} {
		if ownInfo, err := os.Stat(own); err == nil && os.SameFile(info, ownInfo) {
			return true
		}
	}
	// These are found by their contents, because systemd gives the node a copy of the operator's file.
	s.Lock()
	defer s.Unlock()
	return slices.ContainsFunc([][]byte{s.sent, s.accepted, c.HashKey}, func(secret []byte) bool {
		return len(secret) > 0 && bytes.Contains(text, secret)
	})
}

// hasPeers reports whether there are other live members.
func (s *Server) hasPeers() bool { return len(s.manager.LivePeers()) > 0 }

// peerStats returns the counters of the peer port.
func (s *Server) peerStats() metrics.PeerStats {
	s.secrets.Lock()
	accepted := s.secrets.count()
	s.secrets.Unlock()
	st := s.peers.Stats()
	return metrics.PeerStats{
		Refused: map[string]uint64{
			"secret":     st.Unauthenticated.Load(),
			"unreadable": st.Malformed.Load(),
			"no-room":    st.MemoryExhausted.Load(),
		},
		SecretsAccepted: accepted, ForSecondSecret: s.auth.Second(),
	}
}

// count returns how many secrets the node accepts. The caller holds the lock.
func (s *currentSecrets) count() int {
	n := 0
	for _, secret := range [][]byte{s.sent, s.accepted} {
		if len(secret) > 0 {
			n++
		}
	}
	return n
}
