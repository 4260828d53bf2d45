package replica

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"time"
)

// When two sides that have served apart merge their stores, each kind's merge normally decides. This file is for the
// cases in which one side's rules must stand: see package provenance.

// sides is what a store remembers of such merges.
type sides struct {
	prevailedAt int64    // see Prevail; in Unix milliseconds, or 0
	overruled   []*Entry // see Overruled
	yielded     []*Entry // the records that Supports, which Yield has deleted
}

func (e *Entry) isActiveRule(now time.Time) bool { return e.Effect() == SetsLimits && e.IsActive(now) }

// Rules returns the active records that set limits, the oldest first.
func (s *Store) Rules(now time.Time) (rules []Rule) {
	for _, e := range s.WithEffect(SetsLimits) {
		if e.IsActive(now) {
			rules = append(rules, e.Value.(Rule))
		}
	}
	slices.SortStableFunc(rules, OlderFirst)
	return rules
}

// OlderFirst orders rules by their stamps, and those of one Put by policy.
func OlderFirst(a, b Rule) int {
	return cmp.Or(cmp.Compare(a.Meta().Stamp, b.Meta().Stamp), cmp.Compare(a.Meta().Policy, b.Meta().Policy))
}

// HasChanges reports whether the store has something that an operator would miss: an active rule or denial, or what
// an earlier rule has left.
func (s *Store) HasChanges(now time.Time) bool {
	return !s.each([]Effect{Supports, SetsLimits, Denies}, func(e *Entry) bool { return !e.IsActive(now) })
}

// HasEdits reports whether the store has a record that could replace a rule or a denial of another. A removal can.
func (s *Store) HasEdits() bool {
	return !s.each([]Effect{SetsLimits, Denies}, func(*Entry) bool { return false })
}

// MergeUnopposed merges the records of another store that overrule nothing. A denial is among them unless this store
// has one that lasts as long.
func (s *Store) MergeUnopposed(other *Store, now time.Time) (accepted []*Entry, err error) {
	isOpposed := func(e *Entry) bool {
		if e.Effect() != Denies {
			return e.Effect() == SetsLimits || e.Effect() == Supports
		}
		own := s.Get(*e.Header)
		return !e.IsActive(now) || (own != nil && own.IsActive(now) && !e.Outlasts(own.Value))
	}
	return s.Merge(now, Raws(slices.DeleteFunc(other.Entries(), isOpposed)))
}

// Prevail makes the store stand against the records that other nodes have made until now. Merge answers each one
// that would change a rule or a denial with a later record, so the other nodes end up with those of this store.
func (s *Store) Prevail(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sides.prevailedAt = now.UnixMilli()
}

// Yield deletes the records that could replace a rule or lift a denial of another side. It leaves no tombstones,
// because those would do the same. The rules are then in Overruled.
func (s *Store) Yield(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.all {
		switch {
		case e.isActiveRule(now):
			s.sides.overruled = append(s.sides.overruled, e)
		case e.Effect() == Supports:
			s.sides.yielded = append(s.sides.yielded, e)
		case e.Effect() == SetsLimits, e.Effect() == Denies && !e.IsActive(now):
		default:
			continue
		}
		s.replace(e, nil)
	}
	s.journal = journal{} // only a rewrite removes them from the file
	s.settle(now)
}

// Overruled returns the active rules that the store has refused since Prevail, or has given up in Yield. Later calls
// return them in the same order, followed by new ones.
func (s *Store) Overruled() (rules []Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.sides.overruled {
		rules = append(rules, e.Value.(Rule))
	}
	return rules
}

// SaveOverruled writes them to a file that Load can read, with the records that may support them.
func (s *Store) SaveOverruled(path string, now time.Time) error {
	supports := s.WithEffect(Supports)
	s.mu.Lock()
	entries := slices.Concat(s.sides.overruled, s.sides.yielded, supports)
	s.mu.Unlock()
	return s.write(path, now, entries)
}

// overrule reports whether it has answered an entry that would replace old, which may be nil. The caller holds s.mu.
func (s *Store) overrule(now time.Time, old, e *Entry) bool {
	isRevision := old != nil && old.Stamp == e.Stamp && old.isActiveRule(now) && e.isActiveRule(now) && old.Value.(Rule).SetsSameAs(e.Value)
	if e.Stamp >= s.sides.prevailedAt || isRevision {
		return false
	}
	var answer []byte
	isOldActive := old != nil && old.IsActive(now)
	// A tombstone that is kept forever hides a record of another kind, so it sets limits too.
	setsLimits := e.Effect() == SetsLimits && (e.IsActive(now) || e.Kept == Forever)
	switch {
	case e.Effect() == Denies && e.IsActive(now) && old != nil && e.Outlasts(old.Value):
		return false
	case isOldActive && (e.Effect() == SetsLimits || e.Effect() == Denies), old != nil && setsLimits:
		answer = old.raw
	case setsLimits:
		answer, _ = json.Marshal(Header{Kind: e.Kind, Key: e.Key, Policy: e.Policy, Rule: e.Rule, Removed: true}) // strings always encode
	default:
		return false
	}
	next, err := s.restamp(answer, now)
	if err != nil { // it has had the maximum size already
		return false
	}
	s.replace(old, next)
	if e.isActiveRule(now) && !(isOldActive && old.Value.(Rule).SetsSameAs(e.Value)) {
		s.sides.overruled = append(s.sides.overruled, e)
	}
	return true
}

// restamp returns an encoded record as one that this node has made now. The field first_stamp keeps its first one.
func (s *Store) restamp(raw []byte, now time.Time) (*Entry, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return nil, err
	}
	stamp := s.nextStamp(now)
	kept, _ := strconv.ParseInt(string(fields["kept_ms"]), 10, 64) // 0 without the field
	if fields["first_stamp"] == nil && fields["stamp"] != nil {
		fields["first_stamp"] = fields["stamp"]
	}
	fields["stamp"] = strconv.AppendInt(nil, stamp, 10)
	fields["node"] = strconv.AppendUint(nil, s.Node, 10)
	fields["kept_ms"] = strconv.AppendInt(nil, max(kept, stamp+KeepReplaced.Milliseconds()), 10)
	return s.encode(fields)
}
