package policy

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

func (d *parser) readLimitsOrUnlimited(n *yaml.Node) (limits []transport.Limit, at []*yaml.Node, unlimited bool) {
	list := d.Items(n, "limits")
	unlimited = len(list) == 1 && list[0].Kind == yaml.ScalarNode && list[0].Value == spec.Unlimited
	if !unlimited {
		limits, list = d.readLimits(n)
	}
	return limits, list, unlimited
}

var (
	blockedLimit = bucket.Limit{Count: 1, Window: bucket.Window(time.Minute / time.Millisecond)}
	blockedCost  = cost.Cost{Hits: transport.BlockHits}
)

// limitHint returns a hint for an invalid limit that was meant to deny everything, allow everything
// or count bytes. Otherwise it returns "".
func limitHint(limit string, per spec.Subject) string {
	count, _, _ := strings.Cut(limit, "/")
	switch word := strings.ToLower(limit); {
	case count == "0" || slices.Contains([]string{"deny", "block", transport.Blocked}, word):
		return "to deny every request, use limits: " + transport.Blocked
	case slices.Contains([]string{"none", "off", "infinite", "infinity", "-1", "disabled"}, word):
		return "limits: " + spec.Unlimited
	case len(count) > 9 && strings.Trim(count, "0123456789") == "" && per == spec.PerMessage:
		return "to limit bytes, count in KB: cost: { expr: (message.size + 999) / 1000 }"
	case len(count) > 9 && strings.Trim(count, "0123456789") == "":
		return "to limit bytes, count in MB: cost: { answer: { size: MB } }"
	}
	return ""
}

func (d *parser) readLimits(n *yaml.Node) (limits []transport.Limit, at []*yaml.Node) {
	at = []*yaml.Node{}
	list := d.JoinNumbers(d.Items(n, "limits"))
	switch {
	case n.Kind == yaml.MappingNode:
		d.Errorf(n, "limits: [100/1m, 1000/1h]", "limits must be written as COUNT/WINDOW, not as a map")
		return nil, at
	case len(list) == 0:
		d.Errorf(n, "limits: 100/1m", "rule %s has an empty list of limits", yamlfile.Quote(d.rule.Name))
	case len(list) > yamlfile.MaxRuleLimits:
		d.Errorf(n, "", "rule %s has %d limits; the maximum is %d", yamlfile.Quote(d.rule.Name), len(list), yamlfile.MaxRuleLimits)
		return nil, at
	}
	for _, item := range list {
		s, ok := d.Text(item, "limits")
		if !ok {
			continue
		}
		text, distinct := cutDistinct(s)
		b, err := bucket.Parse(text)
		if bad := new(bucket.ParseError); errors.As(err, &bad) {
			fault := yamlfile.Fault{At: bad.At, N: bad.Len, Msg: bad.Msg, Hint: cmp.Or(limitHint(s, d.rule.Per), bad.Hint)}
			d.Fault(item, "limit "+yamlfile.Quote(s)+": ", fault)
			continue
		}
		if b.Unit == bucket.Values && !d.readDistinct(item, distinct) {
			continue
		}
		limit := transport.NewLimit(d.p.Name, d.rule.Name, b.In(d.p.timeZone))
		limit.PolicyZone = d.p.timeZone
		for i := range limits {
			if limits[i].Window == b.Window && limits[i].Algorithm == b.Algorithm && limits[i].Unit == b.Unit {
				where := ""
				if at[i].Line != item.Line {
					where = "; the first is on line " + strconv.Itoa(at[i].Line)
				}
				ok = d.Errorf(item, "keep one of them, or give them different windows", "%s and %s would share one counter%s", limits[i].Text, limit.Text, where)
			}
		}
		if ok {
			limits, at = append(limits, limit), append(at, item)
		}
	}
	return limits, at
}

// applyOptions copies the rule's shadow, shared and lockout settings, and countDenied, to limits.
func (r *Rule) applyOptions(limits []transport.Limit, countDenied bool) {
	for i := range limits {
		l := &limits[i]
		l.Shadow, l.CountDenied = r.Shadow, countDenied
		if r.Shared {
			l.Share()
		}
		if r.Lockout != (bucket.Lockout{}) && !l.LocksOut() && !cost.IsConcurrencyLimit(*l) {
			l.Lockout = r.Lockout
			l.Text = l.Limit.String()
		}
	}
}

// checkSharedRules rejects two shared rules that use the same counter, because a request that
// matches both would be charged twice.
func (d *parser) checkSharedRules() {
	shared := slices.DeleteFunc(slices.Clone(d.p.rules), func(r *Rule) bool { return !r.Shared })
	for i, r := range shared {
		for _, o := range shared[:i] {
			sameKey := anyEqual(r.Keys, o.Keys, slices.Equal[callers.Key])
			if sameKey && anyEqual(r.AllLimits(), o.AllLimits(), func(a, b transport.Limit) bool { return a.Scope == b.Scope }) {
				d.Errorf(r.At.Name, "", "shared rules %s and %s have the same key, window and algorithm, "+
					"so they would share one counter: merge them, or change one window",
					yamlfile.Quote(o.Name), yamlfile.Quote(r.Name))
			}
		}
	}
}

func anyEqual[T any](a, b []T, equal func(a, b T) bool) bool {
	return slices.ContainsFunc(a, func(x T) bool { return slices.ContainsFunc(b, func(y T) bool { return equal(x, y) }) })
}

// distinctWord precedes the attribute whose distinct values a limit counts.
const distinctWord = "distinct"

// cutDistinct removes the attribute from a limit such as `5/1h distinct email`. attribute is "" if
// there is none.
func cutDistinct(limit string) (rest, attribute string) {
	words := strings.Fields(limit)
	at := slices.Index(words, distinctWord) + 1
	if at == 0 || at == len(words) || strings.Contains(words[at], "=") {
		return limit, ""
	}
	return strings.Join(slices.Delete(slices.Clone(words), at, at+1), " "), words[at]
}

// readDistinct resolves the attribute whose distinct values a limit counts. A rule can have only
// one, because its limits are decided in one check.
func (d *parser) readDistinct(item *yaml.Node, name string) bool {
	if name == "" {
		return d.Errorf(item, "5/1h distinct email", "distinct requires the attribute whose distinct values are counted")
	}
	a, found := d.Attribute(&yaml.Node{Kind: yaml.ScalarNode, Value: name, Line: item.Line, Column: item.Column}, distinctWord)
	if before := d.rule.Distinct.Parts; found && len(before) > 0 && before[0] != a {
		return d.Errorf(item, "move one of the limits to a separate rule", "a rule can count the distinct values of only one attribute")
	} else if found {
		d.rule.Distinct.Parts = callers.Key{a}
	}
	return found
}
