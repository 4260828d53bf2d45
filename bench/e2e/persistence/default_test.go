//go:build e2e && linux

package persistence

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// A machine starts nodes as a user does who has not heard of --data.
type machine struct {
	*testing.T
	group  *proc.Group
	states string // the user's state directory
	dir    string // the working directory
	port   int
	env    []string
	runs   int
	// command is the program, and any arguments before serve.
	command []string
}

func newMachine(t *testing.T) *machine {
	t.Parallel()
	m := &machine{T: t, group: kit.NewGroup(t), states: t.TempDir(), dir: t.TempDir(), port: kit.FreePorts(t, 1)[0]}
	m.env, m.command = proc.StateIn(m.states), []string{kit.Binary}
	m.env = append(m.env, "TMPDIR="+t.TempDir()) // otherwise its projects would count as temporary
	return m
}

// launch does not wait for the node.
func (m *machine) launch(flags ...string) *proc.Node {
	m.Helper()
	m.runs++
	name := fmt.Sprint("run", m.runs)
	args := slices.Concat(m.command[1:], []string{"serve", "--port", strconv.Itoa(m.port), "--patience", "5"}, flags)
	p, err := m.group.Start(proc.Spec{Name: name, Path: m.command[0], Args: args, Env: m.env, Dir: m.dir})
	if err != nil {
		m.Fatal(err)
	}
	return &proc.Node{Process: p, Name: name, Host: "127.0.0.1", Port: m.port}
}

func (m *machine) start(flags ...string) *proc.Node {
	m.Helper()
	n := m.launch(flags...)
	kit.BecomesHealthy(m.T, n.Admin(), n.Process)
	return n
}

// wantExit starts a node that must end by itself.
func (m *machine) wantExit(code int, words string, flags ...string) {
	m.Helper()
	n := m.launch(flags...)
	kit.WaitFor(m.T, "the node's exit", func() bool { return !n.Running() })
	want := fmt.Sprint("exit status ", code)
	if code == kit.ExitOK {
		want = "<nil>"
	}
	if fmt.Sprint(n.Err()) != want || !strings.Contains(n.Tail(20), words) {
		m.Errorf("with %q, the node ends with %v, want %s and %q:\n%s", flags, n.Err(), want, words, n.Tail(20))
	}
}

func (m *machine) wantNoFiles() {
	m.Helper()
	for _, dir := range []string{m.states, m.dir} {
		if files, _ := os.ReadDir(dir); len(files) > 0 {
			m.Errorf("%s has %v, want nothing", dir, files)
		}
	}
}

// A stateLine is the first line of a node's log.
type stateLine struct {
	Level, Msg, Dir, Hint string
	New                   bool
}

func stateOf(t *testing.T, n *proc.Node) (line stateLine) {
	t.Helper()
	kit.WaitFor(t, "the first line of the log", func() bool {
		log, _ := os.ReadFile(n.Log)
		first, _, _ := strings.Cut(string(log), "\n")
		return json.Unmarshal([]byte(first), &line) == nil
	})
	return line
}

func TestStateIsKeptByDefault(t *testing.T) {
	m := newMachine(t)
	policy := policyWith(t, "20/24h")
	n := m.start("--policy", policy)
	// A later release must find the directory too.
	project := filepath.Dir(policy)
	hash := sha256.Sum256([]byte(project))
	want := stateLine{Level: "INFO", Msg: "keeping state on disk", New: true,
		Dir: fmt.Sprintf("%s/stint/%s-%x-%d", m.states, filepath.Base(project), hash[:4], m.port)}
	if got := stateOf(t, n); got != want {
		t.Errorf("the log begins with %+v, want %+v", got, want)
	}
	wantAdmitted(t, n, "ann", 20)
	operate(t, n, "is blocked", "block", "user=mallory")
	stop(t, n)

	m.dir = project
	n = m.start("--policy", "api.yaml")
	want.New = false
	if got := stateOf(t, n); got != want {
		t.Errorf("in another working directory, the log begins with %+v, want %+v", got, want)
	}
	wantAdmitted(t, n, "ann", 0)
	wantAdmitted(t, n, "mallory", 0)
	if hits, _ := billed(t, n, "ann"); hits != 20 {
		t.Errorf("the report has %d hits, want 20", hits)
	}
	awaitNoWarning(t, n)
}

func TestStateFollowsTheLinkToTheCurrentRelease(t *testing.T) {
	m := newMachine(t)
	for _, want := range []int{20, 0} {
		current := filepath.Join(m.dir, "current")
		os.Remove(current)
		if err := os.Symlink(filepath.Dir(policyWith(t, "20/24h")), current); err != nil {
			t.Fatal(err)
		}
		n := m.start("--policy", "current/api.yaml")
		wantAdmitted(t, n, "ann", want)
		stop(t, n)
	}
}

func TestTheSettingsFileNamesTheProjectOfANodeWithoutAPolicy(t *testing.T) {
	m := newMachine(t)
	settings := kit.TempFile(t, "stint.yaml", "data:\n") // an empty value is the default
	for _, remaining := range []int{7, 4} {
		m.dir = t.TempDir()
		n := m.start("--config", settings)
		spendAndExpect(t, n, 3, remaining)
		stop(t, n)
	}
}

func TestTheServicesDirectoryIsTheDefault(t *testing.T) {
	m := newMachine(t)
	dir := t.TempDir()
	m.env = append(m.env, "STATE_DIRECTORY="+dir+":"+m.dir)
	n := m.start()
	stop(t, n)
	if snapshots, _ := filepath.Glob(filepath.Join(dir, "*.snapshot")); len(snapshots) != 1 {
		t.Errorf("the first directory of STATE_DIRECTORY has the snapshots %v, want one", snapshots)
	}
	m.wantNoFiles()
}

func TestTheDirectoryOfAnotherServiceStaysUntouched(t *testing.T) {
	m := newMachine(t)
	inUse := filepath.Dir(kit.TempFile(t, "runner.db", "theirs"))
	m.env = append(proc.StateIn(m.states), "SYSTEMD_EXEC_PID=2147483647", "STATE_DIRECTORY="+inUse)
	n := m.start()
	stop(t, n)
	if files, _ := os.ReadDir(inUse); len(files) != 1 || !strings.HasPrefix(stateOf(t, n).Dir, m.states) {
		t.Errorf("the state is in %s, and the inherited directory has %v", stateOf(t, n).Dir, files)
	}
	m.env = append(proc.StateIn(m.states), "STATE_DIRECTORY="+inUse)
	m.command = []string{"sh", "-c", `SYSTEMD_EXEC_PID=$$ exec "$@"`, "sh", kit.Binary}
	if got := stateOf(t, m.start()).Dir; got != inUse {
		t.Errorf("the service's own process keeps its state in %s, want %s", got, inUse)
	}
}

func TestTheHomeDirectoryHasTheStateWithoutXDG(t *testing.T) {
	m := newMachine(t)
	m.env = append(proc.StateIn("relative"), "HOME="+m.states)
	if got, want := filepath.Dir(stateOf(t, m.start("--data", "")).Dir), m.states+"/.local/state/stint"; got != want {
		t.Errorf("the state is in %s, want %s", got, want)
	}
}

func TestDataOffAndValidateWriteNothing(t *testing.T) {
	m := newMachine(t)
	for range 2 {
		n := m.start("--data", "off")
		spendAndExpect(t, n, 3, 7)
		awaitNoWarning(t, n)
		stop(t, n)
	}
	m.wantExit(kit.ExitOK, "are valid", "--validate")
	m.wantExit(kit.ExitUse, "want a directory, or off", "--config", kit.TempFile(t, "stint.yaml", "data: false\n"))
	m.wantNoFiles()
}

// The variable is in the environment of every command that runs in a node's container.
func TestTheNodesVariableIsNoRequestBody(t *testing.T) {
	policy := kit.TempFile(t, "api.yaml", "name: api\nrules: { reads: { match: GET /items, limits: 5/1m } }\n")
	want, _ := kit.Stint(t, "policy", "try", policy, "/items")
	t.Setenv("STINT_DATA", "off")
	if got, _ := kit.Stint(t, "policy", "try", policy, "/items"); got != want || !strings.Contains(got, "reads") {
		t.Errorf("with STINT_DATA, stint policy try prints\n%s\nwant the rule reads, as without it:\n%s", got, want)
	}
}

func TestANodeWithoutAUsableDefaultRunsFromMemory(t *testing.T) {
	for cause, prepare := range map[string]func(*machine){
		"$HOME is not defined":  func(m *machine) { m.env = append(proc.StateIn(""), "HOME=") },
		"read-only file system": func(m *machine) { kit.Mount(m.T, "tmpfs", m.states, syscall.MS_RDONLY, "") },
		"stays unread": func(m *machine) { // the state is that of root
			if os.Getuid() != 0 {
				prereq.Missing(m.T, "only root can start a node as another user")
			}
			stop(m.T, m.start())
			kit.Output(m.T, "install", kit.Binary, filepath.Join(m.dir, "stint"))
			m.command = []string{prereq.Program(m.T, "setpriv"), "--reuid=65534", "--pdeathsig=KILL", "./stint"}
		},
		"cannot write snapshots": func(m *machine) { // a container has its policy in /data
			kit.Mount(m.T, "tmpfs", m.states, 0, "")
			writeIn(m.T, filepath.Join(m.states, "stint"), "name: api")
			m.makeReadOnly()
			m.env = []string{"STATE_DIRECTORY=" + filepath.Join(m.states, "stint")}
		},
	} {
		t.Run(cause, func(t *testing.T) {
			m := newMachine(t)
			prepare(m)
			n := m.start()
			spendAndExpect(t, n, 3, 7)
			if got := stateOf(t, n); got.Level != "WARN" || !strings.Contains(got.Hint, "--data") {
				t.Errorf("the log begins with %+v, want a warning that names --data", got)
			}
			for _, words := range []string{"warning: disk: ", cause, "Set --data"} {
				operate(t, n, words, "health")
			}
			stop(t, n)
		})
	}
}

// makeReadOnly needs a tmpfs at m.states.
func (m *machine) makeReadOnly() {
	m.Helper()
	if err := syscall.Mount("none", m.states, "tmpfs", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
		m.Fatal(err)
	}
}

func TestANodeDoesNotGiveUpStateOrANamedDirectory(t *testing.T) {
	m := newMachine(t)
	kit.Mount(t, "tmpfs", m.states, 0, "")
	n := m.start()
	spendAndExpect(t, n, 3, 7)
	stop(t, n)
	m.makeReadOnly()
	m.wantExit(kit.ExitUse, "cannot write snapshots in "+stateOf(t, n).Dir)
	m.wantExit(kit.ExitUse, "read-only file system", "--data", filepath.Join(m.states, "new"))
}
