package spec

import (
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Rule is one entry of `rules`, with the defaults of its policy filled in.
type Rule struct {
	Name      string
	Index     int        // in Policy.Rules
	At        *Positions // nil once the file is parsed
	Patterns  []pattern.Pattern
	Per       Subject
	Otherwise bool // `match: otherwise`: for requests that no other rule selects
	// SelectsRequests is false for a rule that counts all requests, apart from those that it exempts. See [Rule.Selects].
	SelectsRequests bool
	// Descriptor has the entries that an Envoy descriptor must match. It is nil for a rule that
	// matches requests.
	Descriptor []callers.DescriptorPart
	Replaces   []string // rules that do not apply when this one matches
	EnvoyName  string   // the limit name reported to Envoy, or ""
	When       []callers.Condition
	Exempt     []callers.Exemption
	Keys       []callers.Key // empty if the rule counts by the whole descriptor
	// Alternatives are Keys in the form in which a request is looked up, or else the whole descriptor.
	Alternatives []callers.Alternative
	Limits       []transport.Limit   // with scope, shadow and count_denied
	Quota        *Quota              // nil unless the limit comes with the request
	Renewal      *Renewal            // nil if months start on the same day for all callers
	Fair         *Fairness           // nil unless tenants share the limits fairly
	Unlimited    bool                // `limits: unlimited`: matching requests are exempt from the whole policy
	Blocked      bool                // `limits: blocked`: matching requests are denied
	Lockout      bucket.Lockout      // how long a caller that exceeds a limit is locked out
	Distinct     callers.Alternative // the attribute whose distinct values are counted; no parts if unused
	Cost         cost.Cost
	Outcomes     cost.Outcomes // the response statuses that count
	Overrides    []Override
	Shadow       bool
	Shared       bool // uses the same counters as checks that specify their own limits
	Regions      Reach
	Mode         transport.Mode
	OnSplit      transport.OnSplit
	Denied       *response.Denied // merged with the policy's; nil to use the policy's
	Delay        time.Duration    // how long a request may be queued; 0 denies it immediately

	OnDisconnect OnDisconnect
}

// Positions holds the YAML nodes of a rule's fields, for messages.
type Positions struct {
	Name, Descriptor              *yaml.Node
	LockoutReset                  *yaml.Node   // nil unless the lockout says whether it resets
	Match, Replaces, Keys, Limits []*yaml.Node // parallel to the rule's lists; nil if the field is absent
}

// KeyAt returns the position of one of the rule's keys, or that of its name if it has the policy's key.
func (r *Rule) KeyAt(i int) *yaml.Node {
	if r.At.Keys == nil {
		return r.At.Name
	}
	return r.At.Keys[i]
}

// KeyWith returns the index of the first key with an attribute, or -1.
func (r *Rule) KeyWith(a int) int {
	return slices.IndexFunc(r.Keys, func(k callers.Key) bool { return slices.Contains(k, a) })
}

// EveryoneKey returns the index of the key `everyone` among the rule's keys, or -1.
func (r *Rule) EveryoneKey() int {
	return slices.IndexFunc(r.Keys, func(k callers.Key) bool { return len(k) == 0 })
}

// Condition returns the rule's condition on an attribute, or nil.
func (r *Rule) Condition(a int) *callers.Condition {
	for i := range r.When {
		if r.When[i].Attribute == a {
			return &r.When[i]
		}
	}
	return nil
}

// CountsMessages reports whether the rule has `per: message`.
func (r *Rule) CountsMessages() bool { return r.Per == PerMessage }

// DisplacesOtherwise reports whether the rule keeps `otherwise` from applying to the requests that it counts.
// A rule for all requests does not, because adding one would then switch `otherwise` off.
func (r *Rule) DisplacesOtherwise() bool { return r.SelectsRequests && !r.Otherwise && !r.Shadow }

// Selects reports whether the rule picks particular requests: by `match`, by `when`, by a descriptor, or by a key that
// some requests lack.
func (r *Rule) Selects(id *callers.Config) bool {
	mayLackKey := len(r.Keys) > 0 && !slices.ContainsFunc(r.Keys, id.IsAlwaysPresent)
	return !r.CoversAll() || len(r.When) > 0 || mayLackKey
}

// DescriptorText returns a text such as `descriptor message_type=marketing, to_number`.
func (r *Rule) DescriptorText() string {
	return "descriptor " + yamlfile.Join(r.Descriptor, ", ", (*callers.DescriptorPart).Text)
}

// WithoutResponses describes the rule's behavior in an integration that does not see responses. It
// returns "" if the rule does not need them.
func (r *Rule) WithoutResponses() string {
	var all []string
	if len(r.Outcomes.Statuses) > 0 {
		all = append(all, "every request counts, regardless of its response status")
	}
	if r.Cost.Response.Known() {
		all = append(all, "the estimated cost is never corrected")
	}
	switch { // a concurrency limit cannot be enforced if nothing reports the end of a request
	case !cost.HasConcurrencyLimit(r.AllLimits()):
	case r.Shadow:
		all = append(all, "concurrent requests are not counted")
	case r.Mode == transport.Allow:
		all = append(all, "its concurrency limit is not enforced, because failure_mode is allow")
	case r.Mode == transport.Deny:
		all = append(all, "its requests are denied with 503, because its concurrency limit cannot be enforced and failure_mode is deny")
	default:
		all = append(all, "the node's --failure-mode decides its requests, because its concurrency limit cannot be enforced")
	}
	return strings.Join(all, "; ")
}
