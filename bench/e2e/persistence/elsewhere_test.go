//go:build e2e

package persistence

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/server"
)

func secretFlags(t *testing.T) []string {
	return []string{"--secret-file", kit.TempFile(t, "secret", strings.Repeat("secret", 9))}
}

func policyWith(t *testing.T, limit string) string {
	return kit.TempFile(t, "api.yaml", "name: api\nattributes: { user: { header: X-User } }\nkey: [user]\nrules:\n  daily:\n    limits: ["+limit+"]\n")
}

// admitted sends requests of a user, and returns how many pass.
func admitted(t *testing.T, n *proc.Node, user string, requests int) (allowed int) {
	t.Helper()
	for range requests {
		if kit.CheckPolicy(t, n, 1, "user="+user).Allowed {
			allowed++
		}
	}
	return allowed
}

// billed returns the hits in a user's usage report.
func billed(t *testing.T, n *proc.Node, user string) (hits int, isComplete bool) {
	t.Helper()
	out, _ := kit.Stint(t, "usage", "--json", "--admin", n.Admin())
	out = out[max(strings.Index(out, "{"), 0):] // a slow report shows its progress first
	var report server.HistoryResult
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&report); err != nil {
		t.Fatalf("stint usage prints %q: %v", out, err)
	}
	for _, period := range report.Periods {
		for _, row := range period.Entries {
			if strings.HasSuffix(row.Key, "user="+user) {
				hits += int(row.Hits)
			}
		}
	}
	return hits, report.Complete
}

func awaitBill(t *testing.T, n *proc.Node, user string, want int) {
	t.Helper()
	kit.Within(t, 30*time.Second, func() error {
		hits, isComplete := billed(t, n, user)
		return kit.Unless(hits == want && isComplete, "%s reports %d hits of %s, complete: %v; want all %d", n.Name, hits, user, isComplete, want)
	})
}

// awaitWords waits until a command prints some words.
func awaitWords(t *testing.T, n *proc.Node, command, words string) {
	t.Helper()
	kit.Within(t, time.Minute, func() error {
		out, _ := kit.Stint(t, append(strings.Fields(command), "--admin", n.Admin())...)
		if strings.Contains(out, words) {
			t.Logf("stint %s at %s: %s", command, n.Name, out)
		}
		return kit.Unless(strings.Contains(out, words), "stint %s at %s prints %q, want %q in it", command, n.Name, out, words)
	})
}

func TestATriedOutNodeLeavesAProvisionalClusterItsCounters(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	tried := h.start(4, data)
	awaitNoWarning(t, tried)
	kit.CheckManyKeys(t, &proc.Cluster{Nodes: []*proc.Node{tried}}, tried, "test", 10*quotaKeys, "1/24h")
	stop(t, tried)
	h.flags = secretFlags(t)
	first, second := h.start(2, t.TempDir(), 2, 3, 4), h.start(3, t.TempDir(), 2, 3, 4)
	awaitHealth(t, first, "settled", "--settled")
	exhaustKeys(t, first)
	awaitWords(t, first, "health", "warning: provisional")
	awaitWords(t, first, "members", "provisional")

	tried = h.start(4, data, 2, 3, 4)
	awaitWords(t, tried, "health", "has set aside its usage; its counters")
	os.RemoveAll(asideOf(t, data))
	awaitSettled(t, first, second, tried)
	wantKeysExhausted(t, tried)
}

// asideOf returns the one directory of files that were set aside.
func asideOf(t *testing.T, data string) string {
	t.Helper()
	dirs, _ := filepath.Glob(filepath.Join(data, "set-aside-*"))
	if len(dirs) != 1 {
		t.Fatalf("files were set aside in %q, want one directory", dirs)
	}
	return dirs[0]
}

func TestOneNodeGrowsToThreeAfterACheckThatNobodyDecided(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	h.flags = []string{"--policy", policyWith(t, "5/24h")}
	single := h.start(2, data)
	awaitNoWarning(t, single)
	exhaustKeys(t, single)
	h.flags = append(h.flags, secretFlags(t)...)
	second, third := h.start(3, t.TempDir(), 2, 3, 4), h.start(4, t.TempDir(), 2, 3, 4)
	awaitWords(t, second, "health", "different secret")
	admitted(t, second, "early", 1)
	saves := kit.Metric(t, second, "stint_usage_saves_total")
	kit.WaitFor(t, "the check to be in the usage history", func() bool { return kit.Metric(t, second, "stint_usage_saves_total") > saves })

	stop(t, single)
	awaitSettled(t, h.start(2, data, 2, 3, 4), second, third)
	wantKeysExhausted(t, second)
}

func TestATriedOutNodeSetsItsDataAside(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	h.flags = []string{"--policy", policyWith(t, "5/24h")}
	tried := h.start(4, data)
	awaitNoWarning(t, tried)
	kit.Expect(t, kit.ExitOK, "", "policy", "push", policyWith(t, "1000/24h"), "--admin", tried.Admin())
	admitted(t, tried, "ann", 50)
	stop(t, tried)
	h.flags = append(h.flags, secretFlags(t)...)
	first, second := h.start(2, t.TempDir(), 2, 3), h.start(3, t.TempDir(), 2, 3)
	awaitSettled(t, first, second)
	admitted(t, first, "ann", 30)
	awaitBill(t, first, "ann", 5)

	tried = h.start(5, data, 2, 3) // in a new container
	kit.AwaitMembers(t, first.Admin(), 3)
	awaitHealth(t, first, "settled", "--settled")
	if got := admitted(t, tried, "bob", 30); got != 5 {
		t.Errorf("%d of 30 requests pass, want the 5 of the cluster's policy", got)
	}
	awaitBill(t, first, "ann", 5)
	aside := asideOf(t, data)
	awaitWords(t, tried, "health", "has set aside push 1")

	apply := filepath.Join(data, "apply")
	awaitWords(t, tried, "health", "run: mv "+aside+" "+apply)
	os.Rename(aside, apply)
	awaitSettled(t, first, second, tried)
	awaitBill(t, first, "ann", 55)
	if got := admitted(t, second, "cat", 30); got != 30 {
		t.Errorf("%d of 30 requests pass, want all under the push that was applied", got)
	}
}

func TestATriedMachineJoinsOnLaunchDay(t *testing.T) {
	t.Parallel()
	for what, checks := range map[string]struct{ trial, production int }{"after a load test": {600, 30}, "before any traffic": {3, 0}} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			h, data := newHosts(t), t.TempDir()
			h.flags = []string{"--policy", policyWith(t, "1/24h")}
			tried := h.start(4, data)
			awaitNoWarning(t, tried)
			operate(t, tried, "", "policy", "push", policyWith(t, "1000/24h"))
			admitted(t, tried, "ann", checks.trial)
			stop(t, tried)

			h.flags = append(h.flags, secretFlags(t)...)
			first, second := h.start(2, t.TempDir(), 2, 3, 4), h.start(3, t.TempDir(), 2, 3, 4)
			awaitHealth(t, first, "settled", "--settled")
			operate(t, first, "", "policy", "push", policyWith(t, "5/24h"))
			operate(t, first, "", "override", "set", "user=vip", "20/24h")
			spent := admitted(t, first, "ann", checks.production)

			tried = h.start(4, data, 2, 3, 4)
			awaitWords(t, tried, "health", "its usage; its counters")
			os.RemoveAll(asideOf(t, data))
			awaitSettled(t, first, second, tried)
			for user, want := range map[string]int{"ann": 5 - spent, "bob": 5, "vip": 20} {
				wantAdmitted(t, tried, user, want)
			}
			awaitBill(t, first, "ann", 5)
		})
	}
}

func TestACopyWithItsOwnJoinStaysApart(t *testing.T) {
	t.Parallel()
	h := newHosts(t)
	h.flags = secretFlags(t)
	data, copies := []string{t.TempDir(), t.TempDir(), t.TempDir()}, []string{t.TempDir(), t.TempDir()}
	production := []*proc.Node{h.start(2, data[0], 2, 3, 4), h.start(3, data[1], 2, 3, 4), h.start(4, data[2], 2, 3, 4)}
	awaitSettled(t, production...)
	kit.Expect(t, kit.ExitOK, "mallory", "block", "mallory", "--admin", production[0].Admin())
	for i, copied := range copies {
		kit.Within(t, time.Minute, func() error {
			os.RemoveAll(copied)
			if saved, _ := filepath.Glob(filepath.Join(data[i], "*.steering")); len(saved) == 0 {
				return os.ErrNotExist
			}
			return os.CopyFS(copied, os.DirFS(data[i]))
		})
	}
	staging := []*proc.Node{h.start(5, copies[0], 5, 6), h.start(6, copies[1], 5, 6)}
	awaitHealth(t, staging[0], "settled", "--settled")
	awaitWords(t, staging[0], "override list", "mallory")
	kit.Expect(t, kit.ExitOK, "tester", "block", "tester", "--admin", staging[0].Admin())

	stop(t, production[2])
	stop(t, staging[1])
	h.start(4, copies[1], 5, 4)
	kit.WaitFor(t, "production to contact its former address", func() bool {
		out, _ := kit.Stint(t, "health", "--admin", production[0].Admin())
		return strings.Contains(out, "other-cluster") || kit.MembersAt(production[0].Admin()).Alive == 4
	})
	if got := kit.MembersAt(production[0].Admin()).Alive; got != 2 {
		t.Fatalf("production has %d members, want 2", got)
	}
	kit.AwaitMembers(t, staging[0].Admin(), 2)
	if out, _ := kit.Stint(t, "override", "list", "--admin", production[0].Admin()); strings.Contains(out, "tester") {
		t.Errorf("production has staging's block: %s", out)
	}
}

func TestANodeStartsBeforeItsPredecessorStops(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	h.flags = []string{"--policy", policyWith(t, "10/24h")}
	old := h.start(2, data)
	awaitNoWarning(t, old)
	kit.Expect(t, kit.ExitOK, "mallory", "block", "user=mallory", "--admin", old.Admin())
	spent := admitted(t, old, "ann", 5)
	for i, overlaps := range []bool{true, true, false, false} {
		if !overlaps {
			stop(t, old)
		}
		next := h.start(3+i, data)
		kit.BecomesReady(t, next)
		spent += admitted(t, next, "ann", 1)
		if overlaps {
			if hits, isComplete := billed(t, next, "ann"); isComplete {
				t.Fatalf("beside its predecessor, the node reports %d of %d hits as complete", hits, spent)
			}
			stop(t, old)
		}
		awaitBill(t, next, "ann", spent)
		awaitNoWarning(t, next)
		if admitted(t, next, "mallory", 1) != 0 {
			t.Errorf("after deploy %d, the block is off", i+1)
		}
		old = next
	}
	if got := admitted(t, old, "ann", 10); got != 10-spent {
		t.Errorf("%d more requests pass after %d, want 10 in all", got, spent)
	}
	if files, _ := filepath.Glob(filepath.Join(data, "*.usage")); len(files) > 2 {
		t.Errorf("the directory has %q, want only the node's history and that of its predecessor", files)
	}
}
