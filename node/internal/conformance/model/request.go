package model

import (
	"encoding/json"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// An Integration is a way to have Stint decide a request.
type Integration string

// The integrations. Offline stands for `stint policy try` and `test`, and Trial for dryrun.Trial.
const (
	Proxy       Integration = "proxy"
	Middleware  Integration = "middleware"
	BeginEnd    Integration = "/v1/begin"
	ForwardAuth Integration = "/v1/auth"
	CheckAPI    Integration = "/v1/check"
	ExtAuthz    Integration = "ext_authz"
	EnvoyRLS    Integration = "ratelimit"
	Offline     Integration = "try"
	Replay      Integration = "replay"
	Trial       Integration = "trial"
)

// SeesResponse reports whether the integration learns the API's response.
func (i Integration) SeesResponse() bool {
	return slices.Contains([]Integration{Proxy, Middleware, BeginEnd, Offline, Replay, Trial}, i)
}

// Queues reports whether the integration honors `delay`.
func (i Integration) Queues() bool {
	return slices.Contains([]Integration{Proxy, Middleware, BeginEnd, Offline, Replay}, i)
}

// A Field is a header, a parameter, a cookie, a field of a body or an entry of a descriptor.
type Field struct {
	Name, Value string
}

// Fields is a list in which a name may occur more than once.
type Fields []Field

// Values returns the values of all fields with this name, in any case.
func (fields Fields) Values(name string) []string {
	var values []string
	for _, f := range fields {
		if strings.EqualFold(f.Name, name) {
			values = append(values, f.Value)
		}
	}
	return values
}

// Get returns the first value of a field, or "".
func (fields Fields) Get(name string) string {
	if values := fields.Values(name); len(values) > 0 {
		return values[0]
	}
	return ""
}

// Encode returns the fields as a query or a form.
func (fields Fields) Encode() string {
	values := url.Values{}
	for _, f := range fields {
		values.Add(f.Name, f.Value)
	}
	return values.Encode()
}

// Without returns a copy that lacks the fields with this name.
func (fields Fields) Without(name string) Fields {
	return slices.DeleteFunc(slices.Clone(fields), func(f Field) bool { return f.Name == name })
}

// A Request is an HTTP request, or else a call from Envoy that has only Descriptors.
type Request struct {
	Method, Host, Path string
	// Peer is the remote address of the connection.
	Peer    netip.Addr
	Headers Fields
	Query   Fields
	Cookies Fields
	// Certificate is the client certificate, or nil.
	Certificate *Certificate
	// HasCallback says that the application has a function for attributes, which returns Supplied.
	HasCallback bool
	Supplied    Fields
	// Undefined has the names that the function returns without a value, and LeftOut those that it has
	// returned only earlier. The Go middleware knows neither.
	Undefined, LeftOut []string
	// The body is a JSON object or a form. MalformedJSON replaces it with invalid JSON.
	JSON, Form    Fields
	MalformedJSON bool

	Descriptors []Fields

	frame *frame // if set, it is not the request that is decided, but a message on its stream
}

// Body returns the body of the request and its content type.
func (r *Request) Body() (body, contentType string) {
	switch {
	case r.MalformedJSON:
		return `{"x": [`, "application/json"
	case len(r.Form) > 0:
		return r.Form.Encode(), "application/x-www-form-urlencoded"
	case len(r.JSON) == 0:
		return "", ""
	}
	object := map[string]any{}
	for _, f := range r.JSON {
		object[f.Name] = f.Value
		if n, err := strconv.Atoi(f.Value); err == nil {
			object[f.Name] = n
		}
	}
	encoded, _ := json.Marshal(object)
	return string(encoded), "application/json"
}

// NeedsHTTP reports whether the request cannot be described as a set of attributes.
func (r *Request) NeedsHTTP() bool {
	for _, parameter := range r.Query {
		if len(r.Query.Values(parameter.Name)) > 1 {
			return true
		}
	}
	return r.MalformedJSON || len(r.Form) > 0 || r.Headers.Get(MethodOverrideHeader) != "" || r.Query.Get(MethodOverrideParameter) != ""
}

// A POST names another method in this header, or in this parameter of its query or its form.
const (
	MethodOverrideHeader    = "X-HTTP-Method-Override"
	MethodOverrideParameter = "_method"
)

// An APIResponse is what the API behind Stint responds to an allowed request.
type APIResponse struct {
	Status int
	// Used is the actual cost, in [CostHeader] and in [CostField]. With 0, neither is sent.
	Used int64
	// Size is the length of the body in bytes.
	Size int64
	// IsScript gives the response the type of a JavaScript file.
	IsScript bool
}
