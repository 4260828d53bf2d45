package portal

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/command/manage"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// A Backend issues links, and supplies a Door with the node's limits, labels and revocations.
type Backend struct {
	// BaseURL is where customers reach the check port or the proxy.
	BaseURL string
	Sealer  Sealer
	// Node is peeked at directly, so that a blocked customer still sees their counts.
	Node transport.Checker
	// MayBeOutdated reports whether the node's peers may have revocations that it lacks.
	MayBeOutdated func() bool
	Manager       *manage.Manager
	Directory     *enforce.Directory
	Policies      func() []*policy.Policy
	// Callers returns the callers that a key names, with their limits.
	Callers func(key string) []policy.Named

	linkEpochOnce sync.Once // a second record of this node would replace the first
}

// Labels returns the names that a policy shows to the customer with this key.
func (s *Backend) Labels(policyName, key string) inspect.Labels {
	for _, p := range s.Policies() {
		if p.Name == policyName {
			return inspect.LabelsFor(p, key)
		}
	}
	return inspect.Labels{}
}

// Epoch implements Config.Epoch.
func (s *Backend) Epoch() (stamp int64, synchronized bool) {
	return s.Manager.State().Facts.LinkEpoch(), !s.MayBeOutdated()
}

// NewLink returns a link to the page of a customer's key.
func (s *Backend) NewLink(key string, ends time.Time) (string, error) {
	known := s.Manager.State().Facts
	var err error
	s.linkEpochOnce.Do(func() {
		if known.LinkEpoch() == 0 {
			_, err = s.Manager.Write(known.NewLinkEpoch())
		}
	})
	if err != nil {
		return "", err
	}
	l := Link{Key: key, ExpiresAt: ends, Revocation: max(s.Directory.Revocation(key), known.LinkEpoch()), InEpoch: true}
	return fmt.Sprintf("%s%s?link=%s", strings.TrimRight(s.BaseURL, "/"), Path, l.Seal(s.Sealer)), nil
}
