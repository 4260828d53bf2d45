package roster

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// seatsOf reads a letter for each seat. A capital is a holder that is away, and "-" is a vacant seat.
func seatsOf(text string) Roster {
	r := Roster{Origin: 1}
	for letter := range strings.SplitSeq(text, "") {
		holder := strings.ToLower(letter)
		r.Seats = append(r.Seats, Seat{Term: 1, Holder: strings.Trim(holder, "-"), Away: holder != letter})
	}
	return r
}

// wanted returns the seats as seatsOf reads them, with the proposals in effect.
func (s *solo) wanted() (text string) {
	for _, seat := range s.roster.agree().Seats {
		if seat.Away {
			seat.Holder = strings.ToUpper(seat.Holder)
		}
		text += cmp.Or(seat.Holder, "-")
	}
	return text
}

func TestWhatANodeChanges(t *testing.T) {
	const soon, later = testSettle / 2, 2 * testSettle
	var (
		starting = Member{Responds: true, Heard: true}
		leaving  = Member{Responds: true, Heard: true, Serving: true, Leaving: true}
		indirect = Member{Heard: true, Serving: true}
		left     = Member{Left: true}
	)
	for _, x := range []struct {
		name, seats, serving string
		others               Members
		after                time.Duration
		want                 string
	}{
		{"newcomers fill vacant seats first", "a-b", "abcd", nil, soon, "acbd"},
		{"a newcomer waits for nodes that are starting", "ab", "abc", Members{"d": starting}, soon, "ab"},
		{"but not for long", "ab", "abc", Members{"d": starting}, later, "abc"},
		{"and not for one that leaves", "ab", "abc", Members{"d": {Responds: true, Leaving: true}}, soon, "abc"},
		{"a leaving or silent member gets no seat", "ab", "ab", Members{"c": leaving, "d": {Serving: true}}, later, "ab"},
		{"a starting node changes nothing", "Ab", "bc", Members{"a": starting}, later, "Ab"},
		{"a node resumes its seat", "Abc", "abc", nil, soon, "abc"},
		{"a member that has left loses its seat", "abc", "ab", Members{"c": left}, soon, "ab-"},
		{"unless it is away", "abC", "ab", Members{"c": left}, later, "abC"},
		{"a newcomer takes that seat at once", "abC", "abd", Members{"c": left}, soon, "abd"},
		{"a kept seat must not raise the majority", "abcD", "abc", nil, soon, "abc-"},
		{"nor may two", "abcdEF", "abcd", nil, soon, "abcd--"},
		{"spare seats outlast those", "aabCD", "ab", nil, soon, "aab--"},
		{"a spare seat is given up", "abb", "ab", nil, soon, "ab-"},
		{"a newcomer waits for a spare seat", "aac", "ab", nil, soon, "aac"},
		{"and then gets it", "aac", "ab", nil, later, "abc"},
		{"but only over a direct link", "aac", "a", Members{"b": indirect}, later, "aac"},
		{"a replaced member loses all its seats", "abcdd", "abce", nil, ReplaceAfter, "abce-"},
		{"a member behind a failed link keeps its seat", "abc", "abd", Members{"c": indirect}, soon, "abcd"},
		{"a node whose members are all gone starts anew", "bc", "a", Members{"b": left, "c": left}, later, "a"},

		{"one of three that leaves keeps its seat", "ab-c", "bc", Members{"a": leaving}, soon, "Ab-c"},
		{"one of four hands it over", "abcd", "bcd", Members{"a": leaving}, soon, "bbcd"},
		{"so does the only holder", "a", "b", Members{"a": leaving}, soon, "b"},
		{"and one beside a missing member", "abc", "c", Members{"a": leaving, "b": {Serving: true}}, soon, "cbc"},
		{"and one beside a member that is away", "aBc", "bc", Members{"a": leaving}, soon, "cBc"},
		{"the heir has the fewest seats", "abbcd", "bcd", Members{"a": leaving}, soon, "cbbcd"},
		{"and is no newcomer", "ac", "bc", Members{"a": leaving}, soon, "cc"},
		{"the last node keeps its seats", "aa", "", Members{"a": leaving}, soon, "AA"},
	} {
		s := newSolo(seatsOf(x.seats), serving(x.serving))
		maps.Copy(s.members, x.others)
		s.run(x.after)
		if got := s.wanted(); got != x.want {
			t.Errorf("%s: %s becomes %s, want %s", x.name, x.seats, got, x.want)
		}
	}
}

func TestASideThatRegainsItsQuorumWaitsForGossip(t *testing.T) {
	s := newSolo(seatsOf("abc"), serving("ad"))
	s.run(testSettle)
	s.members = serving("abcd")
	s.members["c"] = Member{Heard: true, Dead: true}
	s.run(3 * testSettle)
	s.members = serving("abcd")
	for _, want := range []string{"abc", "abcd"} {
		s.run(testSettle / 2)
		if got := s.wanted(); got != want {
			t.Errorf("at %v the seats are %s, want %s", s.now, got, want)
		}
	}
}

func TestInterruptedWaitsDoNotAddUp(t *testing.T) {
	for name, during := range map[string]Members{
		"for a missing member":      serving("ab"),
		"for members that are gone": {"a": serving("a")["a"], "b": {Removed: true}, "c": {Removed: true}},
	} {
		s := newSolo(seatsOf("abc"), nil)
		for range 4 {
			s.members = during
			s.run(testSettle / 2)
			s.members = serving("abc")
			s.run(testStep)
		}
		if got := s.Removals(serving("ab"), []string{"c"})[0]; s.roster.Origin != 1 || got.In != RemoveAfter {
			t.Errorf("%s: the roster is %+v with the plan %+v, want the same roster and a full wait", name, s.roster, got)
		}
	}
}

func TestEachNewcomerReplacesOneMissingMember(t *testing.T) {
	s := newSolo(seatsOf("abcde"), serving("abcf"))
	s.run(5 * time.Second)
	want := []Removal{
		{Name: "b"}, // it is heard again
		{Name: "proposed", IsPlanned: true, In: RemoveAfter},
		{Name: "d", IsPlanned: true, In: ReplaceAfter - s.now, Replacement: "f"},
		{Name: "e", IsPlanned: true, In: RemoveAfter - s.now},
	}
	if got := s.Removals(s.members, []string{"b", "proposed", "d", "e"}); !slices.Equal(got, want) {
		t.Errorf("Removals() = %+v, want %+v", got, want)
	}
}

func TestAMissingMemberIsNamedOnce(t *testing.T) {
	s := newSolo(seatsOf("dacd-"), serving("a"))
	if got := s.Count(s.members, s.members.responds); got.Whole != 4 || !slices.Equal(got.Missing, []string{"c", "d"}) {
		t.Errorf("Count() = %+v, want 4 seats, and c and d missing", got)
	}
}

func TestMembersTakeTurnsToProposeManyNewcomers(t *testing.T) {
	for name, x := range map[string]struct {
		others, newcomers string
		waits             time.Duration
	}{
		"the first member by name": {others: "bc", newcomers: "defghij"},
		"the third":                {others: "AB", newcomers: "defghij", waits: 2 * testSettle},
		"the third, with few":      {others: "AB", newcomers: "defghi"},
	} {
		s := newSolo(rosterOf(1, "a"+x.others), serving("a"+x.others))
		s.confirm(x.others)
		s.run(10 * testSettle)
		s.members = serving("a" + x.others + x.newcomers)
		s.run(x.waits - testStep)
		early := len(s.roster.Proposals)
		s.run(3 * testStep)
		if got := len(s.roster.Proposals); early != 0 || got != len(x.newcomers) {
			t.Errorf("%s: %d proposals before %v and %d after, want 0 and %d", name, early, x.waits, got, len(x.newcomers))
		}
	}
}
