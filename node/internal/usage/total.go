package usage

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
)

// A Total adds up the sums of several periods or nodes.
//
// A key without an entry in one of them may have had up to its Unseen requests there, so the key's
// Error grows by that.
type Total struct {
	entries map[addedID]*addedEntry
	rules   map[Rule]Counts
	// unseen is an upper bound for any key that is not in entries.
	unseen [classes]Bound
	// unseenByRule is a tighter bound for the customers of each rule. An exact rule has none.
	unseenByRule map[Rule]Bound
	sizes        [classes]int
	capacity     Capacity
	// sparesRules takes customers from as few rules as possible (crowding.go).
	sparesRules              bool
	isLogin                  LoginTest
	useMinRemaining, dropped bool
	// byCalendar keeps the usage of different calendars apart. Otherwise the entries have none.
	byCalendar bool
	// keepsDetail is set for a history. Otherwise the entries have no Detail.
	keepsDetail bool
	added       int // how many sums

	// The memory for new entries.
	keys  KeyArena
	spare []addedEntry
}

type addedID struct {
	entryID
	calendar Calendar
}

type entryID struct {
	key  string
	rule Rule
}

// idOf returns a key with its rule. A stored key may begin with the names of a client's
// policy and rule.
func idOf(key string, rule Rule) entryID {
	if policy, name, at := caller.CutRule([]byte(key)); at > 0 {
		return entryID{key[at:], Rule{string(policy), string(name)}}
	}
	return entryID{key, rule}
}

// HasRuleName reports whether a key begins with the names of a rule, which a Total removes.
func HasRuleName(key string) bool { return idOf(key, Rule{}).key != key }

// SameKey reports whether a counted key equals key, whichever release counted it.
func SameKey(counted, key string) bool { return counted == key || idOf(counted, Rule{}).key == key }

// An addedEntry is an Entry whose Error does not yet include the bounds of the sums that lacked the
// key. Those are Total.unseenFor minus present.
type addedEntry struct {
	Entry
	present Bound
	addedBy int // the last sums that had it, as in Total.added
}

// NewTotal returns an empty total with the same capacity for both classes of keys. 0 is unlimited.
// Of each class it keeps at least the heaviest entries that fit, and at most twice as many.
func NewTotal(maxEntries int) *Total {
	return &Total{
		entries:      map[addedID]*addedEntry{},
		rules:        map[Rule]Counts{},
		unseenByRule: map[Rule]Bound{},
		capacity:     Capacity{maxEntries, maxEntries},
	}
}

// NewTotalFor is like NewTotal, for a history: when customers do not fit, it drops those of as few
// rules as possible.
func NewTotalFor(capacity Capacity) *Total {
	t := NewTotal(0)
	t.capacity, t.sparesRules = capacity, true
	t.keepsDetail = true
	return t
}

// ByCalendar makes an empty total keep the usage of different calendars apart, and returns it.
func (t *Total) ByCalendar() *Total {
	t.byCalendar = true
	return t
}

// DroppingFirst makes a total drop the entries of login rules before any customer, and returns it.
func (t *Total) DroppingFirst(isLogin LoginTest) *Total {
	t.isLogin = isLogin
	return t
}

// Add adds sums. Call it in chronological order, so that the newest limit of a key is kept.
func (t *Total) Add(s *Sums) {
	t.added++
	bounds := s.bounds()
	for class := range classes {
		t.unseen[class] = t.unseen[class].plus(bounds[class])
	}
	inexact := map[Rule]Bound{}
	for _, r := range s.InexactRules() {
		inexact[r] = bounds[customers]
		t.unseenByRule[r] = t.unseenByRule[r].plus(bounds[customers])
	}
	for i := range s.Rules {
		r := &s.Rules[i]
		c := t.rules[r.Rule]
		c.Add(&r.Counts)
		t.rules[r.Rule] = c
	}
	for i := range s.Entries {
		e := &s.Entries[i]
		id := addedID{entryID: idOf(e.Key, e.Rule)}
		if t.byCalendar {
			id.calendar = e.Calendar
		}
		a := t.entries[id]
		if a == nil {
			a = t.newEntry(id)
			id.key = a.Key
			t.entries[id] = a
			t.sizes[classOf(id.key)]++
		}
		a.Counts.Add(&e.Counts)
		a.Error += e.Error
		a.HitsError += e.HitsError
		if t.keepsDetail {
			a.Detail = a.Detail.with(e.Detail)
		}
		a.WouldDeny += e.WouldDeny
		a.Repeats.add(e.Repeats)
		if a.Since == 0 || (e.Since != 0 && e.Since < a.Since) {
			a.Since = e.Since
		}
		switch {
		case a.addedBy == t.added: // with another calendar, or other columns
		case classOf(id.key) == addresses:
			a.present = a.present.plus(bounds[addresses])
		default:
			a.present = a.present.plus(inexact[id.rule])
		}
		a.addedBy = t.added
		if e.Limit > 0 && (!t.useMinRemaining || a.Limit == 0 || e.Remaining < a.Remaining) {
			a.Limit, a.Remaining = e.Limit, e.Remaining
		}
	}
	for class := range classes {
		if maxEntries := t.capacity.of(class); maxEntries > 0 && t.sizes[class] > 2*maxEntries {
			t.cut(class, maxEntries)
		}
	}
}

// entryChunk is the most entries that share an allocation.
const entryChunk = 128

// newEntry returns an empty entry with a copy of the key. Entries share allocations only until the
// first cut, because the few that survive each cut would keep all chunks alive.
func (t *Total) newEntry(id addedID) *addedEntry {
	if t.dropped {
		return &addedEntry{Entry: Entry{Key: strings.Clone(id.key), Rule: id.rule, Calendar: id.calendar}}
	}
	if len(t.spare) == 0 {
		t.spare = make([]addedEntry, min(len(t.entries)+1, entryChunk))
	}
	a := &t.spare[0]
	t.spare = t.spare[1:]
	a.Entry = Entry{Key: t.keys.clone(id.key), Rule: id.rule, Calendar: id.calendar}
	return a
}

// unseenFor returns the bound for keys like that of an entry.
func (t *Total) unseenFor(a *addedEntry) Bound {
	if classOf(a.Key) == addresses {
		return t.unseen[addresses]
	}
	return t.unseenByRule[a.Rule]
}

// entry returns an entry with its whole error.
func (t *Total) entry(a *addedEntry) Entry {
	e := a.Entry
	absent := t.unseenFor(a).minus(a.present)
	e.Error += absent.Requests
	e.HitsError += absent.Hits
	e.WouldDeny = min(e.WouldDeny, max(e.Allowed, 0)) // some may have been refunded
	return e
}

// cut drops all but the heaviest entries of a class. A dropped key may return, so unseen grows to
// cover it.
func (t *Total) cut(class class, maxEntries int) {
	all := slices.DeleteFunc(slices.Collect(maps.Values(t.entries)), func(a *addedEntry) bool { return classOf(a.Key) != class })
	toCut := t.rulesToCut(class, all)
	var candidates []Entry
	credits := 0
	for _, a := range all {
		switch {
		case toCut != nil && !toCut[a.Rule]:
		case a.isCredit() && credits < maxEntries/8:
			credits++
		default:
			candidates = append(candidates, t.entry(a))
		}
	}
	slices.SortFunc(candidates, func(a, b Entry) int { return cmp.Compare(b.Requests()+b.Error, a.Requests()+a.Error) })
	kept := min(max(maxEntries-(len(all)-len(candidates)), maxEntries/4), len(candidates))
	for _, a := range all { // the errors of the keys that stay must not change
		a.present = a.present.minus(t.unseenFor(a))
	}
	for i := range candidates[kept:] {
		e := &candidates[kept+i]
		leaveOut(&t.unseen, e)
		if class == customers {
			t.unseenByRule[e.Rule] = t.unseenByRule[e.Rule].max(e.bound())
		}
		delete(t.entries, addedID{entryID{e.Key, e.Rule}, e.Calendar})
		t.sizes[class]--
	}
	for _, a := range all {
		a.present = a.present.plus(t.unseenFor(a))
	}
	t.dropped = true
}

// rulesToCut returns the rules whose entries a cut may drop, or nil for all. Keys do not spread evenly over shards, so
// a rule may have twice its part of the capacity.
func (t *Total) rulesToCut(class class, all []*addedEntry) map[Rule]bool {
	if class != customers || !t.sparesRules {
		return nil
	}
	sizes := map[Rule]int{}
	for _, a := range all {
		sizes[a.Rule]++
	}
	var loads []ruleLoad
	for r, n := range sizes {
		_, isInexact := t.unseenByRule[r]
		loads = append(loads, ruleLoad{r, n, isInexact})
	}
	excess := len(all) - t.capacity.Customers*3/2
	return crowding{isLogin: t.isLogin, part: 2 * t.capacity.Customers / RulesPerCustomer, wanted: excess, needed: excess}.rulesThatGiveWay(loads)
}

// Has reports whether a total that is not ByCalendar has an entry.
func (t *Total) Has(key string, r Rule) bool {
	return t.entries[addedID{entryID: entryID{key, r}}] != nil
}

// HasDropped reports whether more entries were added than the total keeps.
func (t *Total) HasDropped() bool { return t.dropped }

// All returns what was added, with all entries that are kept, in no order.
func (t *Total) All() Sums {
	s := Sums{Entries: make([]Entry, 0, len(t.entries)), Rules: make([]RuleTotal, 0, len(t.rules))}
	s.setBounds(t.unseen)
	s.Inexact = slices.SortedFunc(maps.Keys(t.unseenByRule), Rule.Compare)
	for _, a := range t.entries {
		s.Entries = append(s.Entries, t.entry(a))
	}
	for r, c := range t.rules {
		s.Rules = append(s.Rules, RuleTotal{r, c})
	}
	slices.SortFunc(s.Rules, func(a, b RuleTotal) int { return a.Rule.Compare(b.Rule) })
	return s
}

// Sums returns what was added, with the n entries that have the most requests.
func (t *Total) Sums(n int) Sums {
	s := t.All()
	s.Cut(n)
	return s
}

// addRules adds up the totals of rules, sorted by name.
func addRules(lists ...[]RuleTotal) []RuleTotal {
	t := NewTotal(0)
	for _, rules := range lists {
		t.Add(&Sums{Rules: rules})
	}
	return t.Sums(0).Rules
}
