// Package tokens finds out whether a policy rejects JSON Web Tokens that are real, for a node's health
// and its usage reports. It is not stable.
package tokens

import (
	"time"

	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/jwt"
	"github.com/stint-limiter/stint/transport/policy"
)

// AreVerified reports whether a policy has a `jwt` section.
func AreVerified(p *policy.Policy) bool { return (*engine.Policy)(p).Identity().JWT != nil }

// ReviewRejected verifies the tokens that policies of this name have rejected again, if the keys
// or the `jwt` section have changed. The TokenCache reports those that prove to be real. isLast says
// that the process is about to end. Call it periodically, which also keeps MostlyRejected accurate.
func ReviewRejected(p *policy.Policy, isLast bool) {
	(*engine.Policy)(p).ReviewRejectedTokens(isLast)
}

// MostlyRejected returns nil unless the policy rejects most well-formed tokens.
func MostlyRejected(p *policy.Policy) *Rejections {
	j := (*engine.Policy)(p).Identity().JWT
	if j == nil {
		return nil
	}
	m, ok := j.MostlyRejected()
	if !ok {
		return nil
	}
	return &Rejections{
		Rejected: m.Rejected, Valid: m.Valid, Result: m.Commonest.Result.String(),
		Have: callers.StatedText(m.Commonest.Stated), Expected: j.ExpectedText(),
	}
}

// Rejections says that a policy rejects most well-formed tokens, as it does if it names the wrong
// issuer, audience or keys. Any client can choose the texts that come from tokens.
type Rejections struct {
	// Rejected and Valid count the tokens of the last minute or two.
	Rejected, Valid uint64
	// Result is the commonest result, such as wrong-issuer.
	Result string
	// Have is the issuer and audience of those tokens, and Expected those of the policy.
	Have, Expected string
}

// ReportMisses makes a cache keep rejected tokens, and call report for the periods in which real ones
// went unidentified. report must not block. Call ReportMisses before the cache is used.
func ReportMisses(cache *policy.TokenCache, report func(since, until time.Time)) {
	jwt.ReportMisses(cache, report)
}
