package node

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

func TestReasonsOfSeeds(t *testing.T) {
	for _, c := range []struct {
		view *members.View
		want string
	}{
		{viewOf("a1"), ""},
		{viewWithSeeds(members.SeedDown), "refused"},
		{viewWithSeeds(members.SeedSelf, members.SeedDown, members.SeedSecret), "secret-differs; refused"},
		{viewWithSeeds(members.SeedDown, members.SeedDown, members.SeedDown), "refused"},
		{viewWithSeeds(members.SeedDown, members.SeedNoDNS, members.SeedNoName, members.SeedSilent, members.SeedSecret), "secret-differs; silent; refused; and 2 more"},
		{viewWithSeeds(), "there are no seeds other than this node"},
	} {
		if got := joinFailure(c.view); got != c.want {
			t.Errorf("of %v: %q, want %q", c.view.Seeds, got, c.want)
		}
	}
}

// The log says a new text at once, and the same one again after a while.
func TestWarningsAreRepeated(t *testing.T) {
	var said []string
	lp := &loop{warned: map[string]time.Duration{}}
	for lp.lastTick = 0; lp.lastTick < 4*time.Minute; lp.lastTick += 100 * time.Millisecond {
		text := "refused"
		if lp.lastTick >= 2*time.Second && lp.lastTick < 3*time.Second {
			text = "silent"
		}
		if lp.mayWarn(text, time.Minute) {
			said = append(said, text+" "+lp.lastTick.String())
		}
	}
	if got, want := strings.Join(said, ", "), "refused 0s, silent 2s, refused 1m0s, refused 2m0s, refused 3m0s"; got != want {
		t.Errorf("said %s, want %s", got, want)
	}
}
