package setupcheck

import (
	"net/netip"

	"github.com/stint-limiter/stint/transport/diagnosis/findings"
)

// An Integration is a way in which requests reach Stint, by its name in messages.
type Integration string

// A marker can arrive through these.
const (
	Proxy           Integration = "stint proxy"
	Middleware      Integration = "middleware"
	ForwardAuth     Integration = "/v1/auth"
	ExtAuthz        Integration = "ext_authz"
	ExtProc         Integration = "ext_proc"
	RateLimitFilter Integration = "Envoy's ratelimit filter"
)

// These send only a key, or only chosen attributes.
const (
	DirectChecks    Integration = "direct checks"
	AttributeChecks Integration = "checks with attributes"
)

// SeesResponse reports whether the integration can settle a cost, hold a slot and let a request wait.
func (i Integration) SeesResponse() bool { return i == Proxy || i == Middleware || i == ExtProc }

// A Sighting is what one integration has seen of a marked request.
type Sighting struct {
	Integration Integration `json:"integration"`
	// Refusal says why the check was invalid. No policy was applied then.
	Refusal string `json:"refusal,omitempty"`
	// IsRepeat marks a call that is no check of its own, such as nginx's call for the body of a denial.
	IsRepeat bool `json:"is_repeat,omitempty"`
	// IsEdge means that the integration believes a gateway's headers only from a trusted proxy.
	IsEdge bool `json:"is_edge,omitempty"`

	Method string `json:"method,omitempty"`
	Host   string `json:"host,omitempty"`
	Path   string `json:"path,omitempty"`
	// HasTrace and HasQuery say which carriers have arrived.
	HasTrace bool `json:"has_trace,omitempty"`
	HasQuery bool `json:"has_query,omitempty"`
	HasBody  bool `json:"has_body,omitempty"`

	// Views has one entry for each policy, or for each of Envoy's descriptors.
	Views []View `json:"views,omitempty"`

	Allowed     bool `json:"allowed,omitempty"`
	Unavailable bool `json:"unavailable,omitempty"`
	// Status and Headers, which has only names, are those of the response that the policy renders.
	Status  int      `json:"status,omitempty"`
	Headers []string `json:"headers,omitempty"`
}

// A View is what one policy makes of a request.
type View struct {
	Policy string `json:"policy"`
	// Exemption says why no rule counts the request, if it is exempt.
	Exemption string `json:"exemption,omitempty"`
	// Rules has those whose method, host and path match, whatever their conditions.
	Rules  []Rule  `json:"rules,omitempty"`
	Counts []Count `json:"counts,omitempty"`
	// Headers has those that the policy has looked for.
	Headers []Header `json:"headers,omitempty"`
	// Address is nil unless the client's address can matter.
	Address *Address `json:"address,omitempty"`
	// ExemptingHeaders are those that any client can set, and that alone can exempt the request.
	ExemptingHeaders []string `json:"exempting_headers,omitempty"`
	// SelectingHeaders are those that any client can set, and on which the condition of a counting rule depends.
	SelectingHeaders []string `json:"selecting_headers,omitempty"`
	// SuppliedKeys are the keys that have a value from the application.
	SuppliedKeys []string `json:"supplied_keys,omitempty"`
	// Unsupplied has the attributes that the policy has expected from an application, and not received.
	Unsupplied []string `json:"unsupplied,omitempty"`
	// LacksSize means that the policy has read request.size, which the integration has not reported.
	LacksSize bool `json:"lacks_size,omitempty"`
	// Findings are those of stint rules that this request alone suggests.
	Findings []findings.Finding `json:"findings,omitempty"`
}

// A Rule is a rule that a policy has for a URL.
type Rule struct {
	Name       string `json:"name"`
	HasPattern bool   `json:"has_pattern,omitempty"`
	HasHost    bool   `json:"has_host,omitempty"`
	// Lacks says what is absent, if the rule applies but the request has none of its keys.
	Lacks     string `json:"lacks,omitempty"`
	ReadsBody bool   `json:"reads_body,omitempty"`
	// NeedsResponse names the settings that work only where an integration sees the response.
	NeedsResponse []string `json:"needs_response,omitempty"`
	// Outcomes has the only statuses that count, such as 401 or 4xx.
	Outcomes []string `json:"outcomes,omitempty"`
}

// A Count is a rule that counts a request under a key.
type Count struct {
	Rule        string `json:"rule"`
	Key         string `json:"key"`
	IsShadow    bool   `json:"is_shadow,omitempty"`
	IsOtherwise bool   `json:"is_otherwise,omitempty"`
}

// ForgedValue is what stint verify puts into a header. An application may parse that as a 32-bit number.
const ForgedValue = "2147483629"

// A Header is a request header that a policy reads. No value leaves the integration.
type Header struct {
	Name string `json:"name"`
	// IsOfGateway means that only a gateway may set it. Otherwise clients send it, as they do an API key.
	IsOfGateway bool `json:"is_of_gateway,omitempty"`
	// Prefix is what precedes a credential in it, such as "Bearer " or "session=".
	Prefix    string `json:"prefix,omitempty"`
	IsPresent bool   `json:"is_present,omitempty"`
	// IsForged means that it has arrived with ForgedValue, and that the policy believes it.
	IsForged bool `json:"is_forged,omitempty"`
}

// An Address says how a policy has found the client's address.
type Address struct {
	Counted netip.Addr `json:"counted"`
	// Peer has sent the request, or with ForwardAuth the check. It is invalid if the address was given by name.
	Peer netip.Addr `json:"peer"`
	// Header has supplied Counted. It is "" if that is the peer.
	Header string `json:"header,omitempty"`
	// Unreadable is the header in which Counted, a trusted proxy, has written something other than an address.
	// It is only for Traffic.
	Unreadable string `json:"-"`
	// Forwarded has the addresses in the request's headers. Within a header, the first is the farthest.
	Forwarded []Forwarded `json:"forwarded,omitempty"`
	// IsTrusted means that the policy has Counted in a range of trusted proxies.
	IsTrusted bool `json:"is_trusted,omitempty"`
	// TrustsNeighbors means that such a range has other hosts too.
	TrustsNeighbors bool `json:"trusts_neighbors,omitempty"`
	// Reads has the policy's client_ip.headers.
	Reads []string `json:"reads,omitempty"`
}

// A Forwarded is an address in a header.
type Forwarded struct {
	Header  string     `json:"header"`
	Address netip.Addr `json:"address"`
}

// AddressHeaders are those in which proxies and CDNs commonly report their client.
var AddressHeaders = []string{"X-Forwarded-For", "Forwarded", "X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip"}

// Hidden returns the client behind the counted address, according to the headers. With X-Forwarded-For: A, B that
// is A if B was counted, and B if the peer was.
func (a *Address) Hidden() (client Forwarded, ok bool) {
	for _, f := range a.Forwarded {
		isOtherList := ok && f.Header != client.Header
		if f.Address == a.Counted || isOtherList {
			break
		}
		client, ok = f, true
	}
	return client, ok
}

// sharedSpace (RFC 6598) is what some clouds use within a network.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// IsInternal reports whether no client on the Internet can have an address.
func IsInternal(a netip.Addr) bool {
	return a.IsPrivate() || !a.IsGlobalUnicast() || sharedSpace.Contains(a)
}
