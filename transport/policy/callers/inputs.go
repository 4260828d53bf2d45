package callers

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// inputs supplies a request's values to an expression. It implements expr.Values.
type inputs struct {
	*Lookup
	source *request.Source
	m      *pattern.Pattern
	// settlesSize says that the expression is evaluated again when the request has ended, so the
	// start of a body can stand for its size.
	settlesSize bool
}

// Evaluate evaluates the expression of a source for the current request.
func (l *Lookup) Evaluate(s *request.Source, m *pattern.Pattern) (expr.Result, error) {
	return s.Expr.Run(&inputs{Lookup: l, source: s, m: m})
}

// Estimate is Evaluate for a cost.
func (l *Lookup) Estimate(s *request.Source, m *pattern.Pattern) (expr.Result, error) {
	return s.Expr.Run(&inputs{Lookup: l, source: s, m: m, settlesSize: l.SeesEnd})
}

// AwaitsSize reports whether a source reads a size that is known only when the request has ended.
func (l *Lookup) AwaitsSize(s *request.Source) bool {
	return l.SeesEnd && l.scope == wholeRequest && s.Expr.Reads(expr.Size) && l.Size().Certainty == request.AtLeast
}

// ReliesOnDeclaredSize reports whether a source reads a size that is lower if the upload breaks, in an
// integration that would see that.
func (l *Lookup) ReliesOnDeclaredSize(s *request.Source) bool {
	return l.SeesEnd && l.scope == wholeRequest && s.Expr.Reads(expr.Size) && l.MayArriveShort()
}

// CaptureInputs returns the values that an expression reads from the request, by input, for an
// evaluation after the request is gone. The inputs from the response are nil.
func (l *Lookup) CaptureInputs(s *request.Source, m *pattern.Pattern) []any {
	in := inputs{Lookup: l, source: s, m: m, settlesSize: true}
	values := make([]any, len(s.Of))
	for i := range values {
		if s.Expr.Inputs[i].OfResponse() {
			continue
		}
		values[i] = in.Value(i)
		if text, ok := values[i].(string); ok { // it may point into the integration's buffer
			values[i] = strings.Clone(text)
		}
	}
	return values
}

func (in *inputs) Value(i int) any {
	s := &in.source.Of[i]
	switch s.Kind {
	case request.FromAttribute:
		return in.attribute(s, &in.source.Expr.Inputs[i])
	case request.FromRequest:
		if in.isOutOfScope(s) {
			return expr.Unclear
		}
		return in.builtIn(s.Name)
	case request.FromSize:
		if in.isOutOfScope(s) {
			return expr.Unclear
		}
		return in.size()
	}
	if given, ok := in.given(s); ok {
		if s.Shape != nil && json.Valid([]byte(given)) {
			return expr.JSON(given)
		}
		return absentIfEmpty(given) // the native API turns null into the empty string
	}
	l := in.Lookup
	from := len(l.Text)
	text, ok := l.Read(l.Text, s, in.m)
	value := string(text[from:])
	l.Text = text[:from]
	switch {
	case ok && s.Shape != nil:
		return expr.PrunedJSON(value)
	case ok:
		return value
	case l.isOutOfScope(s) || l.IsSent(s):
		return expr.Unclear
	}
	return expr.Absent
}

func (in *inputs) size() any {
	switch size := in.Size(); {
	case size.Certainty == request.Exact, size.Certainty == request.AtLeast && in.settlesSize:
		return size.Bytes
	case size.Certainty == request.NotReported:
		return expr.Absent
	}
	return expr.Unclear
}

func absentIfEmpty(s string) any {
	if s == "" {
		return expr.Absent
	}
	return s
}

func (in *inputs) attribute(s *request.Source, input *expr.Input) any {
	l, index, wantsText := in.Lookup, s.Attribute, input.Unhashed || s.AsSent
	text, _, ok := l.Value(index, in.m)
	v := &l.Values[index]
	switch {
	case !ok && l.IsUnclear(index):
		return expr.Unclear
	case !ok:
		return expr.Absent
	case wantsText && v.raw < v.From:
		return string(l.Text[v.raw:v.From])
	case wantsText && caller.IsHashed(string(text)): // an operator has named the caller by its hash
		return expr.Unclear
	case input.AsTime:
		if at, isDate := l.timeOf(index, text); isDate {
			return at
		}
	}
	return string(text)
}

// builtIn returns a variable such as request.method.
func (in *inputs) builtIn(name string) any {
	switch name {
	case "request.method":
		return absentIfEmpty(in.Matched.Method)
	case "request.host":
		return absentIfEmpty(strings.ToLower(pattern.PlainHost(in.Matched.Host)))
	case "request.path":
		if path, whole := in.Matched.SpellingFor(in.source.Name).Path(); whole {
			return path
		}
		return expr.Unclear
	case expr.MessageSize:
		return in.MessageSize
	case expr.URI:
		if in.Matched.SpellingFor(in.source.Name) != in.Matched {
			return request.AliasOf(in.Request)
		}
		return absentIfEmpty(in.Request.URI)
	case "source.address":
		ip := in.ClientIP.Address(in.Request)
		if given, ok := in.Request.Given("ip"); ok {
			ip = caller.ParseAddr(strings.TrimSpace(given))
		} else if in.scope == namedCaller {
			ip = in.address
		}
		if !ip.IsValid() {
			return expr.Absent
		}
		return caller.PlainAddr(ip).String()
	}
	return time.UnixMicro(int64(in.Now)).UTC()
}

// given returns a value that a check supplies by name. A check has no headers, so it may name a
// header in any case, or by an attribute that is nothing but that header.
func (in *inputs) given(s *request.Source) (string, bool) {
	r := in.Request
	if value, ok := r.Given(s.Name); ok || s.Kind != request.FromHeader || r.Header != nil {
		return value, ok
	}
	if value, ok := r.GivenHeader(s.Name); ok {
		return value, true
	}
	for i := range in.Attributes {
		a := &in.Attributes[i]
		if len(a.Sources) != 1 || a.Sources[0].Kind != request.FromHeader || a.Sources[0].Name != s.Name || a.Sources[0].Scheme != "" {
			continue
		}
		if value, ok := r.Given(a.Name); ok {
			return value, true
		}
	}
	return "", false
}

// DescribeInputs formats the inputs of an expression for display, without secrets.
func (l *Lookup) DescribeInputs(s *request.Source, m *pattern.Pattern) string {
	in := &inputs{Lookup: l, source: s, m: m}
	var shown []string
	for i := range s.Of {
		of, input := &s.Of[i], &s.Expr.Inputs[i]
		value := in.Value(i)
		_, isText := value.(string)
		text := expr.Describe(input, value)
		if of.Kind == request.FromAttribute {
			text = l.Describe(of.Attribute, m)
		} else if isText && (of.IsCredentialHeader || yieldsCredential(of)) {
			text = input.Text() + " is present"
		}
		if !slices.Contains(shown, text) {
			shown = append(shown, text)
		}
	}
	return strings.Join(shown, ", ")
}
