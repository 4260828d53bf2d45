package overrides

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// An AmountPattern matches the names of one limit of Python's limits, whatever its amount. That library has the
// amount in the name, so a deploy turns search/5/1/hour into search/8/1/hour. The zero value matches nothing.
type AmountPattern struct{ head, tail string }

var nameWithAmount = regexp.MustCompile(`^(.*/)\d+(/\d+/(?:second|minute|hour|day|month|year)(?: \S+)?)$`)

// AmountPatternOf returns the zero value unless the name of a rule has an amount.
func AmountPatternOf(rule string) AmountPattern {
	if m := nameWithAmount.FindStringSubmatch(rule); m != nil {
		return AmountPattern{m[1], m[2]}
	}
	return AmountPattern{}
}

// Matches is on the path of a check.
func (p AmountPattern) Matches(rule string) bool {
	rest, hasHead := strings.CutPrefix(rule, p.head)
	amount, hasTail := strings.CutSuffix(rest, p.tail)
	return p.head != "" && hasHead && hasTail && amount != "" && strings.Trim(amount, "0123456789") == ""
}

// periods are those of Python's limits.
var periods = map[string]time.Duration{
	"second": time.Second, "minute": time.Minute, "hour": time.Hour,
	"day": 24 * time.Hour, "month": 30 * 24 * time.Hour, "year": 360 * 24 * time.Hour,
}

// turns is the number of counters that the Python storage has for a sliding window counter.
const turns = 4

// declaredWindow returns the window of a sliding window counter of Python's limits, or 0 for any other limit. The
// storage keeps search/5/1/hour in counters of two hours and 0 to 3 ms, so only the rule's name has its window.
func declaredWindow(l *transport.Limit) bucket.Window {
	rest, period := cutLastSegment(l.Rule)
	period, _, _ = strings.Cut(period, " ")
	if l.Policy != codekey.Policy || periods[period] == 0 {
		return 0
	}
	_, multiple := cutLastSegment(rest)
	n, _ := strconv.Atoi(multiple)
	declared := bucket.Window(int64(n) * periods[period].Milliseconds())
	if l.Window < 2*declared || l.Window >= 2*declared+turns {
		return 0
	}
	return declared
}

// AsDeclared returns a rule's limits as an operator knows them. A sliding window counter is one limit.
func AsDeclared(rule []transport.Limit) []transport.Limit {
	if len(rule) == 0 || declaredWindow(&rule[0]) == 0 {
		return rule
	}
	l := rule[0]
	l.Window = declaredWindow(&l)
	l.Text = l.Limit.String()
	return []transport.Limit{l}
}

func cutLastSegment(name string) (before, last string) {
	at := strings.LastIndexByte(name, '/')
	return name[:max(at, 0)], name[at+1:]
}
