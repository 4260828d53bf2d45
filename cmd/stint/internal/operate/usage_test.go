package operate

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

func TestTheGapOfANodeCanAffectAnyRule(t *testing.T) {
	const size = `"size": {"rules": ["t/a"], "requests": 3, "hits": 3}`
	for text, want := range map[string]string{
		`[{"node": "n1", ` + size + `}]`: "3 hits under t/a; other rules may lack usage too\n",
		`[{` + size + `}]`:               "3 hits under t/a\n",
	} {
		var gaps []adminapi.HistoryGap
		if err := json.Unmarshal([]byte(text), &gaps); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		writeGaps(&out, "incomplete", gaps, false)
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("%s is shown as %q, want the end %q", text, out.String(), want)
		}
	}
}

func TestStrictNamesEstimates(t *testing.T) {
	u := usageTable{usageFlags: new(usageFlags), estimated: map[string]int64{}}
	for _, estimated := range []int64{20, 0, 30} {
		var row usageRow
		row.Policy, row.Rule.Rule, row.Estimated = "ai", "tokens", estimated
		u.noteColumns(&row)
	}
	var out strings.Builder
	u.writeEstimates(&out)
	if !strings.Contains(out.String(), ": 50 under ai/tokens.") {
		t.Errorf("the warning is %q, want it to name 50 hits under ai/tokens", &out)
	}
}

func TestStrictWarnsOfAHistoryThatBeginsWithinTheReport(t *testing.T) {
	from := time.Date(2027, 2, 1, 0, 0, 0, 0, time.UTC)
	for begins, want := range map[time.Time]string{
		from.Add(time.Hour):  "the history begins at 2027-02-01 01:00 UTC. If the cluster had requests before that, their usage is lost\n",
		from:                 "",
		from.Add(-time.Hour): "",
	} {
		u := usageTable{usageReport: new(usageReport), usageFlags: &usageFlags{strict: true}, zone: time.UTC}
		u.From, u.Begins = from, &begins
		var out strings.Builder
		u.writeNotes(&out)
		if out.String() != want {
			t.Errorf("a history from %v gives the notes %q, want %q", begins, &out, want)
		}
	}
}

func TestABillNamesTheRulesThatItLeavesOut(t *testing.T) {
	u := usageTable{usageReport: new(usageReport), usageFlags: new(usageFlags), zone: time.UTC}
	u.LoginRules = []string{"login/account", "login/guesses"}
	var out strings.Builder
	u.writeNotes(&out)
	if want := "login attempts: login/account, login/guesses."; !strings.Contains(out.String(), want) {
		t.Errorf("the notes are %q, want %q in them", &out, want)
	}
}
