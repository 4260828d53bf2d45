package response

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const (
	// MaxTemplate is the maximum size in bytes of a denial's body template. A denial must be cheap
	// to send.
	MaxTemplate = 8 << 10
	// maxHeaderValue is the maximum size in bytes of a header value. Proxies reject responses with
	// more than 4 or 8 KiB of headers.
	maxHeaderValue = 1 << 10
	MaxHeaders     = 32
)

// plainText is the type of a body that is not JSON. It is sent with a charset, because many clients
// default to Latin-1.
const plainText = "text/plain"

// serverManagedHeaders are the framing and hop-by-hop headers, which only the HTTP server may set.
var serverManagedHeaders = []string{"connection", "content-length", "keep-alive", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade"}

// ReadHeaders parses a map of header names to templates. A ~ removes a header.
func (d *Reader) ReadHeaders(n *yaml.Node) []HeaderTemplate {
	if n.Kind != yaml.MappingNode {
		d.Errorf(n, "X-RateLimit-Limit: ${limit}", "headers must be a map of header names to templates")
		return nil
	}
	if len(n.Content)/2 > MaxHeaders {
		d.Errorf(n, "", "%d headers; the maximum is %d", len(n.Content)/2, MaxHeaders)
		return nil
	}
	var list []HeaderTemplate
	lines := make(map[string]int)
	d.Entries(n, "headers", "header ", func(key, val *yaml.Node) {
		name, what := strings.ToLower(key.Value), "header "+yamlfile.Quote(key.Value)
		h := HeaderTemplate{Name: key.Value, Removed: yamlfile.IsNull(val)}
		switch before, twice := lines[name]; {
		case slices.Contains(serverManagedHeaders, name):
			d.Errorf(key, "", "%s is managed by the HTTP server and cannot be set", key.Value)
			return
		case twice:
			d.Errorf(key, "", "duplicate %s; first defined on line %d", what, before)
			return
		case !request.CheckHeaderName(d.Decoder, key):
			return
		}
		lines[name] = key.Line
		if h.Removed && val.Value == "" {
			d.Errorf(key, "use ~ to remove a header", "%s has no value", what)
			return
		} else if !h.Removed && !d.headerValue(val, what, &h) {
			return
		}
		list = append(list, h)
	})
	return list
}

func (d *Reader) headerValue(n *yaml.Node, what string, h *HeaderTemplate) bool {
	text, ok := d.Text(n, what)
	if !ok {
		return false
	}
	if i := strings.IndexFunc(text, func(c rune) bool { return (c < ' ' && c != '\t') || c == 0x7f }); i >= 0 {
		f := yamlfile.Fault{At: i, N: 1, Msg: "a control character is not allowed in a header"}
		if text[i] == '\r' || text[i] == '\n' {
			f.Msg = "a line break is not allowed in a header"
			if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
				f.Hint = "put the value on the same line as the name, without | or >"
			}
		}
		return d.Fault(n, what+": ", f)
	}
	if len(text) > maxHeaderValue {
		return d.Errorf(n, "", "%s: the value is %d bytes; the maximum is %d", what, len(text), maxHeaderValue)
	}
	known := len(d.Problems)
	h.Value = d.template(n, text)
	if len(d.Problems) > known || !d.checkKnownHeader(n, h) || !d.checkHeaderAttributes(n, h) {
		return false
	}
	if len(d.Problems) == known {
		d.warnOfForeignSyntax(n, &h.Value)
	}
	return true
}

func (d *Reader) template(n *yaml.Node, text string) Template {
	t, faults := parseWithAttributes(text, d.Attribute)
	for _, f := range faults {
		d.Fault(n, "", f)
	}
	for _, p := range t.Parts {
		if p.Literal == "" {
			d.Uses = append(d.Uses, ValueUse{n, p})
		}
	}
	return t
}

// foreignValue matches a placeholder of another template language: $limit, {{ limit }}, {limit},
// %limit% or <limit>.
var foreignValue = regexp.MustCompile(`\$[a-z_]+|\{\{ *[.$]?[a-z_]+ *\}\}|\{[a-z_]+\}|%[a-z_]+%|<[a-z_]+>`)

// warnOfForeignSyntax warns of such placeholders, because callers would receive them literally.
func (d *Reader) warnOfForeignSyntax(n *yaml.Node, t *Template) {
	for _, p := range t.Parts {
		if p.Literal == "" || p.N != len(p.Literal) {
			continue
		}
		for _, m := range foreignValue.FindAllStringIndex(p.Literal, -1) {
			written := p.Literal[m[0]:m[1]]
			if name := strings.Trim(written, "${}%<>. "); slices.Contains(ValueNames(), name) {
				d.Fault(n, "", yamlfile.Fault{
					Severity: yamlfile.Warning,
					At:       p.At + m[0],
					N:        len(written),
					Msg:      yamlfile.Quote(written) + " is not substituted and will be sent literally",
					Hint:     "${" + name + "}",
				})
			}
		}
	}
}

var (
	headersField = yamlfile.MapKey("headers", func(d *Reader, r *Denied, key, val *yaml.Node) { r.Headers = overlay(r.Headers, d.ReadHeaders(val)) })
	statusField  = yamlfile.TextKey("status", readStatus)
	bodyField    = yamlfile.MapKey("body", readBody)
)

var DeniedFields = []yamlfile.Field[*Reader, *Denied]{
	headersField.Takes(HeadersSchema).
		Doc("Headers to add to the policy's `headers`. A header with the same name replaces the policy's, and `~` removes it. " +
			"Default: `Retry-After: ${retry_after}`."),
	// After headers, because grpc-status permits status 200.
	statusField.Takes(statusSchema).Default(429).
		Doc("The HTTP status, from 400 to 599, or a redirect with a `Location` header: 302, 303 or 307. gRPC callers get their own " +
			"denial instead; to write that one yourself, use 200 with a `grpc-status` header."),
	yamlfile.MapKey("cors", readCORS).Takes(schema.OneOrList(originSchema, yamlfile.MaxItems)).
		Doc("The origins whose scripts may read a denial: `https://app.example.com`, `https://*.example.com`, or `*` for all."),
	// After headers, because Content-Type determines how it is validated.
	bodyField.Takes(schema.Text).
		Doc("The response body, as a template of at most 8 KiB. Default: an `application/problem+json` document."),
	yamlfile.MapKey("accept", readAccept).Takes(acceptSchema).
		Doc("Other denials for callers whose `Accept` header prefers another media type, such as `text/html`. Each has its own " +
			"`status`, `headers` and `body`."),
}

// overlay merges two header lists. A header in over replaces one with the same name in under.
func overlay(under, over []HeaderTemplate) []HeaderTemplate {
	list := slices.Clone(under)
	for _, h := range over {
		if i := slices.IndexFunc(list, func(u HeaderTemplate) bool { return strings.EqualFold(u.Name, h.Name) }); i >= 0 {
			list[i] = h
		} else {
			list = append(list, h)
		}
	}
	return list
}

func readStatus(d *Reader, r *Denied, val *yaml.Node, s string) {
	n, err := strconv.Atoi(s)
	if err != nil || ((n < 400 || n > 599) && !isRedirect(n) && (n != statusGRPC || !hasHeader(r.Headers, "Grpc-Status"))) {
		hint := "429 is the standard status"
		if n == statusGRPC {
			hint += "; for gRPC clients add headers: { grpc-status: 8 }"
		}
		if n == http.StatusMovedPermanently || n == http.StatusPermanentRedirect {
			hint = "use 302, because browsers remember a permanent redirect"
		}
		if len(s) > 20 {
			s = yamlfile.Quote(s)
		}
		d.Errorf(val, hint, "status %s: must be from 400 to 599, or a redirect: 302, 303 or 307", s)
		return
	}
	r.Status = n
}

// MergeHeaders is like overlay, but drops the headers that are marked as removed.
func MergeHeaders(under, over []HeaderTemplate) []HeaderTemplate {
	return slices.DeleteFunc(overlay(under, over), func(h HeaderTemplate) bool { return h.Removed })
}
