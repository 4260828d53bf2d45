package ticket

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/closedroutes"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// callersEntry, among the headers of a request, asks for Verdict.Callers. Released clients send it there.
const callersEntry = "(callers)"

// closedPrefix, at the start of that entry's value, also asks for Callers.Closed. The last ClosedVersion follows it.
const closedPrefix = "closed:"

// Callers says how the policies tell callers apart, so that middleware can do the same in an outage. The names of
// headers are in lower case.
type Callers struct {
	// These are the client_ip of the first policy that trusts a proxy, or else of the first policy.

	TrustedProxies []string `json:"trusted_proxies,omitempty"`
	TrustedHops    int      `json:"trusted_hops,omitempty"`
	ProxyHeaders   []string `json:"proxy_headers,omitempty"`
	IPv6Prefix     int      `json:"ipv6_prefix"`

	// Keys are the alternatives of that policy's most common key, each with the names of its attributes.
	Keys [][]string `json:"keys,omitempty"`

	// ReadsHeaders and ReadsQuery say what an attribute of any policy can come from.
	ReadsHeaders []string `json:"reads_headers"`
	ReadsQuery   bool     `json:"reads_query,omitempty"`

	// Fingerprint names the parts of a request under which middleware remembers a caller's holder (holders.go).
	Fingerprint []string `json:"fingerprint,omitempty"`

	// Closed has the policies under which some requests fail closed. It is nil if the middleware has ClosedVersion.
	Closed        []*closedroutes.Description `json:"closed,omitzero"`
	ClosedVersion string                      `json:"closed_version,omitempty"`

	// FailsClosed says that a rule has failure_mode: deny.
	FailsClosed bool `json:"fails_closed,omitempty"`
}

// withCallers answers the requests that ask for Callers. It copies the verdicts, which are kept for a resent call.
func (d *Door) withCallers(requests []Request, verdicts []Verdict) []Verdict {
	isCopied := false
	for i := range requests {
		r := &requests[i]
		if r.Headers[callersEntry] == nil {
			continue
		}
		policies, err := d.policiesFor(r)
		if err != nil {
			continue
		}
		if !isCopied {
			verdicts, isCopied = slices.Clone(verdicts), true
		}
		v := &verdicts[i]
		v.Callers = callersOf(policies)
		if r.namesHolder {
			v.Callers.Fingerprint = fingerprintOf(policies)
		}
		if known, asks := strings.CutPrefix(r.Headers.first(callersEntry), closedPrefix); asks {
			v.Callers.ClosedVersion = d.closedVersion(r.Policy, policies)
			if v.Callers.ClosedVersion != known { // Closed grows with the policies
				v.Callers.Closed = closedRoutesOf(policies, d.gate.FailureMode)
				v.Warnings = slices.Concat(v.Warnings, doubtWarnings(policies, d.gate.FailureMode))
			}
		}
	}
	return verdicts
}

func doubtWarnings(policies []*policy.Policy, byDefault transport.Mode) (warnings []string) {
	for _, p := range policies {
		for _, rule := range closedroutes.InDoubt(p, byDefault) {
			where := "every path"
			if !pattern.CoverEveryPath(rule.Patterns) {
				where = "all of " + pattern.Texts(rule.Patterns)
			}
			warnings = append(warnings, "the rule "+rule.Name+" of policy "+p.Name+" fails closed on "+where+", "+
				"and only a node can tell which requests it spares, so the middleware denies those too while no node responds: "+
				"name the rule's routes in match")
		}
	}
	return warnings
}

func closedRoutesOf(policies []*policy.Policy, byDefault transport.Mode) []*closedroutes.Description {
	all := []*closedroutes.Description{}
	for _, p := range policies {
		if closed := closedroutes.Of(p, byDefault); closed != nil {
			all = append(all, closed)
		}
	}
	return all
}

// A closedVersion is a Callers.ClosedVersion, and a hash of what it was computed from.
type closedVersion struct {
	text   string
	source uint64
}

// closedVersion returns a hash of the closed routes. It is the same at every node, because middleware asks whichever
// holds the caller. name is the one that has selected the policies.
func (d *Door) closedVersion(name string, policies []*policy.Policy) string {
	var source maphash.Hash
	source.SetSeed(closedSeed)
	for _, p := range policies {
		closedroutes.Hash(&source, p, d.gate.FailureMode)
	}
	if known, ok := d.closedVersions.Load(name); ok && known.(closedVersion).source == source.Sum64() {
		return known.(closedVersion).text
	}
	hash := fnv.New64a()
	_ = json.NewEncoder(hash).Encode(closedRoutesOf(policies, d.gate.FailureMode)) // neither the types nor the hash can fail
	version := closedVersion{strconv.FormatUint(hash.Sum64(), 36), source.Sum64()}
	d.closedVersions.Store(name, version)
	return version.text
}

var closedSeed = maphash.MakeSeed()

func callersOf(policies []*policy.Policy) *Callers {
	c := &Callers{ReadsHeaders: []string{"host"}} // patterns can have it
	chosen := policies[0]
	for _, p := range slices.Backward(policies) {
		c.addSources(p.Identity())
		for _, r := range p.RequestRules() {
			c.FailsClosed = c.FailsClosed || r.Mode == transport.Deny
		}
		if p.Identity().ClientIP.TrustsAny() {
			chosen = p
		}
	}
	slices.Sort(c.ReadsHeaders)
	c.ReadsHeaders = slices.Compact(c.ReadsHeaders)
	c.setClientIP(chosen.Identity())
	for _, key := range mainKeys(chosen) {
		if len(key) > 0 { // a fallback is for each caller, so not for everyone
			c.Keys = append(c.Keys, strings.Split(chosen.Identity().KeyText(key), "+"))
		}
	}
	return c
}

func (c *Callers) setClientIP(identity *callers.Config) {
	for _, network := range identity.ClientIP.Trusted {
		c.TrustedProxies = append(c.TrustedProxies, network.String())
	}
	c.TrustedHops = identity.ClientIP.Hops
	for _, name := range identity.ClientIP.Headers {
		c.ProxyHeaders = append(c.ProxyHeaders, strings.ToLower(name))
	}
	c.IPv6Prefix = identity.Attributes[callers.IPAttribute].Sizes.IPv6
}

func (c *Callers) addSources(identity *callers.Config) {
	var sources []request.Source
	for i := range identity.Attributes {
		sources = append(sources, identity.Attributes[i].LeafSources...)
	}
	if identity.JWT != nil {
		for _, carrier := range identity.JWT.Carriers {
			sources = append(sources, carrier.From)
		}
	}
	for _, s := range sources {
		if s.Header != "" {
			c.ReadsHeaders = append(c.ReadsHeaders, strings.ToLower(s.Header))
		}
		c.ReadsQuery = c.ReadsQuery || s.Kind == request.FromQuery
	}
}

// mainKeys returns the key that most rules of a policy have. In a tie, that of a rule for all routes wins.
func mainKeys(p *policy.Policy) (keys []callers.Key) {
	counts := map[string]int{}
	for _, r := range p.RequestRules() {
		counts[fmt.Sprint(r.Keys)]++
	}
	most := 0
	for _, r := range p.RequestRules() {
		count := counts[fmt.Sprint(r.Keys)]
		if count > most || (count == most && len(r.Patterns) == 0) {
			most = count
			keys = r.Keys
		}
	}
	return keys
}
