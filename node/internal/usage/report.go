package usage

import (
	"math"
	"slices"
	"time"
)

// MaxEntries is how many keys a report has at most.
const MaxEntries = 1000

// A Report is the traffic of the last minute.
type Report struct {
	Seconds float64 `json:"seconds"`
	Allowed int64   `json:"allowed"` // of all keys
	Denied  int64   `json:"denied"`
	Entries []Entry `json:"entries"` // the heaviest first
	// Unseen is an upper bound for the requests of any key without an entry.
	Unseen     int64 `json:"unseen,omitempty"`
	UnseenHits int64 `json:"unseen_hits,omitempty"`
	// Rules are the totals of all rules since their nodes started, sorted by name. The difference
	// of two reports is the load between them.
	Rules []RuleTotal `json:"rules"`
	// Requests counts each request once, unlike Allowed and Denied.
	Requests Requests `json:"requests"`
}

// Report returns the heaviest keys of the last minute. If of is not nil, it selects the keys.
func (r *Recorder) Report(now time.Time, of func(key string) bool) Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	present := r.currentLocked(now)
	recent := NewTotal(0)
	began := r.began
	for i := range r.ended {
		// Rotate may be a little late.
		if s := &r.ended[i]; now.Sub(s.Begins) <= (recentSlices+1)*SliceTime+SliceTime/2 {
			recent.Add(&s.Sums)
			if s.Begins.Before(began) {
				began = s.Begins
			}
		}
	}
	recent.Add(&present.Sums)
	s := recent.Sums(math.MaxInt)
	if of != nil {
		s.Entries = slices.DeleteFunc(s.Entries, func(e Entry) bool { return !of(e.Key) })
	}
	s.Cut(MaxEntries)
	out := Report{
		Seconds:    now.Sub(began).Seconds(),
		Entries:    s.Entries,
		Unseen:     s.Unseen,
		UnseenHits: s.UnseenHits,
		Rules:      addRules(r.totals, present.Rules),
		Requests:   r.requests.since(began),
	}
	for i := range s.Rules {
		out.Allowed += s.Rules[i].Allowed
		out.Denied += s.Rules[i].Denied
	}
	return out
}

// Merge adds up the reports of several nodes for display.
func Merge(reports []Report) (out Report) {
	recent := NewTotal(0)
	recent.useMinRemaining = true
	var since [][]RuleTotal
	readable := FindReadableKeys(func(yield func(string, Rule) bool) {
		for i := range reports {
			for _, e := range reports[i].Entries {
				if !yield(e.Key, e.Rule) {
					return
				}
			}
		}
	})
	for i := range reports {
		r := reports[i]
		r.Entries = slices.Clone(r.Entries)
		readable.Rename(r.Entries)
		out.Requests.add(r.Requests)
		out.Seconds = max(out.Seconds, r.Seconds)
		out.Allowed += r.Allowed
		out.Denied += r.Denied
		recent.Add(&Sums{Entries: r.Entries, Unseen: r.Unseen, UnseenHits: r.UnseenHits})
		since = append(since, r.Rules)
	}
	s := recent.Sums(MaxEntries)
	for i := range s.Entries {
		s.Entries[i].Counts = s.Entries[i].Counts.Shown()
	}
	out.Allowed, out.Denied = max(out.Allowed, 0), max(out.Denied, 0)
	// A key may have nothing but a correction of a request before the last minute.
	out.Entries = slices.DeleteFunc(s.Entries, func(e Entry) bool { return e.Counts == Counts{} && e.Error == 0 })
	out.Unseen, out.UnseenHits = s.Unseen, s.UnseenHits
	out.Rules = addRules(since...)
	return out
}
