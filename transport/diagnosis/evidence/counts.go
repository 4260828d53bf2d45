// Package evidence keeps what the traffic of one policy has shown, in bounded memory. Package findings judges it.
//
// The requests of each rule are counted exactly. All else comes from a sample: a [Picker] chooses requests, the policy
// engine writes [Notes] about each, and a [Collector] adds those up. [Counts] is the result, which nodes exchange.
package evidence

import (
	"cmp"
	"maps"
	"slices"
)

// Counts is what one or more nodes have seen under one version of a policy.
type Counts struct {
	// Since is when the first of them began to count, in Unix milliseconds.
	Since    int64  `json:"since_ms"`
	Requests uint64 `json:"requests"`
	Exempt   uint64 `json:"exempt"`
	// NoRule were under no rule, and not exempt.
	NoRule uint64 `json:"no_rule"`
	// Unserved have got 404 or 405.
	Unserved uint64          `json:"unserved,omitempty"`
	Rules    map[string]Rule `json:"rules"`
	// Proven has the subjects that have worked at least once, such as a table that has had a row.
	Proven []Subject `json:"proven"`
	// Tentative has those of Proven whose proof is not settled.
	Tentative []Tentative `json:"tentative,omitempty"`
	Tallies   []Tally     `json:"tallies"`
}

// A Rule has the exact counts of one rule.
type Rule struct {
	// By has the requests that the rule has applied to, by the key that has counted them, such as "user+ip". It
	// also has NoKey, Unreadable and Unlimited.
	By        map[string]uint64 `json:"by"`
	Denied    uint64            `json:"denied"`
	WouldDeny uint64            `json:"would_deny"`
	// Responses is nil for a rule without outcomes. It is nil in a sum too if any node has not reported it.
	Responses *Responses `json:"responses,omitempty"`
}

// Responses are those of the application to the requests of a rule with outcomes.
type Responses struct {
	Seen uint64 `json:"seen"`
	// Counted is the part of Seen with a status that the rule counts.
	Counted uint64 `json:"counted"`
}

// These stand in Rule.By for requests that no key of the rule has counted. No attribute has such a name.
const (
	NoKey      = "(no key)"
	Unreadable = "(unreadable)"
	Unlimited  = "(unlimited)"
)

// Requests returns how many requests the rule has applied to.
func (r Rule) Requests() (n uint64) {
	for _, by := range r.By {
		n += by
	}
	return n
}

// HasHadKey reports whether one of the rule's keys has counted a request.
func (r Rule) HasHadKey() bool { return r.Requests() > r.By[NoKey]+r.By[Unreadable] }

// A Subject is what a tally or a proof is about.
type Subject struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name,omitempty"`
}

// A Kind says what the name of a subject and the values of its tally are.
type Kind string

// The kinds that are named after an attribute.
const (
	// Values has the values that conditions have compared. An absent one is "". Each item of a list is a value.
	Values Kind = "values"
	// FurtherItems counts the items after the first of each list, without values.
	FurtherItems Kind = "further_items"
	// Lookalikes has the similar headers and fields of requests that lacked it. The proof is a request that had it.
	Lookalikes Kind = "lookalikes"
	// IgnoredHeaders has the requests whose header for it no trusted proxy has sent, without values. The proof is one that such a
	// proxy has sent.
	IgnoredHeaders Kind = "ignored_headers"
)

// The kinds that are named after a pattern. Each has routes that it has nearly matched.
const (
	// NearRoutes are evidence by themselves. The proof is a request that the pattern has matched.
	NearRoutes Kind = "near_routes"
	// LongerRoutes have a prefix that is not a usual one, as /shop/login has.
	LongerRoutes Kind = "longer_routes"
	// ShorterRoutes lack the first segment of the pattern.
	ShorterRoutes Kind = "shorter_routes"
	// OtherHosts differ only in their host.
	OtherHosts Kind = "other_hosts"
)

// The kinds that are named after a table, a rule or an exemption.
const (
	// Misses has the lookups in a table that found no row, without values. The proof is one that found a row.
	Misses Kind = "misses"
	// Statuses has those of a rule with outcomes. The proof is a status that has counted.
	Statuses Kind = "statuses"
	// Keyless has the requests that matched a rule and had none of its keys, without values.
	Keyless Kind = "keyless"
	// ExemptRoutes and ExemptAddresses have those of the requests that an exemption has taken.
	ExemptRoutes    Kind = "exempt_routes"
	ExemptAddresses Kind = "exempt_addresses"
	// Agents has hashes of the User-Agent of the requests in ExemptAddresses. Without a name, it has those in Proxies.
	Agents Kind = "agents"
)

// The kinds without a name.
const (
	// Traffic has all requests that are not exempt, without values.
	Traffic Kind = "traffic"
	// Proxies has the trusted proxies that were counted as clients. The proof is any other address.
	Proxies Kind = "proxies"
	// RejectedTokens has the reasons why well-formed JWTs were invalid. The proof is a valid one.
	RejectedTokens Kind = "rejected_tokens"
	// Roots has the first segments of paths, such as /api.
	Roots Kind = "roots"
	// OtherRoutes has the routes that no pattern has matched as a whole.
	OtherRoutes Kind = "other_routes"
	// Hosts has only a proof: a request for a host that a pattern names.
	Hosts Kind = "hosts"
)

// TallyOf returns the tally of a subject, which is empty if there is none.
func (c *Counts) TallyOf(kind Kind, name string) *Tally {
	for i := range c.Tallies {
		if t := &c.Tallies[i]; t.Subject == (Subject{kind, name}) {
			return t
		}
	}
	return new(Tally)
}

// AsBackground changes the counts so that they can contradict a finding, but make none. It returns them.
func (c *Counts) AsBackground() *Counts {
	c.Tallies = slices.DeleteFunc(c.Tallies, func(t Tally) bool { return t.Kind != Roots && t.Kind != Values })
	for i := range c.Tallies {
		t := &c.Tallies[i]
		t.Sampled = 0
		for k := range t.Values {
			t.Values[k].Sampled = 0
		}
	}
	return c
}

// Merge adds up the counts of one or more nodes. The values of each tally are sorted, the most frequent first.
func Merge(all ...*Counts) *Counts {
	sum := &Counts{Since: all[0].Since, Rules: map[string]Rule{}}
	tallies := map[Subject]*Tally{}
	for _, c := range all {
		sum.Since = min(sum.Since, c.Since)
		sum.Requests += c.Requests
		sum.Exempt += c.Exempt
		sum.Unserved += c.Unserved
		sum.NoRule += c.NoRule
		for name, r := range c.Rules {
			if earlier, ok := sum.Rules[name]; ok {
				r = r.plus(earlier)
			}
			sum.Rules[name] = r
		}
		for i := range c.Tallies {
			t := &c.Tallies[i]
			if tallies[t.Subject] == nil {
				tallies[t.Subject] = &Tally{Subject: t.Subject}
			}
			tallies[t.Subject].merge(t)
		}
	}
	sum.mergeProofs(all)
	for _, s := range slices.SortedFunc(maps.Keys(tallies), Subject.compare) {
		sum.Tallies = append(sum.Tallies, *tallies[s])
	}
	return sum
}

func (s Subject) compare(other Subject) int {
	return cmp.Or(cmp.Compare(s.Kind, other.Kind), cmp.Compare(s.Name, other.Name))
}

func (r Rule) plus(other Rule) Rule {
	sum := Rule{By: map[string]uint64{}, Denied: r.Denied + other.Denied, WouldDeny: r.WouldDeny + other.WouldDeny}
	maps.Copy(sum.By, r.By)
	for key, n := range other.By {
		sum.By[key] += n
	}
	if r.Responses != nil && other.Responses != nil {
		sum.Responses = &Responses{Seen: r.Responses.Seen + other.Responses.Seen, Counted: r.Responses.Counted + other.Responses.Counted}
	}
	return sum
}
