//go:build e2e && linux

package persistence

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// writeIn writes a policy file into a new directory, and returns its path.
func writeIn(t *testing.T, dir, text string) string {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "api.yaml")
	kit.WriteFile(t, path, text)
	return path
}

// startProject starts a node with a policy of one rule, in a directory below the machine's.
func (m *machine) startProject(dir, policy, rule string) *proc.Node {
	m.Helper()
	text := fmt.Sprintf("name: %s\nattributes: { user: { header: X-User } }\nkey: [user]\nrules: { %s: { limits: 20/24h } }\n", policy, rule)
	return m.start("--drain", "0", "--policy", writeIn(m.T, filepath.Join(m.dir, dir), text))
}

func TestStateSurvivesDeploysIntoNewDirectories(t *testing.T) {
	m := newMachine(t)
	released, err := proc.BuildSharedRelease(t.Context(), "55cca6e4")
	if err != nil {
		t.Fatal(err)
	}
	for i, deploy := range []struct{ what, binary, dir string }{
		{"release 0.12.0", released, "releases/41"},
		{"an upgrade", kit.Binary, "releases/42"},
		{"a rollback of the program", released, "releases/42"},
		{"a deploy", kit.Binary, "releases/43"},
		{"a rollback of both", released, "releases/41"},
		{"a deploy into a used directory", kit.Binary, "releases/43"},
	} {
		m.command = []string{deploy.binary}
		n := m.startProject(deploy.dir, "api", "daily")
		if i == 0 {
			operate(t, n, "is blocked", "block", "user=mallory")
		}
		if left := kit.CheckPolicy(t, n, 1, "user=ann").Remaining; int(left) != 19-i {
			t.Errorf("after %s, %d hits are left, want %d", deploy.what, left, 19-i)
		}
		wantAdmitted(t, n, "mallory", 0)
		if hits, _ := billed(t, n, "ann"); hits < i {
			t.Errorf("after %s, the report has %d hits, want the %d of earlier runs", deploy.what, hits, i)
		}
		awaitNoWarning(t, n)
		stop(t, n)
	}
}

func TestTwoProjectsOnOnePortKeepTheirOwnState(t *testing.T) {
	m := newMachine(t)
	shop := m.startProject("shop", "shop", "daily")
	wantAdmitted(t, shop, "ann", 20)
	operate(t, shop, "is blocked", "block", "user=mallory")
	stop(t, shop)

	blog := m.startProject("blog", "blog", "daily")
	wantAdmitted(t, blog, "mallory", 20)
	if hits, _ := billed(t, blog, "ann"); hits != 0 {
		t.Errorf("the second project's report has %d hits of the first", hits)
	}
	awaitWords(t, blog, "health", "If that was a deploy, restart it with --data "+stateOf(t, shop).Dir)
	stop(t, blog)

	t.Log("a policy with the same name and other rules may be either")
	other := m.startProject("other", "shop", "hourly")
	wantAdmitted(t, other, "mallory", 20)
	awaitWords(t, other, "health", "If that was a deploy, restart it with --data "+stateOf(t, blog).Dir)
	stop(t, other)

	t.Log("an edit in place keeps the state, also for the next deploy")
	for _, dir := range []string{"shop", "shop-2"} {
		renamed := m.startProject(dir, "store", "all")
		wantAdmitted(t, renamed, "mallory", 0)
		awaitNoWarning(t, renamed)
		stop(t, renamed)
	}
}

func TestANodeWithoutAPolicyFindsItsStateInTheNextRelease(t *testing.T) {
	m := newMachine(t)
	releases := filepath.Join(m.dir, "releases")
	for i, remaining := range []int{7, 4} {
		m.dir = filepath.Join(releases, fmt.Sprint(i))
		if err := os.MkdirAll(m.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		n := m.start("--drain", "0")
		spendAndExpect(t, n, 3, remaining)
		awaitNoWarning(t, n)
		stop(t, n)
	}
}

func TestHealthNamesTheStateOfAnotherPortUnlessItsNodeRuns(t *testing.T) {
	m := newMachine(t)
	ports := kit.FreePorts(t, 3)
	startAt := func(port int) *proc.Node {
		m.port = port
		return m.startProject("shop", "shop", "daily")
	}
	first := startAt(ports[0])
	wantAdmitted(t, first, "ann", 20)
	stop(t, first)

	second := startAt(ports[1])
	awaitWords(t, second, "health", "restart it with --data "+stateOf(t, first).Dir)
	if hint := stateOf(t, second).Hint; !strings.HasSuffix(hint, stateOf(t, first).Dir) {
		t.Errorf("the log has the hint %q, want the directory of the first port", hint)
	}
	for _, n := range []*proc.Node{startAt(ports[0]), second, startAt(ports[2])} {
		awaitNoWarning(t, n)
	}
}
