package server

import (
	"github.com/stint-limiter/stint/node/internal/operator/policyset"
	"github.com/stint-limiter/stint/node/internal/operator/webhook"
	"github.com/stint-limiter/stint/transport/jwks"
)

// startTokens starts to fetch the keys for JSON Web Tokens. Whoever may push a policy need not have
// access to the nodes' network, so pushed policies get the guard of webhooks.
func (s *Server) startTokens() {
	local := &jwks.Fetcher{Log: s.logger("jwt")}
	if s.c.Network != nil {
		local.Dial = s.c.Network.Dial
	}
	s.tokens = &policyset.Tokens{Local: local, Pushed: local}
	if !s.c.NotifyPrivate {
		s.tokens.Pushed = &jwks.Fetcher{Guard: webhook.Guard, Log: local.Log}
	}
	s.tokens.Cache.SetMaxBytes(s.stateBudget.TokenCacheBytes())
	s.policies.SetTokens(s.tokens)
}
