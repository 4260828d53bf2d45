package response

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file implements `denied.accept`: other denials for callers that prefer another media type,
// such as a page or a redirect for browsers.

// An Alternative is one entry of `accept`.
type Alternative struct {
	Type    string
	Status  int // 0: that of the denial
	Headers []HeaderTemplate
	Body    Template // empty for a redirect
}

var mediaType = regexp.MustCompile(`^[a-z0-9][a-z0-9.+-]*/[a-z0-9][a-z0-9.+-]*$`)

// maxAlternatives bounds the work of choosing one.
const maxAlternatives = 8

// alternativeFields are those of an entry of `accept`.
var alternativeFields = []yamlfile.Field[*Reader, *Denied]{
	headersField.Takes(HeadersSchema).
		Doc("Headers to add to those of the denial."),
	statusField.Takes(schema.Between(302, 599)).
		Doc("The HTTP status. Default: that of the denial."),
	bodyField.Takes(schema.Text).
		Doc("The response body, as a template. Only a redirect can omit it."),
}

// readAccept adds the entries to the inherited ones. A ~ removes one.
func readAccept(d *Reader, r *Denied, _, val *yaml.Node) {
	const hint = "accept: { text/html: { body: <h1>Too many requests</h1> } }"
	if val.Kind != yaml.MappingNode || len(val.Content) > 2*maxAlternatives {
		d.Errorf(val, hint, "accept must be a map of at most %d media types to denials", maxAlternatives)
		return
	}
	d.Entries(val, "accept", "media type ", func(key, val *yaml.Node) {
		if !mediaType.MatchString(key.Value) {
			d.Errorf(key, hint, "accept: %s is not a media type in lower case, without wildcards or parameters", yamlfile.Quote(key.Value))
			return
		}
		r.Accept = slices.DeleteFunc(slices.Clone(r.Accept), func(a Alternative) bool { return a.Type == key.Value })
		r.refusesPage = r.refusesPage || key.Value == "text/html"
		if !yamlfile.IsNull(val) {
			r.Accept = append(r.Accept, d.alternative(key, val))
		}
	})
}

func (d *Reader) alternative(key, val *yaml.Node) Alternative {
	contentType := key.Value
	if strings.HasPrefix(contentType, "text/") {
		contentType += "; charset=utf-8"
	}
	own := Denied{Headers: []HeaderTemplate{{Name: "Content-Type", Value: builtinTemplate(contentType)}}}
	known := len(d.Problems)
	seen := yamlfile.Fields(d, val, key.Value, alternativeFields, &own)
	switch {
	case len(d.Problems) > known:
	case own.Status == statusGRPC:
		d.Errorf(seen["status"], "", "gRPC callers are recognized by their Content-Type, not by Accept")
	case isRedirect(own.Status):
		d.checkRedirect(&own, seen["status"])
	case seen["body"] == nil:
		d.Errorf(key, "add a body, or status: 302 with a Location header", "accept: %s needs a body or a redirect", key.Value)
	}
	if seen["body"] == nil {
		own.Headers = slices.DeleteFunc(own.Headers, isContentType)
	}
	return Alternative{Type: key.Value, Status: own.Status, Headers: own.Headers, Body: own.Body}
}

// isRedirect excludes 301 and 308, which browsers remember after the limit has reset.
func isRedirect(status int) bool {
	return status == http.StatusFound || status == http.StatusSeeOther || status == http.StatusTemporaryRedirect
}

func (d *Reader) checkRedirect(r *Denied, status *yaml.Node) {
	if !hasHeader(r.Headers, "Location") {
		d.Errorf(status, "headers: { Location: https://example.com/upgrade }", "status %d is a redirect, and needs a Location header", r.Status)
	}
}

// dropInheritedPage removes the entry for browsers that a redirect has inherited, because it would
// always be preferred. accept is the denial's own field, or nil.
func (d *Denied) dropInheritedPage(accept *yaml.Node) {
	const page = "text/html"
	if accept == nil || !slices.ContainsFunc(accept.Content, func(key *yaml.Node) bool { return key.Value == page }) {
		d.Accept = slices.DeleteFunc(slices.Clone(d.Accept), func(a Alternative) bool { return a.Type == page })
	}
}

// deriveAlternatives completes the entries of `accept` from the denial for plain HTTP.
func (d *Denied) deriveAlternatives() {
	if len(d.Accept) == 0 {
		return
	}
	d.Sent = varyByAccept(d.Sent)
	var all []Denied
	for _, a := range d.Accept {
		own := *d
		own.Status = cmp.Or(a.Status, d.Status)
		own.Sent = slices.DeleteFunc(slices.Clone(d.Sent), isContentType)
		if isRedirect(d.Status) && a.Status == 0 { // the entry has a body to show instead
			own.Status = http.StatusTooManyRequests
		}
		if isRedirect(d.Status) {
			own.Sent = slices.DeleteFunc(own.Sent, func(h HeaderTemplate) bool { return pattern.CanonicalHeader(h.Name) == "Location" })
		}
		own.Sent = varyByAccept(MergeHeaders(own.Sent, a.Headers))
		own.SentType, own.Problem = "", false
		own.isNoStore = d.isNoStore && !slices.ContainsFunc(a.Headers, isCacheControl)
		own.Body, _ = a.Body.asBody(own.contentType()) // readBody has reported any error
		all = append(all, own)
	}
	d.alternatives = all
}

func varyByAccept(sent []HeaderTemplate) []HeaderTemplate {
	text := "Accept"
	for _, h := range sent {
		if pattern.CanonicalHeader(h.Name) != "Vary" {
			continue
		}
		if h.Value.Text == "*" || slices.Contains(strings.Split(h.Value.Text, ", "), "Accept") {
			return sent
		}
		text = h.Value.Text + ", Accept"
	}
	return overlay(sent, []HeaderTemplate{{Name: "Vary", Value: builtinTemplate(text)}})
}

// contentType returns the Content-Type that the denial is sent with.
func (d *Denied) contentType() string {
	if i := slices.IndexFunc(d.Sent, isContentType); i >= 0 {
		return d.Sent[i].Value.Text
	}
	return d.SentType
}

func mediaTypeOf(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(media))
}

// preferred returns the denial that a caller prefers. Among equals it is d itself, and then the
// first entry of `accept`.
func (d *Denied) preferred(accept string) *Denied {
	if len(d.alternatives) == 0 {
		return d
	}
	accept = cmp.Or(accept, "*/*")
	own := mediaTypeOf(cmp.Or(d.contentType(), "text/html")) // a redirect is for browsers
	best, highest := d, quality(accept, own)
	if strings.HasSuffix(own, "+json") {
		highest = max(highest, quality(accept, "application/json"))
	}
	for i := range d.alternatives {
		q := quality(accept, d.Accept[i].Type)
		if q > highest || (q == highest && q > 0 && best == d && isRedirect(d.Status)) { // a program gets no redirect
			best, highest = &d.alternatives[i], q
		}
	}
	return best
}

// quality returns the q of the most specific range in an Accept header that covers a media type
// (RFC 9110, 12.5.1), or 0.
func quality(accept, media string) (q float64) {
	kind, _, _ := strings.Cut(media, "/")
	closest := 0
	for item := range strings.SplitSeq(accept, ",") {
		name, parameters, _ := strings.Cut(item, ";")
		name = strings.TrimSpace(name)
		ofKind, isRange := strings.CutSuffix(name, "/*")
		closeness := 0
		switch {
		case strings.EqualFold(name, media):
			closeness = 3
		case isRange && strings.EqualFold(ofKind, kind):
			closeness = 2
		case name == "*/*":
			closeness = 1
		}
		if closeness > closest {
			closest, q = closeness, weightOf(parameters)
		}
	}
	return q
}

func weightOf(parameters string) float64 {
	for parameter := range strings.SplitSeq(parameters, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(parameter), "=")
		if !strings.EqualFold(name, "q") {
			continue
		}
		if q, err := strconv.ParseFloat(value, 64); err == nil && q >= 0 && q <= 1 {
			return q
		}
	}
	return 1
}
