package policy

import (
	"context"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// WaitForKeys waits until the first attempt to load each issuer's keys has ended, or ctx is done.
// [Policy.IssuerStatuses] reports the outcome.
func (p *Policy) WaitForKeys(ctx context.Context) {
	for _, i := range p.Issuers() {
		if source := i.Source.Load(); source != nil {
			select {
			case <-source.Attempted():
			case <-ctx.Done():
			}
		}
	}
}

// An IssuerStatus describes the keys of one issuer of JSON Web Tokens.
type IssuerStatus struct {
	Issuer string
	// Keys is the number of keys in use.
	Keys int
	// Err says why the last attempt to load the keys failed, or is nil. It has no secrets.
	Err error
	// HasSecretFile reports that the keys are shared secrets.
	HasSecretFile bool
}

// IssuerStatuses returns the status of each entry of `jwt`, in file order.
func (p *Policy) IssuerStatuses() []IssuerStatus {
	var list []IssuerStatus
	for _, i := range p.Issuers() {
		status := IssuerStatus{Issuer: i.Location.Issuer, HasSecretFile: i.SecretFile != ""}
		if keys := i.Keys(); keys != nil {
			status.Keys = len(keys.Keys)
		}
		if source := i.Source.Load(); source != nil {
			status.Err = source.Err()
		}
		list = append(list, status)
	}
	return list
}

// TokenStats returns how many tokens had each result, such as valid or expired. It returns nil
// without a `jwt` section. The counts restart from zero when the policy is reloaded.
func (p *Policy) TokenStats() map[string]uint64 {
	if p.Identity().JWT == nil {
		return nil
	}
	counts := map[string]uint64{}
	for result := jwt.Valid; result < jwt.NumResults; result++ {
		counts[result.String()] = p.Identity().JWT.Results[result].Load()
	}
	return counts
}

// claimSources returns the headers that a source `claim` depends on.
func (p *Policy) claimSources(attribute string, s *request.Source) []Source {
	var list []Source
	for _, c := range p.Identity().JWT.Carriers {
		list = append(list, Source{Attribute: attribute, Text: "claim: " + s.Name + ", in " + c.Text(), Header: c.From.Header})
	}
	return list
}

// VerifiesTokens reports whether the policy has a `jwt` section.
func (p *Policy) VerifiesTokens() bool { return p.identity.JWT != nil }

// MostlyRejectedTokens returns nil unless the policy rejects most well-formed tokens.
func (p *Policy) MostlyRejectedTokens() *Rejections {
	j := p.identity.JWT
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
