//go:build e2e

package persistence

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// Each test is one slip away from a guide.

func operate(t *testing.T, n *proc.Node, wantWords string, args ...string) {
	t.Helper()
	kit.Expect(t, kit.ExitOK, wantWords, append(args, "--admin", n.Admin())...)
}

func wantAdmitted(t *testing.T, n *proc.Node, user string, want int) {
	t.Helper()
	if got := admitted(t, n, user, 30); got != want {
		t.Errorf("at %s, %d of 30 requests of %s pass, want %d", n.Name, got, user, want)
	}
}

func TestNodesThatHaveServedApartMerge(t *testing.T) {
	t.Parallel()
	for slip, wrongJoin := range map[string][]int{"a wrong --join": {7, 8, 9}, "a missing --join": nil} {
		t.Run(slip, func(t *testing.T) {
			t.Parallel()
			h, data := newHosts(t), []string{t.TempDir(), t.TempDir(), t.TempDir()}
			h.flags = append(secretFlags(t), "--policy", policyWith(t, "5/24h"), "--join-wait", "1s")
			var nodes []*proc.Node
			for i := range data {
				nodes = append(nodes, h.start(2+i, data[i], wrongJoin...))
			}
			for _, n := range nodes {
				kit.BecomesReady(t, n)
				wantAdmitted(t, n, "of-"+n.Name, 5)
				admitted(t, n, "shared", 1)
				operate(t, n, "blocked", "block", "user=blocked-at-"+n.Name)
			}
			for _, n := range nodes {
				stop(t, n)
			}

			h.flags = h.flags[:len(h.flags)-2]
			for i := range data {
				nodes[i] = h.start(2+i, data[i], 2, 3, 4)
			}
			awaitSettled(t, nodes...)
			for _, n := range nodes {
				awaitBill(t, nodes[0], "of-"+n.Name, 5)
				wantAdmitted(t, nodes[0], "of-"+n.Name, 0)
				wantAdmitted(t, nodes[0], "blocked-at-"+n.Name, 0)
			}
			wantAdmitted(t, nodes[1], "shared", 2)
		})
	}
}

func TestChangesOnANodeWithAWrongJoinDoNotLoosenItsCluster(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	h.flags = append(secretFlags(t), "--policy", policyWith(t, "5/24h"))
	first, second := h.start(2, t.TempDir(), 2, 3), h.start(3, t.TempDir(), 2, 3)
	awaitSettled(t, first, second)
	wantAdmitted(t, first, "ann", 5)
	operate(t, first, "blocked", "block", "user=mallory")

	h.flags = append(h.flags, "--join-wait", "1s")
	added := h.start(4, data, 7, 8)
	kit.BecomesReady(t, added)
	admitted(t, added, "bob", 2)
	operate(t, added, "", "policy", "push", policyWith(t, "1000/24h"))
	operate(t, added, "", "override", "set", "user=ann", "unlimited")
	operate(t, added, "blocked", "block", "user=mallory", "--for", "1s")
	operate(t, added, "blocked", "block", "user=eve")
	stop(t, added)

	h.flags = h.flags[:len(h.flags)-2]
	added = h.start(4, data, 2, 3, 4)
	awaitWords(t, added, "health", "has set aside push 1")
	awaitWords(t, first, "override list", "eve")
	awaitHealth(t, first, "settled", "--settled")
	awaitBill(t, first, "bob", 2)
	for user, want := range map[string]int{"ann": 0, "bob": 3, "cat": 5, "mallory": 0, "eve": 0} {
		wantAdmitted(t, first, user, want)
	}
}

func TestADeployScriptStopsAtANodeWithAWrongJoin(t *testing.T) {
	t.Parallel()
	h := newHosts(t)
	h.flags = []string{"--join-wait", "1s"}
	first := h.start(2, t.TempDir(), 2, 3, 4)
	operate(t, first, "ready", "health", "--wait", "1m") // it is alone too
	h.start(3, t.TempDir(), 2, 3, 4)
	awaitHealth(t, first, "settled", "--settled")
	stray := h.start(4, t.TempDir(), 7, 8)
	awaitWords(t, stray, "health", "contacts this node")
	kit.Expect(t, kit.ExitFailed, "restart this node with that cluster's --join", "health", "--wait", "1s", "--admin", stray.Admin())
}

func TestAResetOnAStrayNodeWipesNoCounterOfTheCluster(t *testing.T) {
	t.Parallel()
	for slip, wrongJoin := range map[string][]int{"a wrong --join": {7, 8}, "a missing --join": nil} {
		t.Run(slip, func(t *testing.T) {
			t.Parallel()
			h, data := newHosts(t), t.TempDir()
			h.flags = append(secretFlags(t), "--policy", policyWith(t, "5/24h"))
			first, second := h.start(2, t.TempDir(), 2, 3), h.start(3, t.TempDir(), 2, 3)
			awaitSettled(t, first, second)
			wantAdmitted(t, first, "ann", 5)

			h.flags = append(h.flags, "--join-wait", "1s")
			stray := h.start(4, data, wrongJoin...)
			kit.BecomesReady(t, stray)
			for _, user := range []string{"ann", "bob", "cat"} {
				admitted(t, stray, user, 2)
			}
			stop(t, stray) // a reset of restored hits is always recorded for merges
			stray = h.start(4, data, wrongJoin...)
			kit.BecomesReady(t, stray)
			operate(t, stray, "", "reset", "user=ann")
			operate(t, stray, "", "reset", "user=cat")
			stop(t, stray)

			h.flags = h.flags[:len(h.flags)-2]
			h.start(4, data, 2, 3, 4)
			kit.AwaitMembers(t, first.Admin(), 3)
			awaitHealth(t, first, "settled", "--settled")
			for user, want := range map[string]int{"ann": 0, "bob": 3, "cat": 5} {
				wantAdmitted(t, first, user, want)
			}
		})
	}
}

func TestAnEmptyClusterDoesNotDisplaceTheNodeThatGrows(t *testing.T) {
	t.Parallel()
	for slip, join := range map[string][]int{"the new nodes list it": {2, 3, 4}, "they list only each other": {3, 4}} {
		t.Run(slip, func(t *testing.T) {
			t.Parallel()
			h, data := newHosts(t), t.TempDir()
			policy := []string{"--policy", policyWith(t, "5/24h")}
			h.flags = policy
			single := h.start(2, data)
			awaitNoWarning(t, single)
			exhaustKeys(t, single)
			wantAdmitted(t, single, "ann", 5)
			operate(t, single, "blocked", "block", "user=mallory")
			stop(t, single)

			h.flags = slices.Concat(policy, secretFlags(t))
			second, third := h.start(3, t.TempDir(), join...), h.start(4, t.TempDir(), join...)
			awaitHealth(t, second, "settled", "--settled")

			single = h.start(2, data, 2, 3, 4)
			kit.AwaitMembers(t, third.Admin(), 3)
			awaitHealth(t, single, "settled", "--settled")
			wantKeysExhausted(t, third)
			for user, want := range map[string]int{"ann": 0, "mallory": 0, "bob": 5} {
				wantAdmitted(t, third, user, want)
			}
			awaitBill(t, third, "ann", 5)
		})
	}
}

func TestATriedMachineChangesNothingInAClusterWithFewChecks(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	h.flags = append(secretFlags(t), "--policy", policyWith(t, "5/24h"))
	tried := h.start(2, data)
	kit.BecomesReady(t, tried)
	operate(t, tried, "", "policy", "push", policyWith(t, "1000/24h"))
	admitted(t, tried, "ann", 50)
	stop(t, tried)
	second, third := h.start(3, t.TempDir(), 3, 4), h.start(4, t.TempDir(), 3, 4)
	awaitSettled(t, second, third)
	admitted(t, second, "bob", 1)

	tried = h.start(2, data, 2, 3, 4)
	awaitWords(t, tried, "health", "has set aside push 1")
	kit.AwaitMembers(t, third.Admin(), 3)
	awaitHealth(t, third, "settled", "--settled")
	wantAdmitted(t, third, "bob", 4)
	awaitBill(t, third, "ann", 0)
}

func TestABackupAppliesBesideTheFilesOfAnIdleRun(t *testing.T) {
	t.Parallel()
	h, archive := newHosts(t), filepath.Join(t.TempDir(), "backup.tar")
	h.flags = []string{"--policy", policyWith(t, "5/24h")}
	lost := h.start(2, t.TempDir())
	awaitNoWarning(t, lost)
	exhaustKeys(t, lost)
	operate(t, lost, "", "policy", "push", policyWith(t, "20/24h"))
	operate(t, lost, "blocked", "block", "user=mallory")
	operate(t, lost, "", "backup", archive)
	stop(t, lost)

	restore := func(isIdle bool, host int) *proc.Node {
		data := t.TempDir()
		n := h.start(3, data)
		awaitNoWarning(t, n)
		if !isIdle {
			admitted(t, n, "smoke", 1)
		}
		stop(t, n)
		kit.Output(t, "tar", "-xf", archive, "-C", data)
		return h.start(host, data)
	}
	for _, host := range []int{3, 4} {
		n := restore(true, host)
		awaitNoWarning(t, n)
		wantKeysExhausted(t, n)
		wantAdmitted(t, n, "mallory", 0)
		wantAdmitted(t, n, "bob", 20)
		stop(t, n)
	}
	wantWarning(t, restore(false, 3), "unread-files", "restart it with --name "+lost.Name)

	data := t.TempDir()
	running := h.start(2, data)
	awaitNoWarning(t, running)
	awaitFirstSnapshot(t, data)
	kit.Output(t, "tar", "-xf", archive, "-C", data)
	admitted(t, running, "smoke", 1)
	stop(t, running)
	wantWarning(t, h.start(2, data), "unread-files", "a backup that was unpacked while it ran")
}

func TestHealthReportsAnEarlierCopyOfTheDataDirectory(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		secondHost int
		isRunning  bool
		words      string
	}{
		"before a deploy":               {3, false, "restart it with --name host2"},
		"under a running node":          {3, true, "restart it with --name host2"},
		"over the running node's files": {2, true, "has counters that this node has not read"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			h, data, copied := newHosts(t), t.TempDir(), t.TempDir()
			n := h.start(2, data)
			awaitNoWarning(t, n)
			operate(t, n, "blocked", "block", "mallory")
			exhaustKeys(t, n)
			stop(t, n)
			kit.Output(t, "cp", "-a", data+"/.", copied)
			n = h.start(c.secondHost, data)
			awaitNoWarning(t, n)
			kit.CheckManyKeys(t, &proc.Cluster{Nodes: []*proc.Node{n}}, n, "later", 1, "1/24h")
			stop(t, n)
			if c.isRunning {
				n = h.start(c.secondHost, data)
				awaitNoWarning(t, n)
			}
			kit.Output(t, "sh", "-c", `cp -a "$0"/*.node "$0"/*.snapshot "$0"/*.steering "$1"`, copied, data)
			if !c.isRunning {
				n = h.start(4, data)
			}
			awaitWords(t, n, "health", c.words)
		})
	}
}

func TestHealthWarnsOfFilesThatADeployBringsUnderAPush(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	restartWith := func(n *proc.Node, limit string) *proc.Node {
		if n != nil {
			stop(t, n)
		}
		h.flags = []string{"--policy", policyWith(t, limit)}
		return h.start(2, data)
	}
	n := restartWith(nil, "10/1h")
	awaitNoWarning(t, n)
	operate(t, n, "", "policy", "push", policyWith(t, "15/1h"))
	operate(t, n, "", "policy", "push", policyWith(t, "20/1h"))
	for _, unchanged := range []string{"10/1h", "20/1h"} {
		n = restartWith(n, unchanged)
		awaitNoWarning(t, n)
	}
	for range 2 {
		n = restartWith(n, "3/1h")
		awaitWords(t, n, "health", "policy files have changed, but push 2 replaces them")
	}
	operate(t, n, "", "policy", "push", "--own-files")
	awaitNoWarning(t, n)
}

func TestACommandSaysIfItsChangeWillNotLast(t *testing.T) {
	t.Parallel()
	h := newHosts(t)
	h.flags = []string{"--policy", policyWith(t, "5/24h")}
	const note = "this change ends when the node restarts"
	commands := [][]string{{"block", "user=mallory", "--for", "30d"}, {"policy", "push", policyWith(t, "20/1h")}}
	alone := h.start(2, "")
	awaitNoWarning(t, alone)
	for _, command := range commands {
		operate(t, alone, note, command...)
	}

	data := t.TempDir()
	stored, member, other := h.start(3, data), h.start(4, "", 4, 5), h.start(5, "", 4, 5)
	awaitSettled(t, member, other)
	awaitNoWarning(t, stored)
	for _, n := range []*proc.Node{member, stored} {
		for _, command := range commands {
			if out, status := kit.Stint(t, append(command, "--admin", n.Admin())...); status != kit.ExitOK || strings.Contains(out, note) {
				t.Errorf("stint %s at %s exits with %d and prints %q, want 0 and no such note", command[0], n.Name, status, out)
			}
		}
	}
	operate(t, stored, "blocked", "block", "user=eve")
	syscall.Kill(stored.PID(), syscall.SIGKILL)
	<-stored.Done()
	stored = h.start(3, data)
	kit.BecomesReady(t, stored)
	wantAdmitted(t, stored, "eve", 0)
}

func TestTheFileOfOverridesIsWrittenAgainIfItIsDeleted(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), t.TempDir()
	n := h.start(2, data)
	awaitNoWarning(t, n)
	operate(t, n, "mallory", "block", "mallory")
	files, _ := filepath.Glob(filepath.Join(data, "*.steering"))
	if err := os.Remove(files[0]); err != nil {
		t.Fatal(err)
	}
	stop(t, n)
	n = h.start(2, data)
	awaitNoWarning(t, n)
	operate(t, n, "mallory", "override", "list")
}

func TestAnUnreadyNodeSaysThatItLetsChecksPass(t *testing.T) {
	t.Parallel()
	h := newHosts(t)
	h.flags = []string{"--policy", policyWith(t, "5/24h"), "--join-wait", "1h"}
	n := h.start(2, t.TempDir(), 7)
	awaitWords(t, n, "health", "not ready: seeds")
	kit.Within(t, 2*time.Minute, func() error { // the warning is for a fault that lasts
		admitted(t, n, "ann", 1)
		out, _ := kit.Stint(t, "health", "--admin", n.Admin())
		return kit.Unless(strings.Contains(out, "undecided: "), "stint health prints %q, want undecided in it", out)
	})
}

// awaitFirstSnapshot waits for the files that a new single node writes as soon as it is ready.
func awaitFirstSnapshot(t *testing.T, dir string) {
	t.Helper()
	kit.Within(t, time.Minute, func() error {
		snapshots, _ := filepath.Glob(filepath.Join(dir, "*.snapshot"))
		if len(snapshots) != 1 {
			return fmt.Errorf("%s has the snapshots %v, want one", dir, snapshots)
		}
		info, err := os.Stat(snapshots[0])
		if err != nil {
			return err
		}
		unfinished, _ := filepath.Glob(filepath.Join(dir, "*.snapshot[0-9]*"))
		return kit.Unless(info.Size() > 0 && len(unfinished) == 0, "the snapshot has %d bytes, and %v are being written", info.Size(), unfinished)
	})
}
