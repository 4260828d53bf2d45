package roster

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// rosterOf returns a roster with a seat for each letter.
func rosterOf(origin uint64, holders string) Roster {
	var seats []Seat
	for name := range strings.SplitSeq(holders, "") {
		seats = append(seats, Seat{Holder: name})
	}
	return newRoster(origin, seats)
}

// serving returns a member that serves and responds for each letter.
func serving(names string) Members {
	members := Members{}
	for _, name := range names {
		members[string(name)] = Member{StartID: 5, Responds: true, Heard: true, Serving: true}
	}
	return members
}

// A solo is the machine of a. The test plays the other members.
type solo struct {
	*Machine
	now     time.Duration
	members Members
}

func newSolo(r Roster, members Members) *solo {
	cfg := Config{Self: "a", Settle: testSettle, NewOrigin: func() uint64 { return 99 }}
	return &solo{Machine: NewMachine(cfg, r), members: members}
}

// run lets time pass, and returns how many messages were sent.
func (s *solo) run(d time.Duration) (sent int) {
	for end := s.now + d; s.now < end; {
		s.now += testStep
		s.FoundIfDue(s.members, Start{Join: Join{Silent: 1}})
		s.Step(s.now, s.members, func(string, *Message) { sent++ })
	}
	return sent
}

// confirm lets some members report the same roster.
func (s *solo) confirm(names string) {
	for _, name := range names {
		s.Receive(string(name), 5, &Message{Roster: s.roster, Yours: s.digest})
	}
}

func TestWhenTheRosterIsSent(t *testing.T) {
	for name, x := range map[string]struct {
		happens func(s *solo)
		want    int // in the next second
	}{
		"nothing happens":               {func(*solo) {}, 0},
		"b confirms again":              {func(s *solo) { s.confirm("b") }, 0},
		"b has not seen it":             {func(s *solo) { s.Receive("b", 5, &Message{Roster: s.roster, Yours: s.digest, Unseen: true}) }, 1},
		"b has seen an earlier one":     {func(s *solo) { s.Receive("b", 5, &Message{Roster: s.roster, Yours: 1}) }, 1},
		"b's next run reports":          {func(s *solo) { s.Receive("b", 6, &Message{Roster: s.roster, Yours: s.digest}) }, 1},
		"b's last run reports":          {func(s *solo) { s.Receive("b", 4, &Message{}) }, 0},
		"b sends an invalid roster":     {func(s *solo) { s.Receive("b", 5, &Message{Roster: Roster{Origin: 1}}) }, 0},
		"b restarts, and never reports": {func(s *solo) { s.members["b"] = Member{StartID: 6, Responds: true, Heard: true} }, 4},
		"it changes while b is silent": {func(s *solo) {
			s.members["b"] = Member{StartID: 5}
			s.set(rosterOf(2, "a"))
		}, 0},
	} {
		s := newSolo(rosterOf(1, "ab"), serving("ab"))
		s.confirm("b")
		s.run(time.Second)
		x.happens(s)
		if got := s.run(time.Second); got != x.want {
			t.Errorf("%s: %d messages, want %d", name, got, x.want)
		}
	}
}

func TestAReportEndsWithItsRun(t *testing.T) {
	for name, others := range map[string]Members{"restarts": {"b": {StartID: 6}}, "is forgotten": {}} {
		s := newSolo(Roster{}, serving("ab"))
		if s.run(testStep); s.HasReported("b") {
			t.Error("HasReported() = true before any message")
		}
		if s.confirm("b"); !s.HasReported("b") {
			t.Error("HasReported() = false after a message")
		}
		s.members = others
		if s.run(testStep); s.HasReported("b") {
			t.Errorf("HasReported() = true after b %s", name)
		}
	}
}

func TestWhichOfTwoRostersWins(t *testing.T) {
	for name, x := range map[string]struct {
		responding string
		other      Message
		wins       bool
	}{
		"none":                 {"a", Message{HasQuorum: true}, false},
		"a larger one on disk": {"ab", Message{Roster: rosterOf(1, "abcde")}, false},
		"a smaller one in use": {"a", Message{Roster: rosterOf(9, "bc"), HasQuorum: true}, true},
		"a larger one in use":  {"ab", Message{Roster: rosterOf(9, "abcd"), HasQuorum: true}, true},
		"an older one in use":  {"ab", Message{Roster: rosterOf(1, "abc"), HasQuorum: true}, true},
		"a younger one in use": {"ab", Message{Roster: rosterOf(9, "abc"), HasQuorum: true}, false},
	} {
		s := newSolo(rosterOf(5, "abc"), serving(x.responding))
		s.run(testStep)
		x.other.Absences = []Absence{{"c", RemoveAfter}}
		s.Receive("b", 5, &x.other)
		r, _ := s.Roster()
		removal := s.Removals(s.members, []string{"c"})[0]
		if (r.Origin != 5) != x.wins || (removal == Removal{Name: "c", IsPlanned: true}) != x.wins {
			t.Errorf("%s: the roster is %+v with the plan %+v; want the other one with its absences: %v", name, r, removal, x.wins)
		}
	}
}

func TestAMachineRestsOnlyWithNothingToDo(t *testing.T) {
	for name, change := range map[string]func(*solo){
		"a message":         func(s *solo) { s.confirm("b") },
		"a new roster":      func(s *solo) { s.set(rosterOf(2, "abc")) },
		"a missing member":  func(s *solo) { delete(s.members, "c"); s.run(testStep) },
		"a starting member": func(s *solo) { s.members["d"] = Member{Responds: true}; s.run(testStep) },
		"a brief absence":   func(s *solo) { s.members = serving("ab"); s.run(testStep); s.members = serving("abc"); s.run(testStep) },
	} {
		s := newSolo(rosterOf(1, "abc"), serving("abc"))
		s.confirm("bc")
		if s.run(testStep); !s.IsAtRest() {
			t.Fatal("IsAtRest() = false when all agree")
		}
		if change(s); s.IsAtRest() {
			t.Errorf("IsAtRest() = true after %s", name)
		}
	}
}

func TestTimeAtRestOrInAStallIsNoAbsence(t *testing.T) {
	s := newSolo(rosterOf(1, "abc"), serving("abc"))
	s.confirm("bc")
	s.run(testStep)
	delete(s.members, "c")
	for _, want := range []time.Duration{RemoveAfter, RemoveAfter - testSettle} {
		s.now += time.Hour
		s.run(testStep)
		if got := s.Removals(s.members, []string{"c"})[0].In; got != want {
			t.Errorf("c is removed in %v, want %v", got, want)
		}
	}
}

func TestRostersMergeInAnyOrderAndHaveTheirOwnDigests(t *testing.T) {
	r := rosterOf(1, "abc")
	all := []Roster{
		r, r.handOver(0, Seat{Holder: "a", Away: true}), r.handOver(0, Seat{Holder: "a"}), r.handOver(0, Seat{Holder: "b"}),
		r.propose(map[int]string{0: "d"}, Members{"d": {ID: 1}}), r.propose(map[int]string{0: "d"}, Members{"d": {ID: 2}}),
		r.annotate(func(s Seat) Seat { return s.withDeparture(true) }), r.propose(map[int]string{0: ""}, nil),
		r.propose(map[int]string{0: "d", 3: "e"}, nil), r.propose(map[int]string{0: "d"}, nil).agree(),
	}
	for i, x := range all {
		for j, y := range all {
			merged := x.merge(y)
			if !reflect.DeepEqual(merged, y.merge(x)) || !slices.Equal(merged.merge(y).Proposals, merged.Proposals) {
				t.Errorf("the merge of %+v and %+v depends on the order, or changes when it is repeated", x, y)
			}
			if i != j && x.digest() == y.digest() {
				t.Errorf("%+v and %+v have one digest", x, y)
			}
		}
	}
}

func TestALargeClusterGetsTheRosterInTurns(t *testing.T) {
	var others string
	for i := range 100 {
		others += string(rune('À' + i)) // the helpers take one letter for each member
	}
	s := newSolo(rosterOf(1, "a"+others), serving("a"+others))
	s.confirm(others)
	s.run(10 * testSettle)
	ask := func(name string) { s.Receive(name, 5, &Message{Roster: s.roster, Unseen: true}) }
	for _, name := range others {
		ask(string(name))
	}

	answered := map[string]bool{}
	for range 4 {
		if s.IsAtRest() {
			t.Fatalf("the machine is at rest after replies to %d of 100 members", len(answered))
		}
		for name := range answered { // they must not get ahead of the others
			ask(name)
		}
		sent := 0
		s.now += testStep
		s.Step(s.now, s.members, func(to string, _ *Message) {
			answered[to] = true
			sent++
		})
		if sent != 32 {
			t.Errorf("a Step has sent %d messages, want 32", sent)
		}
	}
	if len(answered) != 100 {
		t.Errorf("%d members have a reply after four Steps, want 100", len(answered))
	}
}
