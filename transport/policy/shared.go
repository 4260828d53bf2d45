package policy

import "github.com/stint-limiter/stint/transport/policy/callers"

// SharedSecrets are the keys of shared rules that have a secret. A direct check with such a key is of the rule's
// caller, although it has the secret in plain text.
type SharedSecrets []callers.SharedSecret

// SharedSecretsOf returns those of some policies.
func SharedSecretsOf(policies []*Policy) (all SharedSecrets) {
	for _, p := range policies {
		for _, r := range p.Rules() {
			for _, key := range r.Keys {
				if s, hasSecret := p.Identity().SharedSecretOf(key); hasSecret && r.Shared {
					all = append(all, s)
				}
			}
		}
	}
	return all
}

// Conceal returns a key as a shared rule writes it. That is the key itself, unless it has one of their secrets.
func (all SharedSecrets) Conceal(key []byte) []byte {
	for i := range all {
		if concealed := all[i].Conceal(key); concealed != nil {
			return concealed
		}
	}
	return key
}
