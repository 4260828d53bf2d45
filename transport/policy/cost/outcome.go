package cost

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/work"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// Outcomes selects the response statuses that count. The zero Outcomes counts all of them.
type Outcomes struct {
	Statuses []string // 401, or 4xx for 400 to 499
	Not      bool     // count every status except Statuses
	Clear    []string // these statuses reset the counter
	// NoReserve spends hits only after the response, instead of reserving them before the request.
	NoReserve bool
}

// CountUnknown reports whether a request counts whose outcome is unknown, because its client left.
// What it has reserved stays spent, unless the policy exempts the status 499 by name.
func (o *Outcomes) CountUnknown() bool {
	isExempt := o.Not && slices.Contains(o.Statuses, strconv.Itoa(grpcstatus.ClientClosed))
	return !o.NoReserve && !isExempt
}

func (o *Outcomes) Count(status int) bool {
	return len(o.Statuses) == 0 || matchesStatus(o.Statuses, status) != o.Not
}

// Lists reports whether a status is named among those that count.
func (o *Outcomes) Lists(status int) bool { return !o.Not && matchesStatus(o.Statuses, status) }

// Clears reports whether a response with this status resets the counter.
func (o *Outcomes) Clears(status int) bool { return matchesStatus(o.Clear, status) }

// ReadsStatus reports whether the status of a response makes any difference.
func (o *Outcomes) ReadsStatus() bool { return len(o.Statuses) > 0 || len(o.Clear) > 0 }

func matchesStatus(statuses []string, status int) bool {
	var buffer [20]byte
	digits := strconv.AppendInt(buffer[:0], int64(status), 10)
	return slices.ContainsFunc(statuses, func(listed string) bool {
		return listed == string(digits) || (len(digits) == 3 && listed[0] == digits[0] && listed[1:] == "xx")
	})
}

// A responseCost describes where a response reports the final cost. With the zero value, the
// estimate is final.
type responseCost struct {
	Header string
	Fields []string // JSON paths, such as usage.total_tokens, whose values are summed
	Size   string   // the unit in which the body's size is counted
	Expr   request.Source

	minHits        uint32             // the default cost, charged if the response reports none
	isFreeIfAbsent bool               // a response without Header costs nothing, because the default is 0
	requestInputs  *callers.Attribute // what Expr reads from the request; nil: nothing
	captured       [][]any            // those values, as sent and without untrusted headers (see Cost.Settlement)
	missingRow     string             // see callers.Lookup.MissingRow
	awaitsSize     bool               // the captured request.size is only that of the body's start
	isSizeDeclared bool               // the captured request.size is too high if the upload breaks
	maxHits        uint32             // 0: no bound
}

func (c *responseCost) Known() bool {
	return c.Header != "" || len(c.Fields) > 0 || c.Size != "" || c.Expr.Expr != nil
}

// MaxHits returns the most that a request costs, or 0 if there is no bound.
func (c *responseCost) MaxHits() uint32 { return c.maxHits }

// IsInHeaders reports whether the cost is known when the response starts.
func (c *responseCost) IsInHeaders() bool {
	if c.Expr.Expr == nil {
		return c.Header != ""
	}
	return !c.awaitsSize && !slices.ContainsFunc(c.Expr.Expr.Inputs, func(in expr.Input) bool {
		return in.OfResponse() && in.Var != "response.code" && in.Var != "response.headers"
	})
}

// sizes maps units to bytes. A hit is one unit, so an ordinary 32-bit counter can count petabytes
// in MB.
var sizes = map[string]int64{"B": 1, "KB": 1e3, "KiB": 1 << 10, "MB": 1e6, "MiB": 1 << 20}

// HitsOf returns the cost of a body of this size, rounded up to whole units.
func (c *responseCost) HitsOf(bytes int64) int64 {
	return min((bytes+sizes[c.Size]-1)/sizes[c.Size], transport.MaxHits)
}

func (c *responseCost) text() string {
	switch {
	case c.isFreeIfAbsent:
		return "header " + yamlfile.Printable(c.Header) + ", or 0 without it"
	case c.Header != "":
		return "header " + yamlfile.Printable(c.Header)
	case c.Size != "":
		return "size in " + c.Size
	case c.Expr.Name != "":
		return "expr " + yamlfile.Printable(c.Expr.Name)
	}
	return "json " + yamlfile.Printable(strings.Join(c.Fields, " + "))
}

// A SettlementRule describes how a request is settled once its response is known. Rules with equal
// settlement share one value, so that their limits can go in one check.
type SettlementRule struct {
	Outcomes Outcomes
	Cost     responseCost
	Upload   *Upload // nil unless the estimate of one request relies on its declared length
	// Unsized is nil unless the cost of one request is in the size of a stream, of which nothing has been read.
	Unsized  *Upload
	Spelling *work.Spelling // nil unless the rule or the price of one request relies on another spelling
}

// Refundable returns what a settlement may refund.
func (s *SettlementRule) Refundable() bucket.Refundable {
	switch {
	case len(s.Outcomes.Statuses) > 0 || (s.Spelling != nil && s.Spelling.HitsAsSent == 0):
		return bucket.RefundableAll
	case s.Cost.Known() || s.Upload != nil || s.Spelling != nil:
		return bucket.RefundableHits
	}
	return bucket.RefundableNothing
}

// Text returns a canonical form that is equal for equivalent settlement rules.
func (s *SettlementRule) Text() string {
	return fmt.Sprint(s.Cost.text(), s.Outcomes.Explained(), "; at least ", s.Cost.minHits)
}

func IsConcurrencyLimit(l transport.Limit) bool { return l.Unit == bucket.Slots }

func HasConcurrencyLimit(limits []transport.Limit) bool {
	return slices.ContainsFunc(limits, IsConcurrencyLimit)
}

// WithoutConcurrencyLimits returns the limits that a door can enforce without seeing the end of a
// request. fewer reports whether any were removed.
func WithoutConcurrencyLimits(limits []transport.Limit) (left []transport.Limit, fewer bool) {
	if !HasConcurrencyLimit(limits) {
		return limits, false
	}
	return slices.DeleteFunc(slices.Clone(limits), IsConcurrencyLimit), true
}

// The functions below parse the fields that depend on the response:
//	outcomes: [401, 403]                       only these statuses count
//	outcomes: { not: 5xx }                     all but these
//	outcomes: { count: 401, clear: 200 }       a 200 resets the count of 401s
//	outcomes: { count: 404, reserve: false }   counted after the response only
//	cost: { …, answer: { header: X-Tokens } }  the response reports the final cost
//	cost: { …, answer: { json: usage.total_tokens } }
//	cost: { …, answer: { size: KB } }          as many KB as were sent
//	cost: { …, answer: { expr: "response.json.usage.total_tokens * 2" } }

func (o *Outcomes) Read(d *callers.Reader, val *yaml.Node) {
	if val.Kind != yaml.MappingNode {
		o.readStatuses(d, val, &o.Statuses)
	} else if seen := yamlfile.Fields(d, val, "outcomes", outcomeFields, o); len(seen) == 0 && !d.Problems.Err() {
		d.Errorf(val, "outcomes: { not: 5xx }", "outcomes must specify which response statuses count")
	}
	if o.NoReserve && len(o.Statuses) == 0 && !d.Problems.Err() {
		d.Errorf(val, "outcomes: { count: 404, reserve: false }", "outcomes: reserve needs count or not, to say which statuses count")
	}
	any := false
	for status := 200; status <= 599; status++ {
		any = any || o.Count(status)
		if o.Count(status) && o.Clears(status) {
			d.Errorf(val, "outcomes: { count: 401, clear: 200 }", "outcomes: status %d would both count and reset the counter", status)
			break
		}
	}
	if !any {
		d.Errorf(val, "", "outcomes excludes every status, so the rule would limit nothing")
	}
}

var outcomeFields = []yamlfile.Field[*callers.Reader, *Outcomes]{
	yamlfile.MapKey("count", func(d *callers.Reader, o *Outcomes, key, val *yaml.Node) { o.readStatuses(d, val, &o.Statuses) }).
		Takes(statusesSchema).
		Doc("Count responses with these status codes."),
	yamlfile.MapKey("not", func(d *callers.Reader, o *Outcomes, key, val *yaml.Node) {
		if len(o.Statuses) > 0 {
			d.Errorf(key, "", "outcomes: count and not are mutually exclusive")
		}
		o.Not = true
		o.readStatuses(d, val, &o.Statuses)
	}).Takes(statusesSchema).
		Doc("Count all responses except those with these status codes."),
	yamlfile.MapKey("clear", func(d *callers.Reader, o *Outcomes, key, val *yaml.Node) { o.readStatuses(d, val, &o.Clear) }).
		Takes(statusesSchema).
		Doc("Responses with these status codes reset the caller's counters for this rule."),
	yamlfile.MapKey("reserve", func(d *callers.Reader, o *Outcomes, key, val *yaml.Node) {
		reserves := true
		d.Flag(val, "reserve", &reserves)
		o.NoReserve = !reserves
	}).Takes(schema.Flag).
		Doc("With `false`, a request counts only after its response, so requests in flight use none of the limit. Default: `true`."),
}

func (o *Outcomes) readStatuses(d *callers.Reader, n *yaml.Node, to *[]string) {
	for n, s := range d.Texts(n, "outcomes", "omit outcomes to count every response") {
		if isStatus(&s) {
			*to = append(*to, strings.ToLower(s))
			continue
		}
		hint := "outcomes: [401, 403], outcomes: 4xx, or outcomes: { not: 5xx }"
		list := strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(" ,;|/", r) })
		if len(list) > 1 && yamlfile.Every(list, isStatus) {
			hint = "[" + strings.Join(list, ", ") + "]"
		}
		d.Errorf(n, hint, "outcomes: %s is not a status from 200 to 599 or a class from 2xx to 5xx", yamlfile.Quote(s))
	}
}

var statuses = regexp.MustCompile(`^[2-5](\d\d|[xX][xX])$`)

func isStatus(s *string) bool { return statuses.MatchString(*s) }

var responseCostFields = []yamlfile.Field[*callers.Reader, *responseCost]{
	yamlfile.TextKey("header", func(d *callers.Reader, c *responseCost, val *yaml.Node, name string) {
		if s := (request.Source{Kind: request.FromHeader, Name: name}); d.SourceName(&s, val) {
			c.Header = s.Name
		}
	}).
		Doc("A response header."),
	yamlfile.MapKey("json", func(d *callers.Reader, c *responseCost, key, val *yaml.Node) {
		for n, s := range d.Texts(val, "json", "json: usage.total_tokens") {
			isName := func(name *string) bool { return *name != "" && len(*name) <= callers.MaxFieldName }
			switch {
			case !callers.PlainPath(d.Decoder, yamlfile.Error, n, s):
			case !yamlfile.Every(strings.Split(s, "."), isName):
				d.Errorf(n, "json: usage.total_tokens",
					"json %s: must be field names of 1 to %d bytes, separated by dots", yamlfile.Quote(s),
					callers.MaxFieldName)
			case slices.Contains(c.Fields, s):
				d.Errorf(n, "", "json: %s is listed twice and would be added twice", yamlfile.Quote(s))
			default:
				c.Fields = append(c.Fields, s)
			}
		}
	}).Takes(schema.OneOrMore(schema.Text, schema.Unbounded)).
		Doc("A field of a JSON response or of the events in a stream, such as usage.total_tokens. The values of a list of fields are " +
			"summed."),
	yamlfile.MapKey("size", func(d *callers.Reader, c *responseCost, key, val *yaml.Node) {
		units := slices.Sorted(maps.Keys(sizes))
		if i := d.OneOf(val, "size", units...); i >= 0 {
			c.Size = units[i]
		}
	}).Takes(schema.Words("B", "KB", "KiB", "MB", "MiB")).
		Doc("The unit in which to count the bytes sent. A partial unit is rounded up."),
	yamlfile.MapKey("expr", func(d *callers.Reader, c *responseCost, key, val *yaml.Node) {
		c.Expr, _ = d.Expression(val, "expr", expr.ResponseHits)
		c.requestInputs = requestPart(d, c.Expr)
	}).Takes(schema.Text).
		Doc("A CEL expression that can use response.code, response.headers, response.json, response.tokens, the request and " +
			"attributes."),
}

func readResponseCost(d *callers.Reader, c *costNodes, key, val *yaml.Node) {
	seen := yamlfile.Fields(d, val, "answer", responseCostFields, &c.Cost.Response)
	if len(seen) > 1 {
		d.Errorf(cmp.Or(seen["json"], seen["size"], seen["expr"]), "",
			"%s are mutually exclusive: a cost has one source", strings.Join(slices.Sorted(maps.Keys(seen)), " and "))
	}
	if len(seen) == 0 && !d.Problems.Err() {
		d.Errorf(key, "answer: { json: usage.total_tokens }", "answer is missing a source")
	}
}

// Public describes the counted statuses for published documentation, as a suffix to the limit. It
// returns "" if all count.
func (o *Outcomes) Public() string {
	return o.text(" or ", "only responses with status %s count", "responses with status %s do not count",
		"a response with status %s resets the count")
}

func (o *Outcomes) Explained() string {
	text := o.text(", ", "counts only status %s", "counts every status except %s", "reset by status %s")
	if o.NoReserve {
		text += "; counted after the response"
	}
	return text
}

// text formats the statuses with the given separator and format strings.
func (o *Outcomes) text(between, count, not, clear string) string {
	if len(o.Statuses) == 0 {
		return ""
	} else if o.Not {
		count = not
	}
	text := "; " + fmt.Sprintf(count, strings.Join(o.Statuses, between))
	if len(o.Clear) > 0 {
		text += "; " + fmt.Sprintf(clear, strings.Join(o.Clear, between))
	}
	return text
}

// ParseHits reads a number that is not negative. It rounds up, and returns at most transport.MaxHits.
func ParseHits(text []byte) (hits uint32, ok bool) {
	const maxLen = 64
	text = bytes.TrimSpace(text)
	if digits := len(bytes.Trim(text, "0123456789")) == 0; digits && len(text) > maxLen {
		return transport.MaxHits, true
	} else if len(text) > maxLen || len(bytes.Trim(text, "0123456789.eE+-")) > 0 { // only Go parses 0x10, 1_000 or Inf
		return 0, false
	}
	f, err := strconv.ParseFloat(string(text), 64)
	if (err != nil && !math.IsInf(f, 1)) || math.Signbit(f) {
		return 0, false
	}
	return uint32(min(math.Ceil(f), transport.MaxHits)), true
}
