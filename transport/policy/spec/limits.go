package spec

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file has the ways in which a rule states its limits.

// Unlimited is the value of `limits` that applies no limit. It is also the text of a limit that an override has
// removed for a caller. Such a limit has no counter.
const Unlimited = "unlimited"

// An Override replaces a rule's limits for some callers.
type Override struct {
	Match  []callers.Condition
	Limits []transport.Limit // empty if the caller is unlimited
	Until  time.Time         // zero if it never expires
}

// A Quota is a limit whose COUNT comes with the request, because the gateway knows it:
//
//	limits: { from: quota, at_most: 10000/1m, else: 100/1m }
//
//	the request says    its limit is  if its header is not trusted
//	nothing, or "many"  100/1m        100/1m
//	50                  50/1m         50/1m
//	5000                5000/1m       100/1m
//	50000               10000/1m      100/1m
//	0                   blocked       blocked
//
// `else` is the rule's own limit. It has the same window and algorithm, so the counter carries over
// when a caller's COUNT changes.
type Quota struct {
	From   int             // the attribute with the COUNT
	AtMost transport.Limit // `at_most`
}

// A Renewal makes the monthly limits of a rule start on each caller's billing day:
//
//	renews_on: billing_day
//
// The day is not part of a counter's identity, and a counter stores when its window ends. So a
// change of the day neither loses the count nor moves the end of the current window.
type Renewal struct {
	From int // the attribute that has the day
}

// A Fairness divides the limits of a rule among the tenants that share a key:
//
//	fair: { by: tenant, weight: weight, headroom: 25% }
//
// The policy only names the tenant of a check. The key's holder decides (package table).
type Fairness struct {
	By       callers.Alternative // of one attribute
	Weight   int                 // the attribute with the weight, or NoWeight
	Headroom bucket.Headroom
}

// NoWeight is the Weight of a Fairness under which all tenants are equal.
const NoWeight = -1

// Attributes returns the attributes that f reads. f may be nil.
func (f *Fairness) Attributes() []int {
	switch {
	case f == nil:
		return nil
	case f.Weight == NoWeight:
		return f.By.Parts
	}
	return []int{f.By.Parts[0], f.Weight}
}

func (r *Rule) AllLimits() []transport.Limit {
	all := slices.Clone(r.Limits)
	for i := range r.Overrides {
		all = append(all, r.Overrides[i].Limits...)
	}
	return all
}

// LimitTexts returns a text such as `5/1m, 100/1d`.
func LimitTexts(limits []transport.Limit) string {
	return yamlfile.Join(limits, ", ", func(l *transport.Limit) string { return l.Text })
}

// OutlastsLockout reports whether a limit can still be used up when its first lockout ends.
func OutlastsLockout(l bucket.Limit) bool {
	if !l.LocksOut() || l.Lockout.Resets() {
		return false
	}
	wait := l.Window.Micros()
	if l.Algorithm == bucket.TokenBucket {
		wait /= bucket.Instant(l.Count)
	}
	return wait > l.Lockout.After(1).Micros()
}

// SharedLimits returns the rule's own limits that regions count together, in order and in their canonical form.
func (r *Rule) SharedLimits() (texts []string) {
	for _, l := range r.Limits {
		isFair := r.Fair != nil && l.CanBeFair()
		if (l.Unit == bucket.Hits || l.Unit == bucket.Requests) && !isFair && r.Regions != LocalRegion {
			texts = append(texts, l.Limit.String())
		}
	}
	slices.Sort(texts)
	return texts
}
