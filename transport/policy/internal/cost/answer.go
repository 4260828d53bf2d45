package cost

import (
	"bytes"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/expr"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
)

// A Reader finds what an answer says about its cost. JSON is read while it passes by. A stream of server-sent events has many JSON texts, one after the
// other, and some APIs send a list of objects instead. There the last value counts: providers repeat it, and it grows.
type Reader struct {
	request.JSONReader
	of     *answerCost
	values [][]byte // by path
	Sent   int64    // bytes of the body; -1: not known
	status int
	header func(name string) []string
}

func NewReader(of *answerCost) *Reader {
	a := &Reader{of: of, Sent: -1, JSONReader: request.JSONReader{Many: true}}
	for _, path := range of.Fields {
		a.Fields = append(a.Fields, request.Wanted{Path: path})
	}
	for _, s := range of.Expr.Of {
		if s.Kind == request.FromJSON {
			a.Fields = append(a.Fields, request.Wanted{Path: s.Name, Shape: s.Shape})
		}
	}
	a.Sink, a.values = a, make([][]byte, len(a.Fields))
	return a
}

func (a *Reader) ReadsBody() bool { return a != nil && len(a.Fields) > 0 }

func (a *Reader) Field(path int, value []byte, exact bool) {
	if _, isNumber := ParseHits(bytes.Trim(value, `"`)); exact && (isNumber || a.Fields[path].Shape != nil && string(value) != "null") {
		a.values[path] = append(a.values[path][:0], value...)
	}
}

// Hits returns what the request has cost. ok is false if the answer does not say it.
func (a *Reader) Hits(status int, header func(name string) []string) (hits int64, ok bool) {
	a.status, a.header = status, header
	if a.of.Expr.Expr != nil {
		text, err := a.of.Expr.Expr.Run(a, nil)
		n, ok := ParseHits(text)
		return int64(n), ok && err == nil
	}
	if a.of.Size != "" && a.Sent >= 0 {
		return a.of.HitsOf(a.Sent), true
	}
	texts := a.values
	if a.of.Header != "" {
		texts = [][]byte{[]byte(a.last(a.of.Header))}
	}
	for _, text := range texts {
		n, isNumber := ParseHits(bytes.Trim(text, `"`))
		hits, ok = min(hits+int64(n), transport.MaxHits), ok || isNumber
	}
	return hits, ok
}

func (a *Reader) last(header string) string {
	if values := a.header(header); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

func (a *Reader) Value(input int) any {
	switch s := &a.of.Expr.Of[input]; s.Kind {
	case request.FromHeader:
		return a.last(s.Name)
	case request.FromJSON:
		if text := a.values[slices.Index(a.Fields, request.Wanted{Path: s.Name, Shape: s.Shape})]; text != nil {
			return expr.JSON(text)
		}
		return expr.Absent
	}
	return int64(a.status)
}
