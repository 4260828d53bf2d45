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
}

// ruleWitnesses lists the rules whose absence a class of fault schedules reveals: the class, and
// how many of its seeds are enough.
var ruleWitnesses = []struct {
	rule, class string
	seeds       uint64
}{
	{"start ID", "restart", 20},
	{"ask first", "link", 4},
	{"probe target", "link", 20},
	{"ask after pause", "pause1", 12},
	{"step down", "pause1", 8},
	{"freeze", "blip", 30},
	{"keep stale copy", "twocrash", 60},
	{"newest copy claims", "reboot", 30},
	{"whole copy first", "crash", 6},
	{"await leases", "join", 6},
	{"presence", "closed", 6},
}

// TestRules turns each rule off and expects something to break: in a class of fault schedules here,
// or in a scenario of TestScenarios.
func TestRules(t *testing.T) {
	seen := map[string]bool{}
	for _, x := range ruleWitnesses {
		seen[x.rule] = true
		c := classes[slices.IndexFunc(classes, func(c class) bool { return c.name == x.class })]
		t.Run(x.rule, func(t *testing.T) {
			for seed := range x.seeds {
				if wrong := verify(c, plan(c, seed, ruleNamed(t, x.rule))); len(wrong) > 0 {
					t.Logf("%s, seed %d: %s", x.class, seed, wrong[0])
					return
				}
			}
			t.Errorf("%d seeds of %s pass without the rule, want a failure", x.seeds, x.class)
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
