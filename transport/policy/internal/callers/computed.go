package callers

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/internal/expr"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
	"go.yaml.in/yaml/v4"
)

// This file reads expressions, and gives them the values that they name. A condition that is an expression is an attribute without a name, which is true or
// false. So whatever holds for attributes that cannot be read, and for headers that anybody may send, holds for expressions.

// sourceOf says which source reads each map of package expr.
var sourceOf = map[string]request.SourceKind{"request.headers": request.FromHeader, "request.query": request.FromQuery, "request.cookies": request.FromCookie,
	"request.form": request.FromForm, "request.json": request.FromJSON,
	"response.headers": request.FromHeader, "response.json": request.FromJSON}

func (d *Reader) Expression(n *yaml.Node, what string, kind expr.Kind) (s request.Source, ok bool) {
	text, ok := d.Text(n, what)
	if !ok {
		return s, false
	}
	e, fault := d.language.Compile(text, kind, d.Callers.AttributeNames())
	if fault != nil {
		return s, d.Fault(n, what+": ", *fault)
	}
	s = request.Source{Kind: request.FromExpr, Name: text, Expr: e}
	for _, in := range e.Inputs {
		of := request.Source{Kind: request.FromRequest, Name: in.Var}
		if kind, ok := sourceOf[in.Var]; ok {
			of = request.Source{Kind: kind, Name: in.Name, Shape: in.Shape}
			of.FindHeader()
		} else if at, found := d.attribute(in.Var); found {
			d.Callers.Attributes[at].Inner = true
			of = request.Source{Kind: request.FromAttribute, Name: in.Var, Attribute: at}
		}
		s.Of = append(s.Of, of)
	}
	return s, true
}

func (d *Reader) condition(n *yaml.Node) []Condition {
	s, ok := d.Expression(n, "when", expr.Condition)
	if !ok {
		return nil
	}
	a := d.Callers.NewAttribute(strings.Join(strings.Fields(s.Name), " "), []request.Source{s})
	a.Computed, a.Compared, a.MadeUp = true, true, yamlfile.Every(a.Places, isMadeUp)
	d.Callers.Attributes, d.NameAt, d.Used = append(d.Callers.Attributes, a), append(d.NameAt, n), append(d.Used, true)
	last := len(d.Callers.Attributes) - 1
	return []Condition{{Attribute: last, Values: []string{"true"}, Matchers: []Matcher{d.Callers.matcher(last, "true")}}}
}

// places returns the sources from which a value is read in the end: those that an expression names, and those of the attributes in it.
func (p *Config) places(sources []request.Source) (list []request.Source) {
	for _, s := range sources {
		switch s.Kind {
		case request.FromExpr:
			list = append(list, p.places(s.Of)...)
		case request.FromAttribute, request.FromTable:
			list = append(list, p.Attributes[s.Attribute].Places...)
		default:
			list = append(list, s)
		}
	}
	return list
}

type inputs struct {
	*Lookup
	of        []request.Source
	m         *pattern.Pattern
	unclaimed bool // headers that anybody may have sent are absent
}

// compute returns the value of an expression, or of a table. unclear: it depends on something that cannot be read.
func (l *Lookup) compute(a *Attribute, s *request.Source, m *pattern.Pattern) (out []byte, unclear bool) {
	if s.Kind == request.FromTable {
		return l.listed(s, m)
	} else if s.Kind != request.FromExpr {
		return nil, false
	}
	out, err := s.Expr.Run(&inputs{l, s.Of, m, false}, nil)
	if err == nil && a.Computed && l.IsClaim(a) {
		var without []byte
		without, err = s.Expr.Run(&inputs{l, s.Of, m, true}, nil)
		return out, err != nil || !bytes.Equal(without, out)
	}
	return out, err != nil
}

func (in *inputs) Value(i int) any {
	l, s := in.Lookup, &in.of[i]
	absent := any("")
	if s.Shape != nil {
		absent = expr.Absent
	}
	switch s.Kind {
	case request.FromAttribute:
		text, _, ok := l.Value(s.Attribute, in.m)
		if in.unclaimed && l.IsClaim(&l.Attributes[s.Attribute]) {
			return absent
		} else if !ok && l.IsUnclear(s.Attribute) {
			return expr.Unclear
		}
		return string(text)
	case request.FromRequest:
		switch s.Name {
		case "request.method":
			return l.Matched.Method
		case "request.host":
			return strings.ToLower(pattern.PlainHost(l.Matched.Host))
		case "request.path":
			if path, whole := l.Matched.Path(); whole {
				return path
			}
			return expr.Unclear
		case "source.address":
			if ip := l.ClientIP.Address(l.Request); ip.IsValid() {
				return caller.PlainAddr(ip).String()
			}
			return absent
		}
		return time.UnixMicro(int64(l.Now)).UTC()
	case request.FromHeader:
		if in.unclaimed && isOfGateway(s) {
			return absent
		}
	}
	given, ok := l.Request.Given(s.Name) // as the native API names it
	isJSON := s.Shape != nil && (!ok || json.Valid([]byte(given)))
	if !ok {
		from := len(l.Text)
		l.Text, ok = l.Read(l.Text, s, in.m)
		given, l.Text = string(l.Text[from:]), l.Text[:from]
	}
	switch {
	case ok && isJSON:
		return expr.JSON(given)
	case ok:
		return given
	case l.IsSent(s):
		return expr.Unclear
	}
	return absent
}

func (l *Lookup) ShownInputs(s *request.Source, m *pattern.Pattern) string {
	in := &inputs{l, s.Of, m, false}
	return yamlfile.Join(s.Expr.Inputs, ", ", func(of *expr.Input) string {
		i := slices.IndexFunc(s.Expr.Inputs, func(o expr.Input) bool { return o.Text() == of.Text() })
		if s.Of[i].Kind == request.FromAttribute {
			return l.Shown(s.Of[i].Attribute, m)
		}
		return expr.Shown(of.Text(), in.Value(i))
	})
}
