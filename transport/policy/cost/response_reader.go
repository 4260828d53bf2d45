package cost

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// A Reader extracts the cost from a response while its body is streamed. A body may hold many JSON
// objects, as server-sent events or as a list. The last value of a field then applies.
type Reader struct {
	body work.Body

	cost   *responseCost
	json   request.JSONReader
	slots  []int        // by index in json.Fields: the index in values
	values [][]byte     // by index in cost.Fields, or by input of the expression
	usage  *usageReader // nil: the cost is not about AI tokens
	price  priceState   // as of the last evaluation

	// cacheDoubt is what the last evaluation has assumed about cached tokens, or "".
	cacheDoubt string

	// variesWithCounts says that the last evaluation depended on a count that the response lacks.
	variesWithCounts bool

	// lacksValue says that the last Measure has not found the header or the fields that the cost reads.
	lacksValue bool

	// onlyReported keeps an evaluation from estimating the tokens that the response lacks.
	onlyReported bool
}

// usageEnvelopes are the objects that hold `usage` in the streams of Anthropic, of OpenAI's
// Responses and of Gemini's Interactions.
var usageEnvelopes = []string{"message.", "response.", "interaction."}

func NewReader(of *responseCost) *Reader {
	a := &Reader{cost: of, body: work.Body{Sent: -1}, values: make([][]byte, len(of.Fields)+len(of.Expr.Of))}
	a.json = request.JSONReader{Many: true, Sink: a}
	for i, path := range of.Fields {
		a.watchField(i, path, nil)
	}
	for i, s := range of.Expr.Of {
		switch name := of.Expr.Expr.Inputs[i].Var; {
		case name == "response.json":
			a.watchField(i, s.Name, s.Shape)
		case strings.HasPrefix(name, expr.Tokens) && a.usage == nil:
			a.usage = newUsageReader()
		}
	}
	return a
}

func (a *Reader) watchField(slot int, path string, shape *expr.Shape) {
	prefixes := []string{""}
	if strings.HasPrefix(path, "usage.") {
		prefixes = append(prefixes, usageEnvelopes...)
	}
	for _, prefix := range prefixes {
		if prefix != "" && slices.Contains(a.cost.Fields, prefix+path) {
			continue // the policy adds that field itself
		}
		a.json.Fields = append(a.json.Fields, request.WantedField{Path: prefix + path, Shape: shape})
		a.slots = append(a.slots, slot)
	}
	isTokens := strings.Contains(path, "usage") && strings.Contains(strings.ToLower(path), "token")
	if isTokens && a.usage == nil {
		a.usage = newUsageReader()
	}
}

// ReadsResponse reports whether the cost depends on anything in the response.
func (a *Reader) ReadsResponse() bool {
	e := a.cost.Expr.Expr
	return e == nil || slices.ContainsFunc(e.Inputs, func(in expr.Input) bool { return in.OfResponse() })
}

// HasFailed reports whether an AI response has an error in its body.
func (a *Reader) HasFailed() bool { return a.usage != nil && a.usage.hasFailed }

func (a *Reader) ReadsBody() bool { return a != nil && (len(a.slots) > 0 || a.usage != nil) }

// CountsTokens reports whether the cost depends on the token counts of an AI response.
func (a *Reader) CountsTokens() bool { return a != nil && a.usage != nil }

// Shortfall says why the response has not reported its tokens, in a clause about it.
func (a *Reader) Shortfall() work.Doubt {
	if a.usage.unknown != "" {
		return work.Doubt{Kind: "unknown field", Reason: a.usage.shortfall()}
	}
	return fixedDoubt(cmp.Or(a.usage.shortfall(), "lacks a value that the rule's cost reads"))
}

// Write consumes the next part of the body.
func (a *Reader) Write(part []byte) {
	if len(a.slots) > 0 {
		a.json.Write(part)
	}
	if a.usage != nil {
		a.usage.write(part)
	}
}

// Field is called by the JSON reader.
func (a *Reader) Field(path int, value []byte, exact bool) {
	_, usable := ParseHits(bytes.Trim(value, `"`))
	if a.json.Fields[path].Shape != nil {
		usable = string(value) != "null"
	}
	if slot := a.slots[path]; exact && usable {
		a.values[slot] = append(a.values[slot][:0], value...)
	}
}

// CountsSize reports whether the cost depends on the size of the response body.
func (a *Reader) CountsSize() bool { return a.cost.Size != "" }

// CountsReceived reports whether the cost depends on how much of the request's body has arrived.
func (a *Reader) CountsReceived() bool { return a.cost.awaitsSize || a.CountsTokens() }

// CountsUpload reports whether the cost depends on the size of a request body that had not arrived.
func (a *Reader) CountsUpload() bool { return a.cost.isSizeDeclared || a.cost.awaitsSize }

// Measure is Hits, with what the integration has seen of the bodies. It implements work.Meter.
func (a *Reader) Measure(status int, header func(name string) []string, body work.Body) (hits int64, reported bool) {
	a.body = body
	hits, reported = a.Hits(status, header)
	isFree := a.cost.isFreeIfAbsent && !body.IsUnanswered && len(header(a.cost.Header)) == 0
	a.lacksValue = isFree || (!reported && a.ReadsResponse() && !a.LacksOnlyPrice())
	return hits, reported
}

// Lacks implements work.Meter.
func (a *Reader) Lacks() string {
	switch {
	case !a.lacksValue:
		return ""
	case a.cost.Header != "":
		return "a number in the header " + a.cost.Header
	case len(a.cost.Fields) > 0:
		return "a number in the field " + strings.Join(a.cost.Fields, " or ")
	}
	return "a value that the rule's cost reads"
}

// Hits returns the cost of the request. If the response has not reported all of it, reported is
// false and hits is only a lower bound, which is at least the policy's default.
func (a *Reader) Hits(status int, header func(name string) []string) (hits int64, reported bool) {
	hits, reported = a.read(status, header)
	if !reported {
		hits = max(hits, int64(a.cost.minHits))
	}
	return hits, reported
}

// Delivered implements work.Meter. A prompt that has got no output costs nothing.
func (a *Reader) Delivered(status int, header func(name string) []string) int64 {
	if a.usage != nil && !a.usage.hasOutput() {
		return 0
	}
	hits, _ := a.read(status, header)
	return hits
}

// Reported implements work.Meter.
func (a *Reader) Reported(status int, header func(name string) []string) int64 {
	if a.usage == nil || a.usage.count("total", false, 0) == 0 {
		return 0
	}
	exact := *a
	exact.onlyReported = true
	hits, _ := exact.read(status, header)
	return hits
}

// read returns the cost as far as the response shows it.
func (a *Reader) read(status int, header func(name string) []string) (hits int64, reported bool) {
	switch {
	case a.cost.Size != "" && a.body.Sent >= 0:
		return a.cost.HitsOf(a.body.Sent), true
	case a.cost.Expr.Expr != nil:
		hits, reported = a.evaluate(status, header)
		hits = min(hits, int64(cmp.Or(a.cost.maxHits, transport.MaxHits)))
	case a.cost.isFreeIfAbsent && !a.body.IsUnanswered && len(header(a.cost.Header)) == 0:
		return 0, true
	case a.cost.Header != "":
		n, ok := ParseHits([]byte(strings.Trim(last(header(a.cost.Header)), `"`)))
		hits, reported = int64(n), ok
	default:
		for _, text := range a.values {
			n, ok := ParseHits(bytes.Trim(text, `"`))
			hits = min(hits+int64(n), transport.MaxHits)
			reported = reported || ok
		}
	}
	return hits, reported && !a.isTruncated()
}

// isTruncated reports whether a count in the body might have grown if the body had continued.
func (a *Reader) isTruncated() bool {
	if a.usage != nil && a.usage.preliminary && !a.usage.final {
		return true
	}
	return a.isInterrupted() && a.ReadsBody()
}

// isInterrupted reports whether the body has ended before its last event.
func (a *Reader) isInterrupted() bool {
	return a.body.Interrupted && (a.usage == nil || !a.usage.hasEnded)
}

func last(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}

// responseInputs implements expr.Values for one evaluation.
type responseInputs struct {
	*Reader
	status   int
	header   func(name string) []string
	captured []any
	// unclearAs is what the expression gets for an unclear value of the request.
	unclearAs any
	shift     tokenShift

	estimated    bool // a token count or a size was not final
	readsUnclear bool // it has read an unclear value of the request
	lacksValue   bool // it has read a header or a field that the response does not have
}

func (in *responseInputs) Value(i int) any {
	input := &in.cost.Expr.Expr.Inputs[i]
	switch {
	case input.Var == expr.Size && in.cost.awaitsSize:
		start, _ := in.captured[i].(int64)
		in.estimated = in.estimated || in.body.MayBeLonger
		return max(start, in.body.Received)
	case input.Var == expr.Size && in.cost.isSizeDeclared && in.body.BrokeOff:
		return in.body.Arrived
	case !input.OfResponse() && in.captured[i] == expr.Unclear:
		in.readsUnclear = true
		return in.unclearAs
	case !input.OfResponse():
		return in.captured[i]
	case input.Var == "response.code":
		return int64(in.status)
	case input.Var == "response.headers":
		if values := in.header(in.cost.Expr.Of[i].Name); len(values) > 0 {
			return last(values)
		}
	case input.Var == "response.json":
		if in.values[i] != nil {
			return expr.PrunedJSON(in.values[i])
		}
	default:
		isIncomplete := !in.usage.isComplete() || in.isInterrupted()
		in.estimated = in.estimated || isIncomplete
		// The model has not run for a request that the API refused.
		refused := in.status >= 400 && !in.body.Interrupted
		return in.tokens(strings.TrimPrefix(input.Var, expr.Tokens), isIncomplete && !refused && !in.onlyReported)
	}
	in.lacksValue = true
	return expr.Absent
}

// tokens returns a variable of response.tokens.
func (in *responseInputs) tokens(name string, estimate bool) int64 {
	var repeated int64
	if in.header != nil && (name == "input" || name == "total") {
		repeated, in.cacheDoubt = in.usage.cacheOverlap(last(in.header(liteLLMHeader)))
	}
	return in.usage.count(name, estimate, in.body.Received) - repeated + in.shift.of(name)
}

// Settlement returns how the current request is settled under a rule whose settlement is s, which
// may be nil. It returns s itself unless the final cost depends on values of the request.
func (c *Cost) Settlement(s *SettlementRule, l *callers.Lookup, m *pattern.Pattern) *SettlementRule {
	s = c.responseSettlement(s, l, m)
	if !l.ReliesOnDeclaredSize(&c.From) {
		return s
	}
	own := *cmp.Or(s, new(SettlementRule))
	own.Upload = c.upload(l, m)
	return &own
}

// responseSettlement is Settlement without regard to an upload that breaks.
func (c *Cost) responseSettlement(s *SettlementRule, l *callers.Lookup, m *pattern.Pattern) *SettlementRule {
	var own SettlementRule
	switch {
	case s != nil && s.Cost.requestInputs != nil:
		own = *s
	case !c.Response.Known() && l.AwaitsSize(&c.From):
		if s != nil {
			own.Outcomes = s.Outcomes
		}
		own.Cost = responseCost{Expr: c.From, minHits: c.HitsOrOne(), maxHits: c.Max, requestInputs: &c.Value}
		if isStream := l.Size().Bytes == 0; isStream { // a long body has paid for its start
			own.Unsized = c.upload(l, m)
		}
	default:
		return s
	}
	return own.withInputs(l, m)
}

// withInputs returns s with the values that its expression reads from the current request.
func (s SettlementRule) withInputs(l *callers.Lookup, m *pattern.Pattern) *SettlementRule {
	c := &s.Cost
	c.awaitsSize, c.isSizeDeclared = l.AwaitsSize(&c.Expr), l.ReliesOnDeclaredSize(&c.Expr)
	c.captured = captureInputs(l, &c.Expr, c.requestInputs, m)
	c.missingRow = l.MissingRow(&c.Expr, m)
	return &s
}

// captureInputs returns what an expression reads from the request. If a header among its inputs is
// untrusted, it also returns that without such headers.
func captureInputs(l *callers.Lookup, s *request.Source, inputs *callers.Attribute, m *pattern.Pattern) (captured [][]any) {
	capture := func() { captured = append(captured, l.CaptureInputs(s, m)) }
	capture()
	if l.IsUntrusted(inputs) {
		l.WithoutUntrusted(inputs, capture)
	}
	return captured
}

// requestPart returns the inputs that an expression reads from the request as one attribute, or nil
// if there are none.
func requestPart(d *callers.Reader, s request.Source) *callers.Attribute {
	all := s.Of
	s.Of = nil
	for i := range all {
		if !s.Expr.Inputs[i].OfResponse() {
			s.Of = append(s.Of, all[i])
		}
	}
	if len(s.Of) == 0 {
		return nil
	}
	a := d.Callers.NewAttribute(s.Name, []request.Source{s})
	d.Callers.Names.Add(a.LeafSources)
	return &a
}
