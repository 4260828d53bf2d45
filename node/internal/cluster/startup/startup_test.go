package startup

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

// viewOf returns the view of node "b". Each word is another member: its name, its ring ID, and "+"
// if it serves.
func viewOf(words ...string) *members.View {
	v := &members.View{Self: "b", Members: []members.Member{{Name: "b", RingID: 1}}}
	for _, w := range words {
		v.Members = append(v.Members, members.Member{Name: w[:1], RingID: uint64(w[1] - '0'), Serving: len(w) > 2})
	}
	return v
}

// viewWithSeeds returns a view without other members. Its seeds have these states.
func viewWithSeeds(states ...members.SeedState) *members.View {
	v := viewOf()
	for _, s := range states {
		v.Seeds = append(v.Seeds, members.Seed{Name: "seed", State: s, Why: s.String()})
	}
	return v
}

// withNameTaken marks the view of a node that a cluster does not admit yet.
func withNameTaken(v *members.View) *members.View {
	v.Barred = "name-taken"
	return v
}

func TestWhenAStartingNodeBegins(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	const down, silent, noDNS, noName = members.SeedDown, members.SeedSilent, members.SeedNoDNS, members.SeedNoName
	type step struct {
		at   time.Duration
		view *members.View
		want Mode
	}
	awaiting := func(seeds int, v *members.View) *members.View { v.OtherSeeds = seeds; return v }
	named := func(state members.SeedState) *members.View {
		v := viewWithSeeds(state)
		v.Seeds[0].InDNS = true
		return v
	}
	replaced := awaiting(5, viewOf("a1", "c1"))
	replaced.FormerSeeds = 3
	for _, c := range []struct {
		name  string
		first bool
		wait  time.Duration
		steps []step
	}{
		{"the first node waits for no one", true, 0, []step{{0, viewOf(), First}}},
		{"joining a serving cluster: as soon as the rings agree", false, 0, []step{
			{0, viewOf("a2+"), Wait}, {100 * ms, viewOf("a1+"), Joined}}},
		{"joining one that never agrees: after three seconds all the same", false, 0, []step{
			{0, viewOf("a2+"), Wait}, {2900 * ms, viewOf("a2+"), Wait}, {3 * s, viewOf("a2+"), Joined}}},
		{"all were stopped: when the rings have agreed for a second", false, 0, []step{
			{0, viewOf("a1", "c1"), Wait}, {900 * ms, viewOf("a1", "c1"), Wait}, {s, viewOf("a1", "c1"), Cold}}},
		{"all were stopped, and one is still away: it may have the newest counts", false, 0, []step{
			{0, awaiting(2, viewOf("a1")), Wait}, {14900 * ms, awaiting(2, viewOf("a1")), Wait}, {15 * s, awaiting(2, viewOf("a1")), Cold}}},
		{"it comes", false, 0, []step{{0, awaiting(2, viewOf("a1")), Wait}, {5 * s, awaiting(2, viewOf("a1", "c1")), Cold}}},
		{"if agreement is lost, the time starts again", false, 0, []step{
			{0, viewOf("a1"), Wait}, {900 * ms, viewOf("a1", "c2"), Wait}, {1000 * ms, viewOf("a1", "c1"), Wait},
			{1900 * ms, viewOf("a1", "c1"), Wait}, {2000 * ms, viewOf("a1", "c1"), Cold}}},
		{"all were stopped and never agree: the lowest name goes first, which is not this one", false, 0, []step{
			{0, viewOf("a2"), Wait}, {4 * s, viewOf("a2"), Wait}}},
		{"all were stopped and never agree: the lowest name goes first, which is this one", false, 0, []step{
			{0, viewOf("c2"), Wait}, {3 * s, viewOf("c2"), Cold}}},
		{"two are back at new addresses, and have met only each other", false, 0, []step{
			{0, withNameTaken(viewOf("c1")), Wait}, {20 * s, withNameTaken(viewOf("c1")), Wait},
			{21 * s, withNameTaken(viewOf("c1+")), Wait}, {22 * s, viewOf("a1+", "c1"), Joined}}},
		{"a member that came and went does not count", false, 0, []step{
			{0, viewOf("c2"), Wait}, {2 * s, viewOf(), Wait}, {4 * s, viewOf("c2"), Wait}}},

		{"no seed answers: alone after the wait, though the view never changes", false, 0, []step{
			{0, viewWithSeeds(down, silent), Wait}, {14900 * ms, viewWithSeeds(down, silent), Wait}, {15 * s, viewWithSeeds(down, silent), Alone}}},
		{"DNS has cached that there is no such name: the others are found when that expires", false, 0, []step{
			{0, named(noName), Wait}, {34 * s, named(noName), Wait}, {35 * s, viewOf("a1", "c1"), Wait}, {36 * s, viewOf("a1", "c1"), Cold}}},
		{"DNS has cached the previous pods: they are not waited for afterward", false, 0, []step{
			{0, named(silent), Wait}, {30 * s, named(silent), Wait}, {31 * s, replaced, Wait}, {32 * s, replaced, Cold}}},
		{"really alone behind a name: after the cache and the wait", false, 0, []step{
			{0, named(noName), Wait}, {44900 * ms, named(noName), Wait}, {45 * s, named(noName), Alone}}},
		{"a short wait stays short", false, s, []step{{0, named(noName), Wait}, {2900 * ms, named(noName), Wait}, {3 * s, named(noName), Alone}}},
		{"the wait can be set", false, 2 * s, []step{{0, viewWithSeeds(noName), Wait}, {1900 * ms, viewWithSeeds(noName), Wait}, {2 * s, viewWithSeeds(noName), Alone}}},
		{"a seed that answers and refuses rules it out", false, 0, []step{
			{0, viewWithSeeds(down, members.SeedSecret), Wait}, {time.Hour, viewWithSeeds(down, members.SeedSecret), Wait},
			{time.Hour + s, viewWithSeeds(down, down), Wait}, {time.Hour + 15*s, viewWithSeeds(down, down), Wait}, {time.Hour + 16*s, viewWithSeeds(down, down), Alone}}},
		{"a member that was there and is gone: the wait begins anew", false, 0, []step{
			{0, viewWithSeeds(down), Wait}, {10 * s, viewOf("a2+"), Wait}, {11 * s, viewWithSeeds(down), Wait}, {25 * s, viewWithSeeds(down), Wait}, {26 * s, viewWithSeeds(down), Alone}}},
		{"without DNS nothing is known: after five minutes", false, 0, []step{
			{0, viewWithSeeds(down, noDNS), Wait}, {299 * s, viewWithSeeds(down, noDNS), Wait}, {300 * s, viewWithSeeds(down, noDNS), Alone}}},
		{"DNS comes late: the seeds get the whole wait", false, 0, []step{
			{0, viewWithSeeds(noDNS), Wait}, {20 * s, viewWithSeeds(noDNS), Wait}, {21 * s, viewWithSeeds(silent), Wait}, {35 * s, viewWithSeeds(silent), Wait}, {36 * s, viewWithSeeds(silent), Alone}}},
		{"a longer wait than for DNS holds for DNS as well", false, time.Hour, []step{{0, viewWithSeeds(noDNS), Wait}, {3599 * s, viewWithSeeds(noDNS), Wait}, {3600 * s, viewWithSeeds(noDNS), Alone}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			st := Decider{Self: "b", NobodyToJoin: func() bool { return c.first }, JoinWait: c.wait, Restored: true}
			for i, step := range c.steps {
				if got := st.Decide(time.Second+step.at, step.view, 1); got != step.want {
					t.Errorf("step %d, at %v: %v, want %v", i, step.at, got, step.want)
				}
			}
		})
	}
}
