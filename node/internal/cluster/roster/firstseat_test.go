package roster

import "testing"

func TestOneSideHasTheFirstSeat(t *testing.T) {
	founded := rosterOf(1, "abc")
	for _, c := range []struct {
		what   string
		roster Roster
		want   string
	}{
		{"as founded", founded, "a"},
		{"its removal is proposed", founded.propose(map[int]string{0: ""}, nil), ""},
		{"it is vacant", founded.propose(map[int]string{0: ""}, nil).agree(), "b"},
	} {
		for _, side := range []string{"a", "b", "c"} {
			count := NewMachine(Config{}, c.roster).Count(Members{}, func(name string) bool { return name == side })
			if want := side == c.want; count.HasFirstSeat != want {
				t.Errorf("%s: HasFirstSeat = %v for %s alone, want %v", c.what, count.HasFirstSeat, side, want)
			}
		}
	}
}
