//go:build long

package hold_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
)

var (
	rulesOnly  = flag.String("sim.without", "", "TestRulesMatrix turns off only these rules, separated by commas")
	rulesSeeds = flag.Int("sim.rules", 30, "how many seeds of every class TestRulesMatrix runs without each rule")
)

// mustBreak reports whether the seeds of this run include those that show a rule in a class.
func mustBreak(rule, class string) bool {
	for _, x := range ruleWitnesses {
		if x.rule == rule && x.class == class {
			return *simFirst == 0 && uint64(*rulesSeeds) > x.seed
		}
	}
	return false
}

// TestRulesMatrix prints which classes of fault schedules break without which rule. TESTING.md has
// its table. It fails if a class that is listed in ruleWitnesses does not break.
func TestRulesMatrix(t *testing.T) {
	for _, r := range ruleNames {
		if *rulesOnly != "" && !slices.Contains(strings.Split(*rulesOnly, ","), r.name) {
			continue
		}
		broke := false
		for _, c := range classes {
			if *simClass != "" && !slices.Contains(strings.Split(*simClass, ","), c.name) {
				continue
			}
			bad := 0
			first := ""
			kinds := map[string]int{}
			for seed := *simFirst; seed < *simFirst+uint64(*rulesSeeds); seed++ {
				wrong := verify(c, plan(c, seed, r.rule))
				if len(wrong) == 0 {
					continue
				}
				bad++
				if bad == 1 {
					first = fmt.Sprint(seed)
				}
				seen := map[string]bool{}
				for _, s := range wrong {
					kind, _, _ := strings.Cut(s, " ")
					if !seen[kind] {
						seen[kind] = true
						kinds[kind]++
					}
				}
			}
			if bad == 0 && mustBreak(r.name, c.name) {
				t.Errorf("%d seeds of %s pass without rule %q, want some to break", *rulesSeeds, c.name, r.name)
			}
			if bad > 0 {
				broke = true
				t.Logf("| %s | %s | %d of %d | %s | %s |", r.name, c.name, bad, *rulesSeeds, strings.Trim(fmt.Sprint(kinds), "map[]"), first)
			}
		}
		if !broke {
			t.Logf("| %s | – | 0 of %d in each class | | |", r.name, *rulesSeeds)
		}
	}
}
