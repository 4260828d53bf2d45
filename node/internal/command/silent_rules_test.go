package command

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
)

const plainPolicy = "name: api\nrules: { all: { key: [ip], limits: 5/1h } }"

func TestWhichOverridesADeployLeavesBehind(t *testing.T) {
	// The override is set at minute 100. It is minute 300, and the other rule has just had a check.
	for _, c := range []struct {
		name, policy, own, limit string
		ownLastUsed              int64 // 0 if the nodes have forgotten it
		other                    string
		otherFirstUsed           int64
		want                     bool
	}{
		{"an added prefix", "code", "login", "5/1m", 190, "shop:login", 200, true},
		{"a changed prefix", "code", "shop:login", "5/1m", 190, "store:login", 200, true},
		{"a changed prefix of direct checks", "(direct)", "shop", "5/1m", 190, "store", 200, true},
		{"another name, in a rolling deploy", "code", "export", "5/1h", 205, "download", 200, true},
		{"a rule that is forgotten", "code", "export", "", 0, "download", 200, true},
		{"another window", "code", "s/5/1/hour", "5/1h", 190, "s/5/1/day", 200, true},
		{"another amount, which it follows", "code", "s/5/1/hour", "5/1h", 190, "s/8/1/hour", 200, false},
		{"a second application", "code", "login", "5/1m", 250, "shop:login", 200, false},
		{"a second application, at first", "code", "login", "5/1m", 290, "shop:login", 295, false},
		{"a rule that is quiet for less than its window", "code", "export", "3/1d", 190, "download", 200, false},
		{"an added prefix, under a monthly quota", "code", "export", "900/month", 190, "shop:export", 200, true},
		{"an added prefix, on a quiet rule", "code", "s/5/1/day", "5/1d", 110, "shop s/5/1/day", 280, true},
		{"another window, on a quiet rule", "code", "s/5/1/day", "5/1d", 110, "s/5/1/hour", 280, true},
		{"a quiet rule, and a deploy that adds another", "code", "GET /items/:id", "5/1m", 190, "GET /users/:id", 250, false},
		{"a quiet rule of a new application", "code", "export", "5/1m", 5, "login", 1, false},
		{"a quiet rule without a deploy", "code", "export", "5/1m", 190, "login", 50, false},
		{"a rule of a policy in Go middleware", "web", "login", "5/1m", 190, "signin", 200, false},
	} {
		const minute = 60_000
		programs := []adminapi.Program{{Policy: c.policy, Rule: c.other, FirstUsed: c.otherFirstUsed * minute, LastUsed: 300 * minute}}
		if c.ownLastUsed > 0 {
			programs = append(programs, adminapi.Program{
				Policy: c.policy, Rule: c.own, Limits: []string{c.limit}, FirstUsed: minute, LastUsed: c.ownLastUsed * minute,
			})
		}
		m := NewMatcher(newWorld(t, plainPolicy).records, nil).WithPrograms(func() []adminapi.Program { return programs }, time.UnixMilli(300*minute))
		got := m.Listed(&overrides.Record{Kind: overrides.Override, Key: "key=ann", Rule: c.own, Stamp: 100 * minute}).Unmatched
		if strings.HasSuffix(got, c.policy+"/"+c.other) != c.want {
			t.Errorf("%s: Unmatched = %q, want it to name %s: %v", c.name, got, c.other, c.want)
		}
	}
}

func TestAnOverrideMatchesOnlyCallersOfItsRule(t *testing.T) {
	w := newWorld(t, plainPolicy)
	now := time.Now()
	for rule, lastUsed := range map[string]time.Time{"export": now.Add(-time.Hour), "shop:export": now, "shop v/5/1/hour": now} {
		w.usage.Programs = append(w.usage.Programs, adminapi.Program{Policy: "code", Rule: rule, Limits: []string{"5/1h"}, LastUsed: lastUsed.UnixMilli()})
	}
	for _, rule := range []string{"shop:export", "shop v/5/1/hour"} {
		w.usage.Entries = append(w.usage.Entries, usage.Entry{Key: "key=7", Rule: usage.Rule{Policy: "code", Rule: rule}})
	}
	for rule, want := range map[string]int{
		"code/export": 0, "export": 0, "code/shop:export": 1, "": 1, "code/shop v/8/1/hour": 1, "code/shop:v/5/1/hour": 1,
	} {
		change := adminapi.ChangeRequest{Key: "key=7", Rule: rule, Limits: []string{"100/1h"}}
		reach, err := w.executor().Reach(ReachQuery{Kind: overrides.Override, Change: change}, func(time.Duration) error { return nil })
		if err != nil {
			t.Fatalf("--rule %q: %v", rule, err)
		}
		namesPresentRule := slices.ContainsFunc(reach.Effect.Notes, func(note string) bool {
			return strings.Contains(note, "code/export last had a check") && strings.Contains(note, "came for code/shop:export")
		})
		if reach.Callers != want || namesPresentRule != (want == 0) {
			t.Errorf("--rule %q matches %d callers with the notes %q, want %d, and the present rule if none", rule, reach.Callers, reach.Effect.Notes, want)
		}
	}
}
