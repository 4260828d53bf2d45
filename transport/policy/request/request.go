// Package request extracts values from a request: headers, cookies, query parameters, path
// wildcards, body fields and the client's address. If an application might parse a value
// differently, the request has no value for it.
package request

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// A Request holds what an integration knows about the request being checked. Fields it does not
// know are left empty. Attributes that depend on them are absent, so rules fall back to their next
// key.
type Request struct {
	Method string
	Host   string
	// URI is the path and query as sent, still escaped: `/assets/7?seller=42`.
	URI string
	// Header returns all values of a header, given its canonical name. It may be nil.
	Header func(name string) []string
	// Stream is the body, read only if a rule needs it. If it is nil, Body is used.
	Stream Stream
	// BodyLimit is the maximum number of bytes read from Stream, both before and after
	// decompression. In a longer body, only fields found within the limit are known. If it is 0,
	// DefaultMaxBody applies.
	BodyLimit int64
	// Body is a short body, or the first MaxBody+1 bytes of a longer one. It is nil if the body is
	// not available.
	Body []byte
	// ReadBody is called once if Body is nil and a rule needs it.
	ReadBody func() []byte
	// ContentLength is the length of the body as it is sent, or -1 if the request does not declare it.
	// It is used only if HasContentLength is set. It gives `request.size` without reading the body.
	ContentLength    int64
	HasContentLength bool
	// Peer is the remote address of the connection.
	Peer netip.Addr
	// PeerHop is the number of proxies between Peer and the integration. It is 0 if Peer connected
	// directly, and 1 if Peer is the client of the proxy that calls the integration.
	PeerHop int
	// Edge reports that the headers come directly from Peer. A header that a gateway should set can
	// then raise limits only if Peer is a trusted proxy.
	Edge bool
	// UntrustedPeer reports that Peer is not a trusted proxy, whatever the policy lists. An address
	// from the PROXY protocol is the client's, unless it is in a listed range.
	UntrustedPeer bool
	// Certificate is the client's verified certificate, or nil.
	Certificate Certificate
	// Attributes are values given by name, as in the native API, instead of read from the policy's
	// sources. The policy's rules for lower, secret, empty values and length still apply. Put
	// `method`, `path` and `host` in Method, URI and Host instead. `ip` is used as given, then
	// truncated to ipv6_prefix; without it, the address comes from Peer and Header.
	Attributes map[string]string
	// Callback describes the function from which an application's middleware has Attributes. It is nil
	// if there is none, or if the middleware does not say.
	Callback *Callback
	// Claims, if not nil, is a JSON object that stands for the payload of a valid token. Nothing
	// about it is verified, and the request's own token is ignored.
	Claims []byte
	// Descriptor holds the entries of an Envoy descriptor, in order (see OfDescriptor). Each entry
	// is also available as an attribute.
	Descriptor []Entry
	// Limit, if set, replaces all limits for the descriptor. A Count of 0 denies every request.
	Limit bucket.Limit
	// Recorded is set if the request comes from an access log of stint proxy. Attributes takes
	// precedence.
	Recorded *Recorded

	alias       string      // see SetAlias
	headerNames HeaderNames // see SetHeaderNames

	formMethods    []string // see SetFormMethods
	hasFormMethods bool
	readsWholeBody *bool // see WatchWholeBody
}

// SetAlias gives a request a second URI, which differs from its own by the application's root path. It is no method,
// because package policy exports those of a Request.
func SetAlias(r *Request, uri string) { r.alias = uri }

// AliasOf returns the URI from SetAlias, or "".
func AliasOf(r *Request) string { return r.alias }

// WatchWholeBody makes a policy set isRead if it reads the body as a whole, and not just fields of it.
func WatchWholeBody(r *Request, isRead *bool) { r.readsWholeBody = isRead }

// A Callback is what is known of the function with which an application supplies attributes.
type Callback struct {
	// Undefined has the names that it has returned for this request without a value.
	Undefined []string
	// LeftOut has the names that it has returned only for earlier requests.
	LeftOut []string
	// IsSilent means that it has never returned a name. So any attribute may be one that it leaves out.
	IsSilent bool
}

// OfDescriptor returns the Request for an Envoy descriptor.
func OfDescriptor(entries []Entry) Request {
	r := Request{Descriptor: entries}
	for i := range entries {
		switch e := &entries[i]; e.Name {
		case "method":
			r.Method = e.Value
		case "path":
			r.URI = e.Value
		case "host":
			r.Host = e.Value
		}
	}
	return r
}

// Given returns a value that the request supplies by name, in Attributes or Descriptor.
func (r *Request) Given(name string) (value string, ok bool) {
	value, ok = r.Attributes[name]
	if ok {
		return value, true
	}
	for i := range r.Descriptor {
		if e := &r.Descriptor[i]; e.Name == name || (name == "ip" && e.Name == "remote_address") {
			return e.Value, true
		}
	}
	return "", false
}

// GivenHeader is like Given, but ignores the case of the name.
func (r *Request) GivenHeader(name string) (value string, ok bool) {
	value, ok = r.Given(name)
	if ok {
		return value, true
	}
	found := ""
	for given := range r.Attributes {
		if strings.EqualFold(given, name) {
			found = max(found, given) // deterministic if there are several spellings
		}
	}
	if found != "" {
		return r.Attributes[found], true
	}
	if i := slices.IndexFunc(r.Descriptor, func(e Entry) bool { return strings.EqualFold(e.Name, name) }); i >= 0 {
		return r.Descriptor[i].Value, true
	}
	return "", false
}

type Stream interface {
	// Open returns a new reader at the start of the body. An error other than io.EOF means that the
	// rest is unreadable.
	Open() io.Reader
}

type WholeBody []byte

func (b WholeBody) Open() io.Reader { return bytes.NewReader(b) }

// CutBody is the Stream of a body of which the door has only the start. Policies read nothing from
// it, because the remainder might contradict the start.
var CutBody Stream = cutBody{}

type cutBody struct{}

func (cutBody) Open() io.Reader          { return cutBody{} }
func (cutBody) Read([]byte) (int, error) { return 0, errCut }

var errCut = errors.New("policy: the request body is truncated")

type WatchedStream interface {
	Stream
	// Watch is called at the end of Plan if the plan relies on only the start of the body. The
	// integration must write the remainder of the body to rest. A write error means that the
	// remainder contradicts the start, and the application must not receive the complete body.
	Watch(rest io.Writer)
}

const (
	// DefaultMaxBody is large enough for an AI prompt with images.
	DefaultMaxBody = 20 << 20
	// MaxBody is the longest Request.Body that is read.
	MaxBody = 64 << 10
)

func (r *Request) openBody() io.Reader {
	if r.Stream != nil {
		return r.Stream.Open()
	}
	if r.Body == nil && r.ReadBody != nil {
		r.Body = r.ReadBody()
	}
	switch {
	case len(r.Body) == 0:
		return nil
	case len(r.Body) > MaxBody:
		return CutBody.Open()
	}
	return WholeBody(r.Body).Open()
}

type Entry struct{ Name, Value string }

// ReadTargets sets Targets to every combination of method and path that the application might see. It looks for an
// overridden method only on paths with the initials in overridable.
func (l *Reader) ReadTargets(r *Request, overridable pattern.Initials) {
	l.Targets, l.Initials = l.Targets[:0], 0
	l.readPaths(r, r.Method)
	if l.Initials&overridable != 0 && r.Method == http.MethodPost {
		l.readOverrides(r)
	}
	l.Matched = &l.Targets[0]
}

// readPaths adds a target with this method for each interpretation of the path and the host.
func (l *Reader) readPaths(r *Request, method string) {
	up := false // a `..` was resolved
	hasAmbiguousHost := pattern.IsAmbiguousHost(r.Host)
	for _, as := range [...]pattern.Interpretation{pattern.Standard, pattern.Lenient, pattern.Unresolved} {
		isSamePath := (as == pattern.Lenient && !pattern.IsAmbiguous(r.URI)) || (as == pattern.Unresolved && !up)
		if isSamePath && !hasAmbiguousHost {
			continue
		}
		t := l.addTarget()
		t.Method = method
		t.Parse(r.URI, r.Host, as)
		if r.alias != "" {
			t.ParseAlias(r.alias, as)
		}
		up = up || t.HasDotDot
		l.Initials |= t.Initials()
		if t.HasScript() {
			routed := l.addTarget()
			routed.CopyWithoutScript(t)
			l.Initials |= routed.Initials()
		}
	}
}

// addTarget returns a target that still has the buffer of an earlier request.
func (l *Reader) addTarget() *pattern.Target {
	l.Targets = slices.Grow(l.Targets, 1)[:len(l.Targets)+1]
	return &l.Targets[len(l.Targets)-1]
}
