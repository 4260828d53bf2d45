package inspect_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

func TestRegions(t *testing.T) {
	const text = `name: api
attributes: { user: { header: X-User } }
rules:
  plan: { key: [user], limits: [100/1h, 5 concurrent max=1m], lockout: 1m }
  here: { key: [user], limits: 50/1h, REGIONS }
`
	for regions, want := range map[string]struct {
		local      []string
		isPlanIdle bool
	}{
		"shadow: false":  {nil, true},
		"regions: all":   {nil, true},
		"regions: local": {[]string{"here"}, false}, // three regions can together exceed the plan
	} {
		p, problems := policy.Parse("api.yaml", []byte(strings.Replace(text, "REGIONS", regions, 1)))
		if p == nil {
			t.Fatalf("%s: %v", regions, problems)
		}
		if got := inspect.LocalRules(p); !slices.Equal(got, want.local) {
			t.Errorf("%s: LocalRules() = %q, want %q", regions, got, want.local)
		}
		if got := strings.Contains(fmt.Sprint(problems), "never denies"); got != want.isPlanIdle {
			t.Errorf("%s: the problems are %v; want one about a limit that never denies: %t", regions, problems, want.isPlanIdle)
		}
	}
}
