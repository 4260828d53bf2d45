package response

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
	"go.yaml.in/yaml/v4"
)

type Value uint8

const (
	ValueLimit Value = iota
	ValueRemaining
	ValueCurrent
	ValueWindow
	ValueReset
	ValueResetUnix
	ValueResetTime
	ValueRetryAfter
	ValueRetryAfterMs
	ValueRetryAfterDate
	ValueRule
	ValueRateLimit
	ValueRateLimitPolicy
	ValueCount
)

// A valueKind says where a value may stand.
type valueKind uint8

const (
	kindInteger valueKind = iota // a number; in JSON with or without quotes
	kindText                     // a text; in JSON only between quotes
	kindField                    // a structured field; it has quotes of its own, so it would break a JSON body
)

var values = [ValueCount]struct {
	name    string
	kind    valueKind
	example string // replaces the value while a template is checked
	ofLimit bool   // each limit has one, so `${name/1h}` and `${name/login}` are possible
	meaning string // what it tells the caller
}{
	ValueLimit:           {"limit", kindInteger, "100", true, "the number of requests allowed per window"},
	ValueRemaining:       {"remaining", kindInteger, "0", true, "the number of requests remaining"},
	ValueCurrent:         {"current", kindInteger, "100", true, "the number of requests counted in the current window"},
	ValueWindow:          {"window", kindInteger, "60", false, "the length of the window in seconds"},
	ValueReset:           {"reset", kindInteger, "30", true, "the seconds until more quota is available"},
	ValueResetUnix:       {"reset_unix", kindInteger, "1612197198", true, "when more quota is available, as a Unix timestamp"},
	ValueResetTime:       {"reset_time", kindText, "2021-02-01T16:33:18.000Z", true, "when more quota is available"},
	ValueRetryAfter:      {"retry_after", kindInteger, "30", false, "the seconds to wait before the next request"},
	ValueRetryAfterMs:    {"retry_after_ms", kindInteger, "30000", false, "the milliseconds to wait before the next request"},
	ValueRetryAfterDate:  {"retry_after_date", kindText, "Mon, 01 Feb 2021 16:33:18 GMT", false, "when to send the next request"},
	ValueRule:            {"rule", kindText, "rule", false, "the name of the limit that applied"},
	ValueRateLimit:       {"ratelimit", kindField, `"rule";a=0;w=30;r=0;t=30`, false, "the status of each limit, in the format of the IETF draft “RateLimit header fields for HTTP”"},
	ValueRateLimitPolicy: {"ratelimit_policy", kindField, `"rule";q=100;w=60`, false, "the limits, in the format of the IETF draft “RateLimit header fields for HTTP”"},
}

// Meaning says what a value tells the caller.
func (v Value) Meaning() string { return values[v].meaning }

// ValueNames returns the names that `${…}` may have, in the order of the table in docs/responses.md.
func ValueNames() []string {
	names := make([]string, ValueCount)
	for v := range values {
		names[v] = values[v].name
	}
	return names
}

// valueNamed returns the value that a text between `${` and `}` stands for, and the limit that it
// is about.
func valueNamed(text string) (v Value, of LimitSelector, wrong *yamlfile.Fault) {
	name, which, picked := strings.Cut(text, "/")
	i := slices.Index(ValueNames(), name)
	switch {
	case i < 0:
		return 0, of, &yamlfile.Fault{Msg: "unknown value ${" + text + "}", Hint: unknownValueHint(text)}
	case !picked:
		return Value(i), of, nil
	case !values[i].ofLimit:
		return 0, of, &yamlfile.Fault{Msg: "${" + text + "}: " + name + " is not a per-limit value", Hint: "${remaining" + text[len(name):] + "}"}
	}
	of, wrong = parseSelector(name, which)
	return Value(i), of, wrong
}

// calendarUnits has the windows that other limiters name in words.
var calendarUnits = map[string]string{"second": "1s", "minute": "1m", "hour": "1h", "day": "1d", "week": "1w", "month": "month", "year": "365d"}

// requestDataNames are values that other products fill with what the caller sent.
var requestDataNames = []string{"path", "uri", "url", "method", "host", "query", "ip", "client_ip", "remote_addr", "user", "key", "token", "request_id", "id", "trace_id", "header", "email"}

const requestDataHint = "templates cannot include request data"

// unknownValueHint returns what to write instead of an unknown value.
func unknownValueHint(text string) string {
	name := strings.ToLower(strings.TrimSpace(text))
	if i := strings.LastIndexByte(name, '_'); i > 0 {
		base, unit := slices.Index(ValueNames(), name[:i]), calendarUnits[name[i+1:]]
		if base >= 0 && values[base].ofLimit && unit != "" {
			return "${" + name[:i] + "/" + unit + "}"
		}
	}
	all := "; there are: " + strings.Join(ValueNames(), ", ")
	switch {
	case name == "origin":
		return "denied: { cors: [https://app.example.com] } echoes the origins that you list"
	case slices.Contains(requestDataNames, name):
		return requestDataHint + all
	}
	return cmp.Or(yamlfile.DidYouMean(name, ValueNames()), strings.TrimPrefix(all, "; "))
}

// templateValues has the values for the templates of one answer.
type templateValues struct {
	of     [ValueCount]int64 // moments are Unix seconds, and lengths seconds from now
	rule   string
	never  bool     // the request will not pass later either
	others *Decided // has the state of every limit; nil: no template needs it
}

func (n *templateValues) append(dst []byte, v Value) []byte {
	switch {
	case values[v].kind == kindInteger:
		return strconv.AppendInt(dst, n.of[v], 10)
	case v == ValueResetTime:
		return time.Unix(n.of[ValueResetUnix], 0).UTC().AppendFormat(dst, "2006-01-02T15:04:05.000Z")
	case v == ValueRetryAfterDate:
		return time.Unix(n.of[v], 0).UTC().AppendFormat(dst, http.TimeFormat)
	case v == ValueRule:
		return append(dst, n.rule...)
	case n.others != nil:
		return n.others.appendField(dst, v)
	}
	return dst
}

// A LimitSelector says which limit a value is about, if that is not the deciding one. `${remaining/1h}` is
// about the limit with this window, `${remaining/tokens}` about that of the rule tokens, and
// `${remaining/tokens-*}` about all rules whose names begin so.
type LimitSelector struct {
	Window bucket.Window
	Rule   string // "": the window counts
}

// Deciding is the pick of values that do not name a limit.
var Deciding LimitSelector

func (p LimitSelector) Matches(l *transport.Limit) bool {
	if p.Rule == "" {
		return l.Window == p.Window && l.Unit != bucket.Places
	}
	return p.MatchesRule(l.Rule)
}

func (p LimitSelector) MatchesRule(rule string) bool {
	beginning, isWildcard := strings.CutSuffix(p.Rule, "*")
	return rule == p.Rule || (isWildcard && strings.HasPrefix(rule, beginning))
}

// parseSelector reads what follows the slash in `${remaining/1h}`. value is what stands before it. What
// looks like a window is one.
func parseSelector(value, which string) (LimitSelector, *yamlfile.Fault) {
	if limit, err := bucket.Parse("1/" + which + " fixed_window"); err == nil {
		return LimitSelector{Window: limit.Window}, nil
	}
	name := strings.TrimSuffix(which, "*")
	letter := strings.ContainsFunc(name, func(r rune) bool { return r >= 'a' && r <= 'z' })
	if calendarUnits[which] == "" && letter && yamlfile.IsRuleName(name) {
		return LimitSelector{Rule: which}, nil
	}
	msg, hint := yamlfile.Quote(which)+" is not a window", "write the window as in limits: ${"+value+"/1h}"
	if unit := calendarUnits[which]; unit != "" {
		hint = "${" + value + "/" + unit + "}"
	} else if strings.Contains(which, "*") {
		msg = "the wildcard must come last; it matches all rules with that prefix"
		hint = "${" + value + "/" + strings.Trim(which, "*-") + "-*}"
	}
	return Deciding, &yamlfile.Fault{Msg: "${" + value + "/" + which + "}: " + msg, Hint: hint}
}

// A ValueUse is a place in the file where a template has a value.
type ValueUse struct {
	In *yaml.Node
	Part
}
