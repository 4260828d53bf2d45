package hold_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// ruleNames are the names of the rules in scenario files and flags.
var ruleNames = []struct {
	name string
	rule hold.Rules
}{
	{"start ID", hold.RuleStartID},
	{"ask first", hold.RuleAskFirst},
	{"probe target", hold.RuleProbeTarget},
	{"promise", hold.RulePromise},
	{"ask after pause", hold.RuleAskAfterPause},
	{"step down", hold.RuleStepDown},
	{"freeze", hold.RuleFreeze},
	{"claim back", hold.RuleClaimBack},
	{"keep stale copy", hold.RuleKeepStaleReplica},
	{"newest copy claims", hold.RuleNewestReplicaClaims},
	{"resend unacknowledged", hold.RuleResendUnacknowledged},
	{"whole copy first", hold.RuleFullSyncFirst},
	{"announce replica", hold.RuleAnnounceReplica},
	{"in flight is no fact", hold.RuleInFlightIsNoFact},
	{"epoch floor", hold.RuleEpochFloor},
	{"home agrees", hold.RuleHomeAgrees},
	{"trust found holder", hold.RuleTrustFoundHolder},
	{"keep returned copy", hold.RuleKeepReturnedEntries},
	{"await leases", hold.RuleAwaitLeases},
	{"presence", hold.RulePresence},
	{"first epoch", hold.RuleFirstEpoch},
	{"measure round trip", hold.RuleMeasureRoundTrip},
	{"await second replica", hold.RuleAwaitSecondReplica},
	{"reach is no promise", hold.RuleReachIsNoPromise},
	{"voter hears holder", hold.RuleVoterHearsHolder},
	{"patience", hold.RulePatience},
	{"await grants", hold.RuleAwaitGrants},
	{"patient after absence", hold.RulePatientAfterAbsence},
}

// ruleWitnesses lists the rules whose absence a class of fault schedules reveals: the class, and
// a seed that does. After a change to the simulation, a later seed may be needed.
var ruleWitnesses = []struct {
	rule, class string
	seed        uint64
}{
	{"start ID", "restart", 13},
	{"ask first", "link", 1},
	{"probe target", "link", 2},
	{"ask after pause", "pause1", 6},
	{"step down", "pause1", 0},
	{"freeze", "blip", 0},
	{"keep stale copy", "twocrash", 98},
	{"newest copy claims", "reboot", 2},
	{"whole copy first", "crash", 1},
	{"await leases", "join", 2},
	{"presence", "closed", 1},
}

// maxWitnessSeeds is how many seeds are tried for one rule.
const maxWitnessSeeds = 60

// TestRules turns each rule off and expects something to break: in a class of fault schedules here,
// or in a scenario of TestScenarios.
func TestRules(t *testing.T) {
	seen := map[string]bool{}
	for _, x := range ruleWitnesses {
		seen[x.rule] = true
		c := classes[slices.IndexFunc(classes, func(c class) bool { return c.name == x.class })]
		t.Run(x.rule, func(t *testing.T) {
			for seed := x.seed; seed < x.seed+maxWitnessSeeds; seed++ {
				if wrong := verify(c, plan(c, seed, ruleNamed(t, x.rule))); len(wrong) > 0 {
					t.Logf("%s, seed %d: %s", x.class, seed, wrong[0])
					return
				}
			}
			t.Errorf("%d seeds of %s pass without the rule, want a failure", maxWitnessSeeds, x.class)
		})
	}
	files, err := filepath.Glob("testdata/scenarios/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range strings.Split(string(text), "\n") {
			if name, ok := strings.CutPrefix(l, "shows "); ok {
				seen[name] = true
			}
		}
	}
	for _, r := range ruleNames {
		if !seen[r.name] {
			t.Errorf("no test breaks without rule %q", r.name)
		}
	}
}
