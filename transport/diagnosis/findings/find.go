package findings

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
)

// Enough is how many requests make a finding. Fewer may be somebody's typing mistake.
const Enough = 20

// Many is how many requests a rule must match for a finding that it has counted none of them. Nothing in those requests
// contradicts the rule, so it takes more than [Enough]: 20 people may well type their passwords correctly.
const Many = 100

// A Finding is a part of a policy that does not fit the traffic.
type Finding struct {
	Kind Kind `json:"kind"`
	// Subject names the rule, the attribute, the table or the exemption.
	Subject string `json:"subject"`
	// Text says what was seen instead, and Fix what to do.
	Text string `json:"text"`
	Fix  string `json:"fix"`
}

// A Kind is a kind of Finding.
type Kind string

// The manual describes each kind.
const (
	OfCondition Kind = "condition"
	OfAttribute Kind = "attribute"
	OfHeader    Kind = "header"
	OfTable     Kind = "table"
	OfPattern   Kind = "pattern"
	OfKey       Kind = "key"
	OfOutcomes  Kind = "outcomes"
	OfExemption Kind = "exemption"
	OfAddress   Kind = "address"
)

// Find returns the findings of a policy. c comes from evidence.Merge. A finding needs enough requests, which is
// [Enough] for ordinary traffic.
func Find(o *Outline, c *evidence.Counts, enough uint64) []Finding {
	s := search{Counts: c, outline: o, enough: enough, found: []Finding{}}
	for i := range o.Attributes {
		s.findMisspelledValues(&o.Attributes[i])
		s.findAbsentAttribute(&o.Attributes[i])
		s.findIgnoredHeader(&o.Attributes[i])
	}
	s.findRejectedTokens()
	for _, t := range o.Tables {
		s.findFutileTable(t)
	}
	s.findMissedRoutes()
	for i := range o.Rules {
		s.findMissingKey(&o.Rules[i])
		s.findMissingOutcome(&o.Rules[i])
	}
	for _, e := range o.Exemptions {
		s.findWideExemption(e)
	}
	s.findSharedAddress()
	return s.found
}

type search struct {
	*evidence.Counts
	outline *Outline
	enough  uint64
	found   []Finding
}

func (s *search) add(kind Kind, subject, text, fix string) {
	s.found = append(s.found, Finding{Kind: kind, Subject: subject, Text: text, Fix: fix})
}

func (s *search) hasNeverApplied(rule string) bool {
	return rule != "" && s.Rules[rule].Requests() == 0
}

func (s *search) findAbsentAttribute(a *Attribute) {
	seen := s.credibleFor(a, evidence.Lookalikes)
	if len(seen) == 0 || s.works(evidence.Lookalikes, a.Name, seen[0].Amount) {
		return
	}
	s.add(OfAttribute, a.Name,
		fmt.Sprintf("%s has %s been present: it comes from %s, but %s had %s.",
			a.Name, s.never(evidence.Lookalikes, a.Name), a.Sources, requests(seen[0].Amount), seen[0].Text),
		"If that is what you meant, correct the attribute's source.")
}

// findIgnoredHeader finds a gateway that the policy does not list, or an API key that it does not know as one.
func (s *search) findIgnoredHeader(a *Attribute) {
	ignored := s.TallyOf(evidence.IgnoredHeaders, a.Name).Amount
	if !s.isCredible(ignored) || s.works(evidence.IgnoredHeaders, a.Name, ignored) {
		return
	}
	s.add(OfHeader, a.Name,
		fmt.Sprintf("%s has %s come from a trusted proxy: %s had %s, and were counted and billed without it.",
			a.Name, s.never(evidence.IgnoredHeaders, a.Name), requests(ignored), a.Sources),
		"If your gateway sets it, list the gateway in client_ip.trusted_proxies. If it is an API key that clients send, give it secret: true.")
}

// findRejectedTokens gives one finding for all attributes that read a claim.
func (s *search) findRejectedTokens() {
	reasons := s.credible(evidence.RejectedTokens, "")
	if len(reasons) == 0 || s.works(evidence.RejectedTokens, "", reasons[0].Amount) {
		return
	}
	s.add(OfAttribute, "jwt",
		fmt.Sprintf("No claim has ever been present: %s had a token, but %s.", requests(reasons[0].Amount), reasons[0].Text),
		"If your API accepts those tokens, correct the policy's jwt section.")
}

// findFutileTable needs several callers, because one may just not be a customer.
func (s *search) findFutileTable(t Table) {
	misses := s.TallyOf(evidence.Misses, t.Name)
	areSeveral := slices.ContainsFunc(misses.Values, func(v evidence.Value) bool { return v.AreSeveral })
	if !s.isCredible(misses.Amount) || !areSeveral || s.works(evidence.Misses, t.Name, misses.Amount) {
		return
	}
	s.add(OfTable, t.Name,
		fmt.Sprintf("The table %s has never had the row: %s looked up %s in it.", t.Name, requests(misses.Amount), t.By),
		"Compare its keys with what callers send. stint policy explain shows the lookup of one request.")
}

// severalAgents is more programs than one developer uses, or than probe a new deployment.
const severalAgents = 4

// hasSeveralClients reports whether the requests of one address look like those of a proxy.
func (s *search) hasSeveralClients(name string) bool {
	return len(s.TallyOf(evidence.Agents, name).Values) >= severalAgents
}

func (s *search) findSharedAddress() {
	proxies := s.TallyOf(evidence.Proxies, "")
	if proxies.Sampled < s.enough || len(proxies.Values) != 1 || !s.hasSeveralClients("") || s.works(evidence.Proxies, "", proxies.Amount) {
		return
	}
	always := "always"
	if others, _ := s.ProofOf(evidence.Proxies, ""); others.Sampled > 0 {
		always = "nearly always"
	}
	s.add(OfAddress, "ip",
		fmt.Sprintf("ip has %s been %s, in %s. The policy trusts that address as a proxy, so all its clients share one limit.",
			always, proxies.Values[0].Text, requests(proxies.Amount)),
		"Make the proxy send the client's address in a header of client_ip.headers, such as X-Forwarded-For. "+
			"A gateway behind that proxy must pass the address on: in nginx, with set_real_ip_from. "+
			"If the address is a client's, remove it from client_ip.trusted_proxies.")
}
