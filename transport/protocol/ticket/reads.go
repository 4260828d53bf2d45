package ticket

import (
	"encoding/json"
	"hash/fnv"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"weak"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// Middleware withholds the values that the policies do not read, and sends only their names. Each request names the
// version of the list that it has used. If that is stale and something is missing, the node decides nothing.

// These are entries among the headers of a request, because nodes of 0.12.0 refuse unknown fields.
const (
	// readsEntry has the versions of Reads that the request satisfies, separated by spaces. It is empty if the
	// middleware knows none. Such a request also has Peek, which is meant only for nodes that do not know the entry.
	readsEntry = "(reads)"
	// excerptEntry means that the body has only the values of Reads.Fields and of _method.
	excerptEntry = "(excerpt)"
)

// nothingWithheld stands for any version in readsEntry.
const nothingWithheld = "*"

// Reads names the parts of a request that the policies read. It is empty if the middleware has its Version.
type Reads struct {
	// Version is the same at all nodes that have the same list.
	Version string `json:"version,omitempty"`
	// Headers are in lower case.
	Headers []string `json:"headers,omitempty"`
	Cookies []string `json:"cookies,omitempty"`
	// Parameters are those of the query. Middleware also sends _method and setupcheck.QueryParameter.
	Parameters []string `json:"parameters,omitempty"`
	// WholeQuery means that all parameters are read.
	WholeQuery bool `json:"whole_query,omitempty"`
	// Fields are those of a form, and the last names of the paths in JSON.
	Fields []string `json:"fields,omitempty"`
	// NestedFields are those of Fields that are also read if their value is an object or a list.
	NestedFields []string `json:"nested_fields,omitempty"`
	// FieldRoutes are starts of a method and a path, such as "POST /login". Sending their fields at once saves a call.
	FieldRoutes []string `json:"field_routes,omitempty"`
	// MethodPaths are starts of a path, such as "/items/". Sending MethodEntry at once with their small forms saves a call.
	MethodPaths []string `json:"method_paths,omitempty"`
}

// ownHeaders are those that a node reads under any policy.
var ownHeaders = slices.Concat(
	[]string{"Host", "Accept", "Accept-Encoding", "Origin", "User-Agent", "Via", admission.WouldDenyHeader},
	[]string{"Content-Type", "Content-Encoding", "Transfer-Encoding"},
	[]string{"Traceparent", "Tracestate", "B3", "X-B3-Traceid", "X-B3-Spanid", "X-B3-Sampled", "X-B3-Flags"},
	setupcheck.AddressHeaders,
	request.MethodOverrideHeaders,
)

// ownResponseHeaders are those that a node reads to parse a response.
var ownResponseHeaders = []string{"Content-Type", "Content-Encoding", "Grpc-Status", "X-Litellm-Version"}

// spellingHeaders show whether another spelling has reached a route. Location may have a secret, so others do not send it.
var spellingHeaders = []string{"accept-ranges", "content-disposition", "last-modified", "location"}

// inputs is what some policies read.
type inputs struct {
	Reads
	responseHeaders []string
	readsWholeBody  bool
	of              []weak.Pointer[policy.Policy] // a policy that was removed may have large tables
}

// inputsOf takes the policies that a name has selected.
func (d *Door) inputsOf(name string, policies []*policy.Policy) *inputs {
	isSame := func(known weak.Pointer[policy.Policy], p *policy.Policy) bool { return known.Value() == p }
	if known, ok := d.inputs.Load(name); ok && slices.EqualFunc(known.(*inputs).of, policies, isSame) {
		return known.(*inputs)
	}
	in := &inputs{Headers: slices.Clone(ownHeaders), responseHeaders: slices.Clone(ownResponseHeaders)}
	for _, p := range policies {
		in.add(p)
	}
	in.Headers, in.responseHeaders = sortedSet(lowered(in.Headers)), sortedSet(lowered(in.responseHeaders))
	for _, names := range []*[]string{&in.Cookies, &in.Parameters, &in.Fields, &in.NestedFields, &in.FieldRoutes, &in.MethodPaths} {
		*names = sortedSet(*names)
	}
	hash := fnv.New64a()
	_ = json.NewEncoder(hash).Encode(in.Reads) // neither the type nor the hash can fail
	in.Version = strconv.FormatUint(hash.Sum64(), 36)
	d.inputs.Store(name, in)
	return in
}

func (in *inputs) add(p *policy.Policy) {
	read := policy.InputsOf(p)
	in.of = append(in.of, weak.Make(p))
	in.Headers = append(in.Headers, p.Identity().ClientIP.Headers...)
	in.FieldRoutes = append(in.FieldRoutes, read.FieldRoutes...)
	in.MethodPaths = append(in.MethodPaths, read.MethodPaths...)
	in.WholeQuery = in.WholeQuery || read.HasWholeQuery
	for _, s := range read.Request {
		switch {
		case s.Kind == request.FromQuery:
			in.Parameters = append(in.Parameters, s.Name)
		case s.Kind == request.FromCookie:
			in.Cookies = append(in.Cookies, s.Name)
		case s.Header != "":
			in.Headers = append(in.Headers, s.Header)
		case request.IsWholeBody(s):
			in.readsWholeBody = true
		case s.Kind == request.FromJSON:
			name := s.Name[strings.LastIndexByte(s.Name, '.')+1:]
			in.Fields = append(in.Fields, name)
			if request.ReadsNestedValues(s) {
				in.NestedFields = append(in.NestedFields, name)
			}
		case s.Kind == request.FromForm:
			in.Fields = append(in.Fields, s.Name)
		}
	}
	for _, s := range read.Response {
		if s.Header != "" {
			in.responseHeaders = append(in.responseHeaders, s.Header)
		}
	}
}

func lowered(names []string) []string {
	for i, name := range names {
		names[i] = strings.ToLower(name)
	}
	return names
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// withholds reports whether the middleware of a request sends only what the policies read.
func (r *Request) withholds() bool { return r.Headers[readsEntry] != nil }

// isFirst reports whether that middleware knows no list yet.
func (r *Request) isFirst() bool { return r.withholds() && r.Headers.first(readsEntry) == "" }

// areWithheldFrom reports whether a request may lack something, because its middleware has used another list.
func (in *inputs) areWithheldFrom(r *Request) bool {
	for version := range strings.FieldsSeq(r.Headers.first(readsEntry)) {
		if version == in.Version || version == nothingWithheld {
			return false
		}
	}
	isWithheld := func(name string) bool { return slices.Contains(r.Headers.values(name), "") }
	readsCookies := len(in.Cookies) > 0 || slices.Contains(in.Headers, "cookie")
	readsQuery := len(in.Parameters) > 0 || in.WholeQuery
	return slices.ContainsFunc(in.Headers, isWithheld) || (readsCookies && r.Headers["Cookie"] != nil) ||
		(readsQuery && strings.Contains(r.Path, "?")) || r.Headers[excerptEntry] != nil
}

// lacksMethod reports whether the _method of a form could matter, and neither it nor the form has been sent.
func (r *Request) lacksMethod(policies []*policy.Policy, parsed *request.Request) bool {
	isForm := r.Method == http.MethodPost && request.IsSmallForm(r.Headers.first("Content-Type"), r.Size)
	if !isForm || r.Headers[MethodEntry] != nil || r.isGiven() {
		return false
	}
	return slices.ContainsFunc(policies, func(p *policy.Policy) bool { return policy.HasOtherMethod(p, parsed) })
}

// isKnown is the Verdict.Reads of middleware that has the right list.
var isKnown = &Reads{}

// answerTo returns Verdict.Reads.
func (in *inputs) answerTo(r *Request) *Reads {
	if r.Headers.first(readsEntry) == in.Version {
		return isKnown
	}
	return &in.Reads
}

// reportHeaders returns Verdict.ReportHeaders.
func (in *inputs) reportHeaders(c *admission.Call) []string {
	if c.Work.HasSpelling() {
		return slices.Concat(in.responseHeaders, spellingHeaders)
	}
	return in.responseHeaders
}

// A wholeBodyNeed notes whether a policy has read a body as a whole, so that its fields will not do.
type wholeBodyNeed struct{ isNeeded bool }

// Unread implements admission.Call.Unread for an excerpt.
func (n *wholeBodyNeed) Unread() *transport.Problem {
	if n.isNeeded {
		return &admission.BodyRequired
	}
	return nil
}
