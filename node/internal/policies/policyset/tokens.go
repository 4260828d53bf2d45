package policyset

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
)

// keyTimeout is how long a start, a reload or a push waits for the keys of new issuers. After that,
// the policies become active without them.
const keyTimeout = 2 * time.Second

// Tokens is what a node's policies share to verify JSON Web Tokens.
type Tokens struct {
	// Local fetches the keys for the node's own files, and Pushed for pushed ones. They may be equal.
	Local, Pushed *jwks.Fetcher
	Cache         jwt.Cache
}

// Close stops fetching keys.
func (t *Tokens) Close() {
	t.Local.Close()
	t.Pushed.Close()
}

// SetTokens starts to fetch the keys of the policies. Call it once, before Follow.
func (s *Set) SetTokens(t *Tokens) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tokens = t
	s.fetchKeys(s.own, false)
}

// WaitForKeys waits briefly for the keys of the active policies.
func (s *Set) WaitForKeys() { waitForKeys(context.Background(), s.All()) }

func waitForKeys(ctx context.Context, policies []*policy.Policy) {
	ctx, cancel := context.WithTimeout(ctx, keyTimeout)
	defer cancel()
	for _, p := range policies {
		p.WaitForKeys(ctx)
	}
}

// fetchKeys must be called before policies become active. Otherwise an integration would attach its
// own fetcher, which has no guard. The caller holds s.mu.
func (s *Set) fetchKeys(policies []*policy.Policy, pushed bool) {
	if s.tokens == nil {
		return
	}
	fetcher := s.tokens.Local
	if pushed {
		fetcher = s.tokens.Pushed
	}
	for _, p := range policies {
		p.SetTokenCache(&s.tokens.Cache)
		p.FetchKeys(fetcher)
	}
}

// loadKeys is like fetchKeys, and waits briefly for the keys.
func (s *Set) loadKeys(ctx context.Context, policies []*policy.Policy, pushed bool) {
	s.fetchKeys(policies, pushed)
	waitForKeys(ctx, policies)
}

// tryKeys loads the keys of a push ahead of its activation. It returns an error if this node can
// never get them. A provider that is down must not prevent a push.
func (s *Set) tryKeys(policies []*policy.Policy) error {
	s.loadKeys(context.Background(), policies, true)
	for _, p := range policies {
		for _, i := range p.IssuerStatuses() {
			if errors.Is(i.Err, jwks.ErrForbidden) || (i.HasSecretFile && i.Keys == 0 && i.Err != nil) {
				return fmt.Errorf("policy %s: cannot load the keys of issuer %s: %w", p.Name, i.Issuer, i.Err)
			}
		}
	}
	return nil
}
