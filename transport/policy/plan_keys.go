package policy

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// This file chooses the key under which a rule counts a request. A header from an untrusted client never chooses it,
// because that client could name any caller.

// chooseKey returns a contribution that has only its rule and its key. ok is false if the rule skips the request.
//
// It takes the first key that is complete without the untrusted headers. Keys with an unreadable part are tried last.
// If only such a header completes a key, the request counts by the sender's address. Skipping the rule would lift
// its limit behind a gateway that the policy has forgotten to list.
func (plan *Plan) chooseKey(rule *Rule, m *pattern.Pattern) (c contribution, ok bool) {
	l, isStandIn := &plan.lookup, false
	for i := range 2 * len(rule.Alternatives) {
		a, unreadable := &rule.Alternatives[i%len(rule.Alternatives)], i >= len(rule.Alternatives)
		var k int
		if l.KeyIsUntrusted(a.Parts...) {
			k, isStandIn = plan.addBelievedKey(a, m, unreadable), true
		} else {
			k = plan.addKey(a, m, unreadable)
		}
		if k < 0 {
			continue
		}
		if l.HoldsOnlyByUntrustedHeader(rule.When, m) && !l.IsSendersOwn(a.Parts) { // such as a pool for one customer
			return plan.bySender(rule), true
		}
		return contribution{rule: rule, by: a, key: k, unreadable: unreadable, isStandIn: isStandIn}, true
	}
	needsUntrustedHeader := func(a callers.Alternative) (isComplete bool) {
		if l.KeyIsUntrusted(a.Parts...) {
			plan.scratch, isComplete = l.AppendKey(plan.scratch[:0], &a, m, true)
		}
		return isComplete
	}
	if slices.ContainsFunc(rule.Alternatives, needsUntrustedHeader) {
		return plan.bySender(rule), true
	}
	return c, false
}

// addBelievedKey is addKey for the request without its untrusted headers.
func (plan *Plan) addBelievedKey(a *callers.Alternative, m *pattern.Pattern, unreadable bool) (k int) {
	l := &plan.lookup
	if slices.ContainsFunc(a.Parts, l.IsOnlyAnUntrustedHeader) { // the usual case, which must not allocate
		return -1
	}
	l.AsBelieved(a.Parts, func() { k = plan.addKey(a, m, unreadable) })
	return k
}

// unknownSenderKey counts the senders whose address the integration has not reported.
var unknownSenderKey = []byte("ip=?")

// bySender counts a request by its address, which is none of the rule's own keys.
func (plan *Plan) bySender(rule *Rule) contribution {
	k := plan.addKey(&byAddress, nil, false)
	if k < 0 {
		k = plan.addFixedKey(unknownSenderKey)
	}
	return contribution{rule: rule, by: &byAddress, key: k, isStandIn: true}
}

// addStandIn adds a contribution whose key takes the place of an untrusted one, and that of its account if there is one.
// The account then stops the guessing. So a login may clear the other count, and the typos of an office do not add up.
func (plan *Plan) addStandIn(c contribution, m *pattern.Pattern, now bucket.Instant) {
	account, hasAccount := plan.accountKey(&c, m)
	if !hasAccount {
		plan.add(c, m)
		return
	}
	c.isStandIn = false
	plan.setLimits(&c, m, now)
	plan.add(c, m)
	plan.setLimits(&account, m, now)
	plan.reasons.counted(plan, &account, m)
	plan.add(account, m)
}

// accountKey returns a second key for a contribution whose own is a stand-in. It has the believed parts of the key that
// was passed over, as in tenant=?,email=ann, so that many addresses cannot share the guessing of one password.
func (plan *Plan) accountKey(standIn *contribution, m *pattern.Pattern) (c contribution, ok bool) {
	l, rule := &plan.lookup, standIn.rule
	for i := range rule.Alternatives {
		a := &rule.Alternatives[i]
		if a == standIn.by {
			break
		}
		isPassedOver := standIn.by == &byAddress || l.KeyIsUntrusted(a.Parts...)
		if !isPassedOver || !plan.namesAccount(rule, a.Parts) {
			continue
		}
		if plan.scratch, ok = l.AppendBelievedParts(plan.scratch[:0], a, m); ok {
			k := plan.addFixedKey(slices.Clone(plan.scratch))
			plan.keys[k].spoofable = true
			return contribution{rule: rule, by: a, key: k, isStandIn: true}, true
		}
	}
	return c, false
}

// namesAccount reports whether a believed part of a key is what a client guesses at. Any other part, such as the model
// in tenant+model, would make one quota of those of all tenants.
func (plan *Plan) namesAccount(rule *Rule, parts callers.Key) bool {
	l := &plan.lookup
	countsFailures := len(rule.Outcomes.Clear) > 0 || !rule.Outcomes.Count(http.StatusOK)
	return slices.ContainsFunc(parts, func(part int) bool {
		isBelievedName := !l.KeyIsUntrusted(part) && !l.IsAlwaysPresent(callers.Key{part})
		return isBelievedName && (countsFailures || l.IsLoginField(part))
	})
}

// addFixedKey is addKey for a key whose text is given, and does not change.
func (plan *Plan) addFixedKey(text []byte) int {
	if k := plan.indexOfKey(text); k >= 0 {
		return k
	}
	plan.keys = append(plan.keys, plannedKey{text: text})
	return len(plan.keys) - 1
}

// hasOwnKey reports whether the request has one of its rule's keys for certain. Otherwise the API may find none in it.
func (c *contribution) hasOwnKey() bool { return !c.unreadable && c.by != &byAddress }
