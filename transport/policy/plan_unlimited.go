package policy

import (
	"slices"

	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/callers"
)

// `limits: unlimited` makes no check, but its requests are still usage that may be billed.

// compileUnlimitedKeys picks the keys under which an unlimited rule, which has none of its own, is
// reported: the default key and those of the other rules, then the address. A request that has
// none of them, such as a descriptor, is reported under `everyone`.
func (p *Policy) compileUnlimitedKeys() {
	keys := slices.Clone(p.defaultKey)
	for _, r := range p.requestRules {
		keys = append(keys, r.Keys...)
	}
	for _, k := range keys {
		isAddress := len(k) == 1 && p.identity.IsNetwork(k[0])
		needsPath := slices.ContainsFunc(k, func(a int) bool { return p.identity.Attributes[a].DependsOnPath })
		isKnown := slices.ContainsFunc(p.unlimitedKeys, func(a callers.Alternative) bool { return slices.Equal(a.Parts, k) })
		if len(k) > 0 && !isAddress && !needsPath && !isKnown {
			p.unlimitedKeys = append(p.unlimitedKeys, callers.Alternative{Parts: k})
		}
	}
	p.unlimitedKeys = append(p.unlimitedKeys, byAddress, callers.Alternative{})
}

// meterExemption notes a request that an unlimited rule has exempted. `exempt` is not reported.
func (plan *Plan) meterExemption(by *callers.Exemption) {
	if by.Rule != "" {
		plan.meterUnder(by.Rule, plan.policy.unlimitedKeys)
	}
}

// meterUnder notes the request under the first of the keys that it has. It never reads the body, and
// trusts no header that the caller could have set in another customer's name.
func (plan *Plan) meterUnder(rule string, keys []callers.Alternative) {
	l := &plan.lookup
	for i := range keys {
		if slices.ContainsFunc(keys[i].Parts, l.NeedsBody) || l.KeyIsUntrusted(keys[i].Parts...) {
			continue
		}
		from, ok := len(plan.keyText), false
		if plan.keyText, ok = l.AppendKey(plan.keyText, &keys[i], nil, false); ok {
			key := slices.Clip(plan.keyText[from:])
			plan.meter(rule, key, plan.readColumns(keys[i].Parts, nil))
			return
		}
	}
}

func (plan *Plan) meter(rule string, key, columns []byte) {
	plan.unlimited = append(plan.unlimited, lifetime.Unlimited{Policy: plan.policy.Name, Rule: rule, Key: key, Columns: columns, Hits: 1})
}

// UnlimitedUses returns the rules that let the request pass without a check, for its record. They are
// valid until the plan is reused.
func (plan *Plan) UnlimitedUses() []lifetime.Unlimited { return plan.unlimited }
