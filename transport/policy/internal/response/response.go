// Package response reads what a policy sends, and writes it: headers, bodies, and the numbers in them.
package response

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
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

// DefaultDenied is the answer to a denied request if the policy has no `denied`. appendProblem
// writes its body.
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

// endHeader ends a header whose value is the rest of a.text.
func (a *Answer) endHeader(name string) {
	a.Headers, a.ends = append(a.Headers, Header{Name: name}), append(a.ends, len(a.text))
}

func (a *Answer) addHeader(name, value string) {
	a.text = append(a.text, value...)
	a.endHeader(name)
}

// resolveHeaderValues converts all values to strings with a single allocation.
func (a *Answer) resolveHeaderValues() {
	text, from := string(a.text), 0
	for i, to := range a.ends {
		a.Headers[i].Value = text[from:to]
		from = to
	}
}

// A Reader reads what a policy sends.
type Reader struct {
	*yamlfile.Decoder
	IsAttribute func(name string) bool
	Uses        []ValueUse // all values in templates
}

// A HeaderTemplate is one header of an answer. A removed one (`~`) removes the header of an outer
// level.
type HeaderTemplate struct {
	Name    string
	Value   Template
	Removed bool
}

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

type Denied struct {
	Status      int
	Headers     []HeaderTemplate
	Body        Template
	ContentType string // depends on the body, unless headers name one; problem+json for the default body
	Problem     bool   // the body is the default one: application/problem+json
	Cors        []origin

	// Sent has all headers of a denial, in order: those of the rule, of the policy, and of every
	// answer.
	Sent     []HeaderTemplate
	SentType string // the Content-Type; "" if Sent has one, or if there is no body

	replaced         *Denied          // the denial for HTTP that one for gRPC has replaced; nil: none
	protocolVariants protocolVariants // set by DeriveForms
}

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

// A Template is a text with `${value}` in it. `$${` stands for `${`. No value has anything that the
// caller sent. So a template can neither show a key nor be changed by a caller.
type Template struct {
	Text           string
	Parts          []Part
	NeedsAllLimits bool // a part is not only about the deciding limit
}

// A Part of a template is a literal text, or a value if literal is "".
type Part struct {
	Literal string
	Value   Value
	Of      LimitSelector // the limit that the value is about
	At, N   int           // the place in the text of the template
}

// parseTemplate reads a text with ${value} in it. With mistakes, the template has only what could
// be read, without unknown values.
func parseTemplate(text string) (Template, []yamlfile.Fault) {
	t := Template{Text: text}
	var faults []yamlfile.Fault
	from := 0 // where the literal text begins that is not in a part yet
	literal := func(to int, s string) {
		if s != "" {
			t.Parts = append(t.Parts, Part{Literal: s, At: from, N: to - from})
		}
		from = to
	}
	for _, m := range templateToken.FindAllStringSubmatchIndex(text, -1) {
		literal(m[0], text[from:m[0]])
		f := yamlfile.Fault{At: m[0], Msg: `"${" without "}"`, Hint: `a value is ${limit}, ${remaining}, …; a literal "${" is written "$${"`}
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
			v, of, wrong := valueNamed(text[m[2]:m[5]])
			if wrong == nil {
				t.Parts = append(t.Parts, Part{Value: v, Of: of, At: m[0], N: m[1] - m[0]})
				t.NeedsAllLimits = t.NeedsAllLimits || of != Deciding || values[v].kind == kindField
				continue
			}
			f.Msg, f.Hint = wrong.Msg, wrong.Hint
		}
		f.N = from - m[0]
		faults = append(faults, f)
	}
	literal(len(text), text[from:])
	return t, faults
}

// templateToken matches `$${` and `${name}`. The name ends at the first character that no name has. So
// a brace of the JSON around it is not taken for the missing one.
var templateToken = regexp.MustCompile(`\$\$\{|\$\{(\w*)([^{}"'$<>\n\r,;]*)(\}?)`)

// Uses reports whether the template has one of these values.
func (t *Template) Uses(these ...Value) bool {
	return slices.ContainsFunc(t.Parts, func(p Part) bool { return p.Literal == "" && slices.Contains(these, p.Value) })
}

// example returns the template with an example for each `${…}`.
func (t *Template) example() string {
	return yamlfile.Join(t.Parts, "", func(p *Part) string { return cmp.Or(p.Literal, values[p.Value].example) })
}

// withPlaceholders returns the template with something of the same length for each `${…}`. So a mistake in
// its JSON has the same place in both.
func (t *Template) withPlaceholders() string {
	like := [...]string{kindInteger: "1", kindText: "x", kindField: `"`}
	return yamlfile.Join(t.Parts, "", func(p *Part) string {
		if p.Literal != "" {
			return t.Text[p.At : p.At+p.N]
		}
		return strings.Repeat(like[values[p.Value].kind], p.N)
	})
}

// canRender reports whether the numbers have all values of the template. Only those of a certain limit
// may be missing.
func (t *Template) canRender(n *templateValues) bool {
	return !t.NeedsAllLimits || (n.others != nil && yamlfile.Every(t.Parts, func(p *Part) bool {
		if p.Of == Deciding {
			return true
		}
		_, ok := n.others.valuesOf(p.Of)
		return ok
	}))
}

// append appends the template with the numbers of a decision. They must be known.
func (t *Template) append(dst []byte, n *templateValues) []byte {
	for i := range t.Parts {
		switch p := &t.Parts[i]; {
		case p.Literal != "":
			dst = append(dst, p.Literal...)
		case p.Of != Deciding:
			of, _ := n.others.valuesOf(p.Of)
			dst = of.append(dst, p.Value)
		default:
			dst = n.append(dst, p.Value)
		}
	}
	return dst
}
