package middleware

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
)

// ResetCaller clears a caller's hits and lockouts under a limit in code. caller is what the limit's Key returns, or the
// client's address.
func ResetCaller(checker transport.Checker, name string, limits []string, caller string) error {
	rule, err := codelimit.NewRule(name, limits)
	if err != nil {
		return fmt.Errorf("reset a caller of %q: %w", name, err)
	}
	if caller == "" {
		return errors.New("reset a caller: pass what the limit's Key returns, or the client's address")
	}
	// Older nodes count a value and its hash apart, so both are reset.
	for _, key := range [][]byte{codelimit.ValueKey(caller), codelimit.SecretKey(caller)} {
		if decide(checker, rule.Reset(key)).Decisions[0].Via == transport.ViaUnavailable {
			return fmt.Errorf("reset a caller of %q: no node has responded", name)
		}
	}
	return nil
}

// correct applies CountIf and ResetIf to a request that was allowed.
func (l *codeLimiter) correct(rule *codelimit.Rule, callerKey []byte, allowed *transport.Request, status int) {
	if l.CountIf != nil && !l.CountIf(status) {
		l.refund(allowed)
	}
	if l.ResetIf != nil && l.ResetIf(status) {
		reset := rule.Reset(callerKey)
		reset.PlainKey = allowed.Checks[0].PlainKey
		decide(l.checker, reset)
	}
}

// correctPanic applies CountIf to a request whose handler has panicked. An outer handler may turn that into a 401, so a
// limit that counts only failures keeps the hits.
func (l *codeLimiter) correctPanic(r *http.Request, allowed *transport.Request) {
	if l.CountIf != nil && r.Context().Err() == nil && !l.CountIf(http.StatusInternalServerError) && l.CountIf(http.StatusOK) {
		l.refund(allowed)
	}
}

func (l *codeLimiter) refund(allowed *transport.Request) {
	for _, refund := range transport.AppendRefunds(nil, allowed.Checks, allowed.Decisions) {
		decide(l.checker, refund)
	}
}
