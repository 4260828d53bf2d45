package startup

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

func TestJoinFailure(t *testing.T) {
	for _, c := range []struct {
		view *members.View
		want string
	}{
		{viewOf("a1"), ""},
		{withNameTaken(viewOf("a1")), "name-taken"},
		{viewWithSeeds(members.SeedDown), "refused"},
		{viewWithSeeds(members.SeedSelf, members.SeedDown, members.SeedSecret), "secret-differs; refused"},
		{viewWithSeeds(members.SeedDown, members.SeedDown, members.SeedDown), "refused"},
		{viewWithSeeds(members.SeedDown, members.SeedNoDNS, members.SeedNoName, members.SeedSilent, members.SeedSecret), "secret-differs; silent; refused; and 2 more"},
		{viewWithSeeds(), "--join names no other node"},
	} {
		if got := JoinFailure(c.view); got != c.want {
			t.Errorf("of %v: %q, want %q", c.view.Seeds, got, c.want)
		}
	}
}
