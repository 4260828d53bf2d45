package knownrules

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
)

const (
	// RecordEvery is how often to call Catalog.Record.
	RecordEvery = time.Second
	// renewEvery is how far the LastUsed of a record may be behind.
	renewEvery = 10 * time.Minute
	// minMemory keeps a quiet rule listed, so that an operator can still name it.
	minMemory = 24 * time.Hour
	// maxRecords bounds the records, except for the first variant of each rule. maxDirect bounds those of direct checks.
	maxRecords = 4000
	maxDirect  = 256
)

// A Catalog connects what one node has seen with what the cluster knows. It is safe for concurrent use.
type Catalog struct {
	Rules  *sentrules.Registry
	Direct *DirectSet
	Store  *replica.Store
	// CounterKinds is overrides.Table.CounterKinds.
	CounterKinds func() []bucket.Limit

	mu         sync.Mutex // protects the rest
	recordedAt time.Time
	storedAt   time.Time // when the last record was made
}

// Record stores the limits that were used since its last call, if the cluster lacks them or would soon forget them.
func (c *Catalog) Record(now time.Time) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	used := c.takeUsed(now)
	if len(used) == 0 {
		return nil
	}
	stored := c.stored(now)
	room := sync.OnceValue(func() *clusterRoom { return newClusterRoom(stored) })
	for _, s := range used {
		old := stored[s.Key()]
		if old == nil && !room().admit(s) {
			continue
		}
		if old != nil && !renews(s, old) {
			continue
		}
		// An override gives the caller a counter with another window, under the same rule.
		memory := max(Memory(append(s.ParseLimits(), c.CounterKinds()...)), minMemory)
		expires := time.UnixMilli(s.LastUsed).Add(memory + renewEvery)
		_, failure := c.Store.Put(now, &record{Kind: Kind.Name, Key: s.Key(), Sent: s, Expires: expires.UnixMilli()})
		err = cmp.Or(err, failure)
		c.storedAt = now
	}
	return err
}

// HasNews reports whether a record is so new that the other members may lack it.
func (c *Catalog) HasNews(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Sub(c.storedAt) < time.Minute
}

func (c *Catalog) takeUsed(now time.Time) (used []*Sent) {
	for _, v := range c.Rules.Sweep(now) {
		// A concurrent sweep may have given a later use an earlier time.
		if v.LastUsed >= c.recordedAt.Add(-RecordEvery).UnixMilli() {
			used = append(used, &Sent{Variant: v})
		}
	}
	c.recordedAt = now
	byScope := map[uint64]*Sent{}
	for _, l := range c.Direct.TakeUsed() {
		s := byScope[l.Scope]
		if s == nil {
			v := sentrules.Variant{Policy: l.Policy, Rule: l.Rule, FirstUsed: now.UnixMilli(), LastUsed: now.UnixMilli()}
			s = &Sent{Variant: v, Scope: l.Scope}
			byScope[l.Scope] = s
			used = append(used, s)
		}
		s.Limits = append(s.Limits, l.Text)
	}
	return used
}

// renews completes s from its stored record, and reports whether that is due to be replaced.
func renews(s, old *Sent) bool {
	s.FirstUsed = min(s.FirstUsed, old.FirstUsed)
	for _, text := range old.Limits {
		if !slices.Contains(s.Limits, text) && len(s.Limits) < maxDirectVariants { // only under a Scope
			s.Limits = append(s.Limits, text)
		}
	}
	return len(s.Limits) > len(old.Limits) || s.LastUsed-old.LastUsed >= renewEvery.Milliseconds()
}

// Memory returns for how long a request under some limits can affect later ones.
func Memory(limits []bucket.Limit) (longest time.Duration) {
	for i := range limits {
		l := &limits[i]
		longest = max(longest, table.Lifetime(l).Sub(0))
		for _, lockout := range l.Lockout.Durations() {
			longest = max(longest, lockout.Longest()+l.Lockout.Memory().Longest())
		}
	}
	return longest
}

// Known returns the rules and the limits of direct checks that the cluster knows, together with those that some
// nodes have seen. The rules are sorted as by sentrules.Distinct.
func (c *Catalog) Known(now time.Time, seen []sentrules.Variant) (rules []sentrules.Variant, direct []DirectLimit) {
	seen = slices.Clone(seen)
	stored := c.stored(now)
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		s := stored[key]
		if s.Scope == 0 {
			seen = append(seen, s.Variant)
			continue
		}
		for _, text := range s.Limits {
			direct = append(direct, DirectLimit{Policy: s.Policy, Rule: s.Rule, Text: text, Scope: s.Scope})
		}
	}
	for variants := range sentrules.ByRule(sentrules.Distinct(seen)) {
		for i, v := range variants {
			if i == 0 || !isOutlived(&v, &variants[0]) {
				rules = append(rules, v)
			}
		}
	}
	return rules, direct
}

// isOutlived reports whether the rule has gone on under other limits until the counters of v have ended.
func isOutlived(v, latest *sentrules.Variant) bool {
	unused := time.Duration(latest.LastUsed-v.LastUsed) * time.Millisecond
	return unused > Memory(v.ParseLimits())+renewEvery
}

// Programs returns the rules that this node knows without a query.
func (c *Catalog) Programs(now time.Time) []sentrules.Variant {
	rules, _ := c.Known(now, c.Rules.Sweep(now))
	return rules
}
