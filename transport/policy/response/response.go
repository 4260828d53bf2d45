// Package response parses the headers and body templates of a policy, and renders them for a
// decided request.
package response

import (
	"cmp"
	htmltemplate "html/template"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// An Answer is the status, headers and body for a decided plan. The zero Answer is ready to use. It
// may be reused for the next request, which overwrites Body.
type Answer struct {
	Allowed bool
	Rule    string // the rule whose limit decided
	Status  int    // 200 if allowed, but also for a gRPC denial, so check Allowed
	Headers []Header
	Body    []byte // nil if the request is allowed
	// Decision is the deciding decision, and By its limit. Both are nil if no rule matched or no
	// node could decide.
	Decision *transport.Decision
	By       *transport.Limit

	text []byte // all header values, one after another
	ends []int  // the end of each value in text
	body []byte
}

type Header struct{ Name, Value string }

func DefaultHeaders() []HeaderTemplate {
	return []HeaderTemplate{
		{Name: "X-RateLimit-Limit", Value: builtinTemplate("${limit}")},
		{Name: "X-RateLimit-Remaining", Value: builtinTemplate("${remaining}")},
		{Name: "X-RateLimit-Reset", Value: builtinTemplate("${reset_unix}")},
	}
}

// DefaultDenied returns the response to a denied request if the policy has no `denied` section.
// appendProblem writes its body.
func DefaultDenied() Denied {
	return Denied{
		Status:      http.StatusTooManyRequests,
		Headers:     []HeaderTemplate{{Name: "Retry-After", Value: builtinTemplate("${retry_after}")}},
		ContentType: transport.ProblemType,
		Problem:     true,
	}
}

func builtinTemplate(text string) (t Template) {
	t, _ = parseTemplate(text)
	return t
}

// endHeader completes a header whose value has just been appended to a.text.
func (a *Answer) endHeader(name string) {
	a.Headers, a.ends = append(a.Headers, Header{Name: name}), append(a.ends, len(a.text))
}

func (a *Answer) addHeader(name, value string) {
	a.text = append(a.text, value...)
	a.endHeader(name)
}

// resolveHeaderValues converts all header values to strings with a single allocation.
func (a *Answer) resolveHeaderValues() {
	text, from := string(a.text), 0
	for i, to := range a.ends {
		a.Headers[i].Value = text[from:to]
		from = to
	}
}

// A Reader parses the `headers` and `denied` sections of a policy.
type Reader struct {
	*yamlfile.Decoder
	// Attribute looks up an attribute for a template, and returns its slot in Shown.
	Attribute func(name string) (slot int, isSecret, found bool)
	Uses      []ValueUse // every ${value} in the templates
}

// A HeaderTemplate is one header of a response. If Removed is set (`~`), it removes the header
// inherited from an outer level.
type HeaderTemplate struct {
	Name    string
	Value   Template
	Removed bool
}

// Names returns the names of the headers that are sent, and of those that are removed.
func Names(headers []HeaderTemplate) (sent, removed []string) {
	for _, h := range headers {
		if h.Removed {
			removed = append(removed, h.Name)
		} else {
			sent = append(sent, h.Name)
		}
	}
	return sent, removed
}

// Denied describes the response to a denied request.
type Denied struct {
	Status      int
	Headers     []HeaderTemplate
	Body        Template
	ContentType string // depends on the body, unless headers name one; problem+json for the default body
	Problem     bool   // the body is the default one: application/problem+json
	Cors        []origin
	Accept      []Alternative

	// Sent lists all headers of a denial, in order: the rule's, the policy's, and those of every
	// response.
	Sent     []HeaderTemplate
	SentType string // the Content-Type; "" if Sent has one, or if there is no body

	refusesPage      bool             // `accept` names text/html, even if only to remove it
	hasPage          bool             // browsers get the default page; set in the variant for HTTP
	isNoStore        bool             // Stint adds Cache-Control: no-store
	replaced         *Denied          // the inherited HTTP denial, if a gRPC denial overrides it
	protocolVariants protocolVariants // set by DeriveVariants
	alternatives     []Denied         // by index in Accept; set in the variant for HTTP
}

// BodyText describes the body for a policy summary.
func (d *Denied) BodyText() string {
	if d.Problem {
		return "an application/problem+json body"
	}
	text := d.Body.example()
	if text == "" {
		return "no body"
	}
	size := yamlfile.Plural(len(text), "byte") + " of " + yamlfile.Printable(d.ContentType)
	if !yamlfile.Every(d.Body.Parts, func(p *Part) bool { return p.Literal != "" }) {
		return "about " + size
	}
	return size
}

// A Template is a text with `${value}` placeholders; `$${` escapes a literal `${`. Only
// attributes contain request data (attributes.go).
type Template struct {
	Text           string
	Parts          []Part
	NeedsAllLimits bool // a value refers to a limit other than the deciding one

	escaping escaping               // of attributes
	page     *htmltemplate.Template // renders an HTML body that has attributes
}

// A Part is a piece of a template: literal text, or a value if Literal is "".
type Part struct {
	Literal string
	Value   Value
	Of      LimitSelector // the limit that the value refers to
	// Attribute and Slot are the name of a ValueAttribute, and its position in Shown.
	Attribute string
	Slot      int
	At, N     int // offset and length in Template.Text
}

// parseTemplate parses a text with ${value} placeholders. If there are faults, the template
// contains only the valid parts.
func parseTemplate(text string) (Template, []yamlfile.Fault) {
	return parseWithAttributes(text, func(string) (int, bool, bool) { return 0, false, false })
}

// parseWithAttributes is parseTemplate for a policy. A built-in value hides an attribute of its name.
func parseWithAttributes(text string, attribute func(name string) (slot int, isSecret, found bool)) (Template, []yamlfile.Fault) {
	t := Template{Text: text}
	var faults []yamlfile.Fault
	from := 0 // start of the literal text that is not yet in a part
	literal := func(to int, s string) {
		if s != "" {
			t.Parts = append(t.Parts, Part{Literal: s, At: from, N: to - from})
		}
		from = to
	}
	for _, m := range templateToken.FindAllStringSubmatchIndex(text, -1) {
		literal(m[0], text[from:m[0]])
		f := yamlfile.Fault{
			At:   m[0],
			Msg:  `"${" without "}"`,
			Hint: `a value is ${limit}, ${remaining}, …; a literal "${" is written "$${"`,
		}
		switch from = m[1]; {
		case m[2] < 0:
			from = m[0]
			literal(m[1], "${")
			continue
		case m[6] == m[7]:
			from, f.Hint = m[3], `a literal "${" is written "$${"`
			if name := text[m[2]:m[3]]; slices.Contains(ValueNames(), name) {
				f.Hint = "${" + name + "}"
			}
		case m[2] < m[5]:
			name := text[m[2]:m[5]]
			v, of, wrong := valueNamed(name)
			if wrong == nil {
				t.Parts = append(t.Parts, Part{Value: v, Of: of, At: m[0], N: m[1] - m[0]})
				t.NeedsAllLimits = t.NeedsAllLimits || of != Deciding || values[v].kind == kindField
				continue
			}
			f.Msg, f.Hint = wrong.Msg, wrong.Hint
			if slot, isSecret, found := attribute(name); isSecret {
				f.Msg, f.Hint = "${"+name+"} is secret, or is read from a credential, and cannot be shown", "show an attribute that a table looks up by it"
			} else if found {
				t.Parts = append(t.Parts, Part{Value: ValueAttribute, Attribute: name, Slot: slot, At: m[0], N: m[1] - m[0]})
				continue
			}
		}
		f.N = from - m[0]
		faults = append(faults, f)
	}
	literal(len(text), text[from:])
	return t, faults
}

// templateToken matches `$${` and `${name}`. The name ends at the first character that is invalid
// in a name, so a brace of the surrounding JSON is not mistaken for a missing closing brace.
var templateToken = regexp.MustCompile(`\$\$\{|\$\{(\w*)([^{}"'$<>\n\r,;]*)(\}?)`)

// Uses reports whether the template has one of these values.
func (t *Template) Uses(these ...Value) bool {
	return slices.ContainsFunc(t.Parts, func(p Part) bool { return p.Literal == "" && slices.Contains(these, p.Value) })
}

// example returns the template with a sample value for each `${…}`.
func (t *Template) example() string {
	return yamlfile.Join(t.Parts, "", func(p *Part) string { return cmp.Or(p.Literal, values[p.Value].example) })
}

// withPlaceholders replaces each `${…}` with filler of the same length, so that the offset of a
// JSON syntax error is also valid in the template.
func (t *Template) withPlaceholders() string {
	like := [...]string{kindInteger: "1", kindDecimal: "1", kindText: "x", kindField: `"`}
	return yamlfile.Join(t.Parts, "", func(p *Part) string {
		if p.Literal != "" {
			return t.Text[p.At : p.At+p.N]
		}
		return strings.Repeat(like[values[p.Value].kind], p.N)
	})
}

// canRender reports whether all values of the template are available. Only values that select a
// specific limit can be missing.
func (t *Template) canRender(n *templateValues) bool {
	return !t.NeedsAllLimits || (n.others != nil && yamlfile.Every(t.Parts, func(p *Part) bool {
		if p.Of == Deciding {
			return true
		}
		_, ok := n.others.valuesOf(p.Of)
		return ok
	}))
}

// lacksAttribute reports whether the template shows an attribute that is absent.
func (t *Template) lacksAttribute(n *templateValues) bool {
	return slices.ContainsFunc(t.Parts, func(p Part) bool { return p.Value == ValueAttribute && len(n.shown.of(p.Slot)) == 0 })
}

// append renders the template to dst. canRender must be true.
func (t *Template) append(dst []byte, n *templateValues) []byte {
	if t.page != nil {
		return t.appendPage(dst, n)
	}
	from := len(dst)
	for i := range t.Parts {
		switch p := &t.Parts[i]; {
		case p.Literal != "" && t.escaping == inURL && i > 0 && t.Parts[i-1].Value == ValueAttribute && len(dst) > from && dst[len(dst)-1] == '/':
			dst = append(dst, strings.TrimPrefix(p.Literal, "/")...) // the attribute is empty, and // would start a host name
		case p.Literal != "":
			dst = append(dst, p.Literal...)
		case p.Value == ValueAttribute:
			dst = t.escaping.append(dst, n.shown.of(p.Slot))
		case p.Of != Deciding:
			of, _ := n.others.valuesOf(p.Of)
			dst = of.append(dst, p.Value)
		default:
			dst = n.append(dst, p.Value)
		}
	}
	return dst
}
