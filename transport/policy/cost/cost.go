// Package cost determines what a request costs, which response statuses count, and the final cost
// that a response reports.
package cost

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file computes a request's cost under a rule. A caller must not be able to lower its cost
// with a value that only the application can parse, so an unclear value costs `max`. Without that, its cost is unbounded.

// A Cost is the `cost` field of a rule. The zero Cost is one hit.
type Cost struct {
	Hits uint32         // the fixed or default cost; 0 means 1
	From request.Source // From.Name is "" if the cost is not read from the request
	// Value is the attribute that reads From. It is named after its source, which is how the native
	// API supplies it.
	Value     callers.Attribute
	Max       uint32        // 0: no bound
	ByPattern []patternCost // the highest matching cost applies

	Response responseCost // where the response reports the final cost
}

type patternCost struct {
	Pattern pattern.Pattern
	Hits    uint32
}

func (c *Cost) HitsOrOne() uint32 { return max(c.Hits, 1) }

// An Assessment is the cost of one request.
type Assessment struct {
	Hits uint32
	// IsAssumed means that Hits stands in for a value that cannot be read.
	IsAssumed bool
	// IsUnbounded means that there is no `max` for that value. Hits is then the default, which may be far too low.
	IsUnbounded bool
}

func (a Assessment) exceeds(other Assessment) bool {
	return !other.IsUnbounded && (a.IsUnbounded || a.Hits > other.Hits)
}

// Assess returns the cost of the current request. m is the pattern that matched, or nil.
func (c *Cost) Assess(l *callers.Lookup, m *pattern.Pattern) Assessment {
	if c.From.Name == "" {
		return Assessment{Hits: c.fixedHits(l)}
	}
	highest := c.ofReadings(l, m)
	if c.From.Expr != nil && l.IsUntrusted(&c.Value) {
		l.WithoutUntrusted(&c.Value, func() {
			if trusted := c.ofReadings(l, m); trusted.exceeds(highest) {
				highest = trusted
			}
		})
	}
	lacksSize := l.LackedSize && c.From.Expr.Reads(expr.Size)
	highest.IsAssumed = highest.IsAssumed || lacksSize
	return highest
}

// ofReadings returns the highest cost over the readings of the path and the methods that a POST names, because an
// expression may read request.path and request.method.
func (c *Cost) ofReadings(l *callers.Lookup, m *pattern.Pattern) Assessment {
	highest := c.asSent(l, m)
	if !c.Value.DependsOnPath {
		return highest
	}
	matched := l.Matched
	for i := range l.Targets {
		t := &l.Targets[i]
		if t == matched || (m != nil && m.MatchURL(t, l.IgnoreCase) == pattern.Unmatched) {
			continue
		}
		l.Matched = t
		other := c.asSent(l, m)
		isPlausible := !other.IsAssumed || t.Method != matched.Method // //rows/5 has no number where /rows/5 has one
		if isPlausible && other.exceeds(highest) {
			highest = other
		}
	}
	l.Matched = matched
	return highest
}

// asSent returns the cost that the request states.
func (c *Cost) asSent(l *callers.Lookup, m *pattern.Pattern) Assessment {
	hits, ok, partial := c.read(l, m)
	_, given := l.Request.Given(c.From.Name)
	misspelled := !given && !yamlfile.Every(c.Value.LeafSources, l.IsNamedExactly)
	untrusted := c.From.Expr == nil && l.IsUntrusted(&c.Value)
	switch {
	case !ok:
		return Assessment{Hits: cmp.Or(c.Max, c.HitsOrOne()), IsAssumed: true, IsUnbounded: c.Max == 0}
	case hits == 0:
		return Assessment{Hits: c.HitsOrOne()}
	case partial || misspelled || untrusted:
		hits = max(hits, c.HitsOrOne()) // an application that finds no value takes its own default
	}
	if c.Max > 0 {
		hits = min(hits, c.Max)
	}
	return Assessment{Hits: hits}
}

// read returns the value of the cost's source, or 0 if it is absent. ok is false if it is unclear.
// partial reports that an expression has left out an absent operand.
func (c *Cost) read(l *callers.Lookup, m *pattern.Pattern) (hits uint32, ok, partial bool) {
	if c.From.Expr != nil && c.From.Name == expr.MessageSize { // without CEL, which costs as much as the check: see `bench messages`
		return uint32(min(l.MessageSize, transport.MaxHits)), true, false
	}
	if _, given := l.Request.Given(c.From.Name); c.From.Expr != nil && !given {
		result, err := l.Estimate(&c.From, m)
		if len(result.Text) == 0 {
			return 0, err == nil, false
		}
		hits, ok = ParseHits(result.Text)
		return hits, ok, result.Partial
	}
	if c.From.Kind == request.FromHeader && l.Request.Header == nil {
		if given, _ := l.Request.GivenHeader(c.From.Name); strings.TrimSpace(given) != "" {
			hits, ok = ParseHits([]byte(given))
			return hits, ok, false
		}
	}
	v := callers.AttributeValue{State: request.Absent}
	l.ReadAttribute(&v, &c.Value, m)
	if v.State == request.Present {
		hits, ok = ParseHits(l.Text[v.From:])
		return hits, ok, false
	}
	return 0, !v.IsUnclear() && !l.IsSent(&c.Value.Sources[0]), false
}

// fixedHits returns a cost that is not read from the request.
func (c *Cost) fixedHits(l *callers.Lookup) uint32 {
	if len(c.ByPattern) == 0 {
		return c.HitsOrOne()
	}
	return c.OfPath(l).Highest
}

// Prices are what the patterns of a cost say about a request. None is higher than the one before it.
type Prices struct {
	Highest uint32 // over all interpretations and spellings of the path, and all methods that a POST may name
	AsSent  uint32 // without other spellings
	Certain uint32 // also without unclear methods
}

// OfPath returns the costs by pattern. A respelled path keeps the cost that it has as it was sent, unless that of the
// pattern is higher. A route with a price of its own is no spelling of another.
func (c *Cost) OfPath(l *callers.Lookup) (p Prices) {
	for r := range l.Targets {
		t := &l.Targets[r]
		asSent, highest := c.ofTarget(t, l.IgnoreCase)
		if t.IsRespelled {
			t.AsSent(func() { asSent, _ = c.ofTarget(t, l.IgnoreCase) })
			asSent = min(asSent, highest)
		}
		p.Highest, p.AsSent = max(p.Highest, highest), max(p.AsSent, asSent)
		if !t.IsMethodUnclear {
			p.Certain = max(p.Certain, asSent)
		}
	}
	return p
}

// ofTarget returns the cost of one interpretation, without other spellings and with them.
func (c *Cost) ofTarget(t *pattern.Target, ignoreCase yamlfile.Switch) (asSent, highest uint32) {
	var respelled uint32
	hasOwnPrice := false
	for i := range c.ByPattern {
		switch price := &c.ByPattern[i]; price.Pattern.Match(t, ignoreCase) {
		case pattern.Exact:
			asSent, hasOwnPrice = max(asSent, price.Hits), hasOwnPrice || price.Pattern.IsWholeRoute()
		case pattern.Respelled:
			respelled = max(respelled, price.Hits)
		case pattern.Unmatched:
		}
	}
	if asSent == 0 && !t.IsRespelled {
		asSent = c.HitsOrOne()
	}
	if hasOwnPrice {
		return asSent, asSent
	}
	return asSent, max(asSent, respelled)
}

// Problem tells a client why its cost cannot be read. It names no header or expression, which may be internal.
func (c *Cost) Problem() string {
	const prefix = "the cost of the request cannot be read: "
	switch c.From.Kind {
	case request.FromQuery:
		return prefix + "send the query parameter " + c.From.Name + " once, as a number that is not negative"
	case request.FromJSON, request.FromForm:
		return prefix + "send a well-formed body that has the field " + c.From.Name + " once, as a number that is not negative"
	}
	return prefix + "check its numbers, and the format, the length and the compression of its body"
}

// The functions below parse the `cost` field:

type costNodes struct {
	*Cost
	kind           expr.Kind  // of an expression
	from, hits     *yaml.Node // the nodes of the source and of the default, for error positions
	hasZeroDefault bool
}

// CostFields is the map form of `cost`. It omits bearer and cookie, which are secret.
var CostFields = []yamlfile.Field[*callers.Reader, *costNodes]{
	costSource(request.FromHeader).
		Doc("A request header that your gateway sets."),
	costSource(request.FromQuery).
		Doc("A query parameter."),
	costSource(request.FromJSON).
		Doc("A field of a JSON request body: `email`, or `meta.key` for a nested field."),
	costSource(request.FromForm).
		Doc("A field of a URL-encoded or multipart form."),
	costSource(request.FromExpr).
		Doc("A CEL expression that computes the cost, such as `size(items(request.json.to))`."),
	yamlfile.MapKey("default", func(d *callers.Reader, c *costNodes, key, val *yaml.Node) {
		c.hits, c.hasZeroDefault = val, val.Kind == yaml.ScalarNode && val.Value == "0"
		if !c.hasZeroDefault {
			c.Cost.Hits = readHits(d, val, "default")
		}
	}).Takes(schema.AnyOf(hitsSchema, schema.Exactly(0))).
		Doc("The cost if the value is absent or 0. With `answer: { header: … }`, 0 makes a response without that header free. " +
			"Default: 1."),
	yamlfile.MapKey("max", func(d *callers.Reader, c *costNodes, key, val *yaml.Node) { c.Max = readHits(d, val, "max") }).
		Takes(hitsSchema).
		Doc("The maximum cost of a request. An unreadable value costs `max`. Without `max`, such a request is refused with status 400."),
	yamlfile.MapKey("answer", readResponseCost).Takes(yamlfile.Object(responseCostFields).WithEntries(1, 1)).
		Doc("Where to read the actual cost in your API's response: a `header`, a `json` field, the body's `size` in B, KB, KiB, MB " +
			"or MiB, or an `expr`. The other fields provide the estimate that is reserved until then."),
}

func costSource(kind request.SourceKind) yamlfile.Field[*callers.Reader, *costNodes] {
	read := func(d *callers.Reader, c *costNodes, key, val *yaml.Node) { c.readSource(d, kind, key, val) }
	return yamlfile.MapKey(request.SourceKinds[kind], read).Takes(schema.Text)
}

func (cost *Cost) Read(d *callers.Reader, kind expr.Kind, limits []transport.Limit, key, val *yaml.Node) {
	c := &costNodes{Cost: cost, kind: kind, hits: val}
	switch {
	case val.Kind != yaml.MappingNode:
		c.Cost.Hits = readHits(d, val, "cost")
	case hasPattern(val):
		c.readPatterns(d, val)
	default:
		yamlfile.Fields(d, val, "cost", CostFields, c)
		if c.Response.Known() {
			c.Response.minHits = c.Cost.Hits
		}
		c.Response.isFreeIfAbsent = c.hasZeroDefault
		// A caller can keep a body from being read, for example by asking for another encoding.
		if c.hasZeroDefault && c.Response.Header == "" {
			d.Errorf(c.hits, "use exempt for requests that cost nothing", "default 0 requires a cost from a response header, such as answer: { header: X-Cost }")
		}
		if c.from == nil && !c.Response.Known() && !d.Problems.Err() {
			d.Errorf(key, "cost: { header: X-Cost }", "cost is missing a source")
		}
		if c.Max > 0 && c.Cost.Hits > c.Max {
			d.Errorf(c.hits, "", "default %d is greater than max %d", c.Cost.Hits, c.Max)
		}
	}
	for i := range limits {
		if l := &limits[i]; l.Unit == bucket.Hits && c.HitsOrOne() > l.Max() {
			d.At(yamlfile.Warning, c.hits, "", "%s denies every request, because a request costs %d", l.Text, c.HitsOrOne())
			break
		}
	}
}

func hasPattern(n *yaml.Node) (matchesStatus bool) {
	for i := 0; i < len(n.Content); i += 2 {
		matchesStatus = matchesStatus || strings.Contains(n.Content[i].Value, "/")
	}
	return matchesStatus
}

func (c *costNodes) readPatterns(d *callers.Reader, n *yaml.Node) {
	d.Entries(n, "cost", "pattern ", func(key, val *yaml.Node) {
		switch {
		case key.Value == "default":
			c.Cost.Hits, c.hits = readHits(d, val, "default"), val
		case key.Value == "answer":
			d.Errorf(key, "write a separate rule for each pattern",
				"cost: answer cannot be combined with patterns: a rule has one response cost and one estimate")
		case !strings.Contains(key.Value, "/"):
			d.Errorf(key, "",
				"cost: %s cannot be combined with patterns: a cost depends on either the path or another part of the request",
				yamlfile.Quote(key.Value))
		default:
			if p, ok := pattern.Read(d.Decoder, key, "cost"); ok {
				c.ByPattern = append(c.ByPattern, patternCost{p, readHits(d, val, "cost")})
			}
		}
	})
}

func (c *costNodes) readSource(d *callers.Reader, kind request.SourceKind, key, val *yaml.Node) {
	if c.from != nil {
		d.Errorf(key, "", "%s and %s are mutually exclusive: a cost has one source", c.from.Value, key.Value)
		return
	}
	c.from = key
	s, ok := request.Source{Kind: kind}, false
	if kind == request.FromExpr {
		s, ok = d.Expression(val, key.Value, c.kind)
	} else {
		s.Name, ok = d.Text(val, key.Value)
		ok = ok && d.SourceName(&s, val)
	}
	if ok {
		c.Cost.From, c.Value = s, d.Callers.NewAttribute(s.Name, []request.Source{s})
	}
}

func readHits(d *callers.Reader, n *yaml.Node, what string) uint32 {
	s, ok := d.Text(n, what)
	if !ok {
		return 0
	}
	v, err := strconv.ParseUint(s, 10, 32)
	if err != nil || v == 0 {
		hint := strings.NewReplacer(",", "", "_", "", " ", "").Replace(s)
		if n, err := strconv.ParseUint(hint, 10, 32); s == "0" {
			hint = "use exempt for requests that cost nothing"
		} else if err != nil || n == 0 {
			hint = ""
		}
		d.Errorf(n, hint, "%s %s: must be an integer from 1 to %d", what, yamlfile.Quote(s), transport.MaxHits)
		return 0
	}
	return uint32(v)
}

// Public describes the cost for published documentation, as a suffix to the limit. It returns ""
// for one hit.
func (c *Cost) Public() string {
	if a := &c.Response; a.Known() {
		what := "the amount reported in its response"
		if a.Size != "" {
			what = "1 per " + a.Size + " of its response"
		} else if len(a.Fields) == 1 { // headers are not named, because they may be internal
			what = "the value of " + a.Fields[0] + " in its response"
		} else if len(a.Fields) > 1 {
			what = "the sum of " + strings.Join(a.Fields, " and ") + " in its response"
		}
		if a.isFreeIfAbsent {
			what += ", or nothing if it reports none"
		}
		if estimate, ok := strings.CutPrefix(c.publicEstimate(), "; a request costs "); ok {
			what += ", initially estimated as " + estimate
		}
		return "; a request costs " + what
	}
	return c.publicEstimate()
}

func (c *Cost) publicEstimate() string {
	switch {
	case c.Estimate() == "":
		return ""
	case len(c.ByPattern) > 0:
		of := yamlfile.Join(c.ByPattern, ", ", func(c *patternCost) string { return fmt.Sprintf("%d for %s", c.Hits, c.Pattern.Public()) })
		return fmt.Sprintf("; a request costs %s, otherwise %d", of, c.HitsOrOne())
	case c.From.Name == "":
		return fmt.Sprintf("; a request costs %d", c.Hits)
		// Gateway headers are internal, and an expression may name one.
	case c.From.Kind == request.FromHeader || c.From.Kind == request.FromExpr:
		return "; some requests cost more than 1"
	}
	return fmt.Sprintf("; a request costs the value of its %s, or %d if that is absent", c.From.Name, c.HitsOrOne())
}

// Text returns the cost for the table of `stint policy check`, or "" for one hit.
func (c *Cost) Text() string {
	if c.Response.Known() {
		return fmt.Sprintf("final cost from response %s; initially %s", c.Response.text(), cmp.Or(c.Estimate(), "costs 1"))
	}
	return c.Estimate()
}

// Estimate describes the cost that is known before the response, or returns "" for one hit.
func (c *Cost) Estimate() string {
	switch {
	case len(c.ByPattern) > 0:
		of := yamlfile.Join(c.ByPattern, ", ", func(c *patternCost) string {
			return fmt.Sprintf("%d for %s", c.Hits, yamlfile.Printable(c.Pattern.Text))
		})
		return fmt.Sprintf("costs %s, else %d", of, c.HitsOrOne())
	case c.From.Name == "" && c.HitsOrOne() == 1:
		return ""
	case c.From.Name == "":
		return fmt.Sprintf("costs %d", c.Hits)
	}
	s := fmt.Sprintf("costs the value of %s %s, else %d", request.SourceKinds[c.From.Kind], yamlfile.Printable(c.From.Name), c.HitsOrOne())
	if c.Max > 0 {
		s += fmt.Sprintf(", at most %d", c.Max)
	}
	return s
}

func (c *Cost) Explained(l *callers.Lookup, m *pattern.Pattern) string {
	s := ""
	if c.Estimate() != "" {
		price := c.Assess(l, m)
		s = fmt.Sprintf("; costs %d", price.Hits)
		if price.IsUnbounded {
			s = "; has no max for the unreadable cost"
		}
		if from := c.From; from.Name != "" {
			s += " from " + request.SourceKinds[from.Kind] + " " + from.Name
			if from.Expr != nil {
				s += " (" + l.DescribeInputs(&from, m) + ")"
			}
		}
	}
	if fromResponse := &c.Response; fromResponse.Known() {
		s += "; final cost from response " + fromResponse.text()
	}
	return s
}
