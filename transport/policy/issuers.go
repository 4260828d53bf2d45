package policy

import (
	"context"

	"github.com/stint-limiter/stint/transport/internal/engine/jwt"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

// A TokenCache remembers verified JSON Web Tokens in bounded memory, and bounds the CPU time for
// invalid ones. The zero value is ready to use.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type TokenCache = jwt.Cache

// WaitForKeys waits until the first attempt to load each issuer's keys has ended, or ctx is done.
// [Policy.Issuers] reports the outcome.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) WaitForKeys(ctx context.Context) {
	for _, i := range p.own().Issuers() {
		if source := i.Source.Load(); source != nil {
			select {
			case <-source.Attempted():
			case <-ctx.Done():
			}
		}
	}
}

// An IssuerStatus describes the keys of one issuer of JSON Web Tokens.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type IssuerStatus struct {
	Issuer string
	// Keys is the number of keys in use.
	Keys int
	// Err says why the last attempt to load the keys failed, or is nil. It has no secrets.
	Err error
	// HasSecretFile reports that the keys are shared secrets.
	HasSecretFile bool
}

// Issuers returns the status of each entry of `jwt`, in file order.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) Issuers() []IssuerStatus {
	var list []IssuerStatus
	for _, i := range p.own().Issuers() {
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
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) TokenStats() map[string]uint64 {
	if p.own().Identity().JWT == nil {
		return nil
	}
	counts := map[string]uint64{}
	for result := jwt.Valid; result < jwt.NumResults; result++ {
		counts[result.String()] = p.own().Identity().JWT.Results[result].Load()
	}
	return counts
}

// claimSources returns the headers that a source `claim` depends on.
func (p *Policy) claimSources(attribute string, s *request.Source) []Source {
	var list []Source
	for _, c := range p.own().Identity().JWT.Carriers {
		list = append(list, Source{Attribute: attribute, Text: "claim: " + s.Name + ", in " + c.Text(), Header: c.From.Header})
	}
	return list
}
