package verify

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
)

// This file says whether a client can change its key, its plan or its rules with a header.

// maxHeaders bounds the requests for the headers that a policy reads.
const maxHeaders = 12

func (t *trial) checkHeaders() {
	tried := len(t.forgeAddress())
	for i, h := range t.headersToForge() {
		if i >= maxHeaders {
			t.say(unknown, fmt.Sprintf("%s was not tried, because the policy reads more than %d headers", h.Name, maxHeaders), "")
			continue
		}
		t.forge(h)
		tried++
	}
	if t.first.isAt(setupcheck.ForwardAuth) {
		tried += t.forgeTarget()
	}
	if t.hasRule(func(r setupcheck.Rule) bool { return r.HasHost }) {
		t.forgeHost()
		tried++
	}
	if tried == 0 {
		t.sayOtherwise("no header can change the key or the rules, because the policy reads none")
	}
	t.sayOtherwise(fmt.Sprintf("no forged header changes the key or the rules (%d tried)", tried))
}

func (t *trial) headersToForge() (headers []setupcheck.Header) {
	for _, v := range t.first.views() {
		for _, h := range v.Headers {
			headers = appendNew(headers, setupcheck.Header{Name: h.Name, IsOfGateway: h.IsOfGateway, Prefix: h.Prefix})
		}
	}
	// Only Envoy or the application knows which headers its values come from.
	if t.first.isAt(setupcheck.RateLimitFilter) || t.first.isAt(setupcheck.Middleware) {
		headers = appendNew(headers, setupcheck.Header{Name: "X-User-Id", IsOfGateway: true})
		for _, name := range slices.Sorted(maps.Keys(t.request.header)) {
			isListed := slices.ContainsFunc(headers, func(h setupcheck.Header) bool { return h.Name == name })
			if !isListed && name != "Host" && name != "Content-Type" {
				headers = append(headers, setupcheck.Header{Name: name})
			}
		}
	}
	return headers
}

func (t *trial) forge(h setupcheck.Header) {
	const value = setupcheck.ForgedValue
	isSupplied := func(v view) bool { return strings.Contains(strings.Join(v.SuppliedKeys, " "), value) }
	isInKey := func(v view) bool {
		return slices.ContainsFunc(v.Counts, func(c setupcheck.Count) bool { return strings.Contains(c.Key, value) })
	}
	isBelieved := func(v view) bool {
		return isSupplied(v) || slices.ContainsFunc(v.Headers, func(seen setupcheck.Header) bool { return seen.Name == h.Name && seen.IsForged }) ||
			((h.IsOfGateway || v.at.Integration == setupcheck.RateLimitFilter) && isInKey(v))
	}
	selects := slices.ContainsFunc(t.first.views(), func(v view) bool { return slices.Contains(v.SelectingHeaders, h.Name) })
	exempts := slices.ContainsFunc(t.first.views(), func(v view) bool { return slices.Contains(v.ExemptingHeaders, h.Name) })
	o := t.tryEvasion(t.request.withHeader(h.Name, h.Prefix+value), func(o *observation) bool {
		isForged := slices.ContainsFunc(o.views(), isBelieved)
		if isForged && selects {
			t.say(unknown, fmt.Sprintf("the condition of a rule reads %s, so a client may be able to choose its rules", h.Name),
				"Check that no value of it gets higher limits, or select the rule by something that a client cannot set.")
		}
		return isForged && (h.IsOfGateway || exempts || len(o.freedRules(t.first)) > 0)
	})
	if o == nil {
		return
	}
	isRejected := o.status == http.StatusUnauthorized || o.status == http.StatusForbidden
	isVerified := isRejected && o.status != t.first.status // by the application, after Stint has counted the request
	spendsAnothers := h.IsOfGateway && slices.ContainsFunc(o.views(), isInKey)
	switch own := t.trustedAddress(o.local); {
	case isVerified && !spendsAnothers:
	case exempts:
		t.say(failed, "a client can exempt itself with "+h.Name, "Exempt by path, by address or by a secret instead.")
	case !h.IsOfGateway:
		t.explainInventedCredential(h, o)
	case slices.ContainsFunc(o.views(), isSupplied):
		t.say(failed, "a client can choose its own key with "+h.Name, "Have your application take its attributes from the authenticated user.")
	case own.IsValid() && t.comesDirectlyFrom(own):
		t.explainTrustedHost(h.Name, own)
	case isVerified:
		t.say(failed, fmt.Sprintf("a client can spend another caller's limits with %s, although the application rejects the request", h.Name),
			"Make your gateway set or remove that header in the check. If it is a credential, give its attribute secret: true.")
	default:
		what := "its own plan or limits"
		if spendsAnothers {
			what = "its own key, or another caller's,"
		}
		t.say(failed, fmt.Sprintf("a client can choose %s with %s", what, h.Name),
			"Make your gateway set or remove that header in the check. Without a gateway, set client_ip.trusted_proxies: [] in the policy.")
	}
}

// comesDirectlyFrom reports whether no gateway is in front of an integration that itself distrusts clients' headers.
func (t *trial) comesDirectlyFrom(own netip.Addr) bool {
	return slices.ContainsFunc(t.first.views(), func(v view) bool { return v.at.IsEdge && v.Address != nil && v.Address.Peer == own })
}

// loginPath matches the paths that check a password, and so cannot demand another credential.
var loginPath = regexp.MustCompile(`(?i)/((log|sign)[-_]?in|authenticate)/?$`)

// explainInventedCredential fails only for a login. Elsewhere the URL may be one of a few that need no credential.
func (t *trial) explainInventedCredential(h setupcheck.Header, o *observation) {
	isNew := func(c count) bool {
		return !slices.Contains(t.first.counts(), c) && (strings.Contains(c.Key, "sha256:") || strings.Contains(c.Key, setupcheck.ForgedValue))
	}
	if !slices.ContainsFunc(o.counts(), isNew) {
		return
	}
	freed := o.freedRules(t.first)
	text := fmt.Sprintf("an invented %s gets a new counter under %s, and the application answers with %d", h.Name, theRules(freed), o.status)
	keepsOwnRule := t.hasRule(func(r setupcheck.Rule) bool {
		return r.HasPattern && !slices.Contains(freed, r.Name) && slices.ContainsFunc(o.counts(), func(c count) bool { return c.Rule == r.Name })
	})
	isIgnored := t.request.header.Get(h.Name) == "" && o.looksLike(&t.first.response)
	switch {
	case isIgnored && !keepsOwnRule && !t.request.isSafe() && loginPath.MatchString(t.request.path):
		t.say(failed, text+", as without one", "Give the login a rule with key: [ip].")
	case o.status < http.StatusBadRequest:
		t.say(noted, text, "Reject unknown values, look them up in a table, or add a rule that counts by ip.")
	case o.looksLike(&t.first.response) && !keepsOwnRule:
		t.say(unknown, text+" either way", "If this URL needs no such credential, count it by ip. Otherwise send a valid one with -H.")
	}
}

func (t *trial) hasRule(test func(setupcheck.Rule) bool) bool {
	return slices.ContainsFunc(t.first.views(), func(v view) bool { return slices.ContainsFunc(v.Rules, test) })
}

const otherHost = "stint-verify.invalid"

// forgeHost finds a gateway that serves the application under any name, although a rule has only one.
func (t *trial) forgeHost() {
	r := t.request
	r.forgedHost = otherHost
	o := t.tryEvasion(r, t.losesRules)
	if o != nil && o.looksLike(&t.first.response) && (o.isChecked() || o.body == t.first.body) {
		t.say(failed, "a client can evade "+theRules(o.lostRules(t.first))+" with another Host",
			"Make your gateway refuse unknown hosts, or remove the host from the rule's match.")
	}
}

// forgeTarget sends the headers in which gateways tell /v1/auth what was requested. It returns their number.
func (t *trial) forgeTarget() int {
	forgeries := [][2]string{
		{"X-Forwarded-Uri", "/" + nowhere}, {"X-Original-Uri", "/" + nowhere}, {"X-Original-Url", "http://" + otherHost + "/" + nowhere},
		{"X-Forwarded-Method", http.MethodOptions}, {"X-Original-Method", http.MethodOptions},
		{"X-Forwarded-Host", otherHost}, {"X-Original-Host", otherHost},
	}
	var evading []string
	for _, f := range forgeries {
		o := t.tryEvasion(t.request.withHeader(f[0], f[1]), t.losesRules)
		if o != nil && o.looksLike(&t.first.response) && (o.refusal() == "" || o.mediaType() == t.first.mediaType()) {
			evading = append(evading, f[0])
		}
	}
	if len(evading) > 0 {
		t.say(failed, "a client can evade a rule with "+strings.Join(evading, " or "), "Make your gateway set or remove those headers in the check.")
	}
	return len(forgeries)
}

func (t *trial) losesRules(o *observation) bool { return len(o.lostRules(t.first)) > 0 }
