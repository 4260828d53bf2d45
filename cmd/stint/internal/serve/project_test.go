package serve

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gofrs/flock"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

var quiet = slog.New(slog.DiscardHandler)

// writeBelow also creates the directories of the path.
func writeBelow(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// A launch is a node in a directory, with at most one rule as POLICY/RULE.
type launch struct{ dir, rule, bind string }

func (l launch) flags(t *testing.T, root string) *serveFlags {
	f := &serveFlags{settingsFile: filepath.Join(root, l.dir, "stint.yaml")}
	writeBelow(t, f.settingsFile, "")
	f.Port, f.Bind, f.AdminBind = server.DefaultPort, cmp.Or(l.bind, server.DefaultBind), server.DefaultBind
	if name, rule, found := strings.Cut(l.rule, "/"); found {
		f.InlinePolicies = []yamlfile.File{{Name: "p.yaml", Src: []byte("name: " + name + "\nkey: [ip]\nrules: { " + rule + ": { limits: 5/1m } }\n")}}
	}
	return f
}

// leaveState returns the directory that a run has left.
func leaveState(t *testing.T, f *serveFlags) string {
	dir, _ := f.pathData()
	own, isValid := f.readProject()
	if !isValid {
		t.Fatal("the policy has errors")
	}
	text, _ := json.Marshal(own)
	writeBelow(t, filepath.Join(dir, projectFile), string(text))
	writeBelow(t, filepath.Join(dir, "n0.snapshot"), "counters")
	return dir
}

func TestANewPathContinuesOnlyItsOwnProjectAndReportsOthers(t *testing.T) {
	for name, c := range map[string]struct {
		first, second launch
		isOf0120      bool
		continues     bool
	}{
		"a rule of its own":        {first: launch{dir: "shop-1", rule: "api/daily"}, second: launch{dir: "shop-2", rule: "api/daily"}, continues: true},
		"tests that run twice":     {first: launch{dir: "tmp/a", rule: "api/daily"}, second: launch{dir: "tmp/b", rule: "api/daily"}},
		"--limit twice":            {first: launch{dir: "shop", rule: "api/all"}, second: launch{dir: "blog", rule: "api/all"}},
		"policy init twice":        {first: launch{dir: "shop", rule: "my-api/login"}, second: launch{dir: "blog", rule: "my-api/login"}},
		"no policy twice":          {first: launch{dir: "shop"}, second: launch{dir: "blog"}},
		"a new path and new names": {first: launch{dir: "shop", rule: "shop/daily"}, second: launch{dir: "store", rule: "store/daily"}},
		"another address":          {first: launch{dir: "live", rule: "shop/daily"}, second: launch{"staging", "shop/daily", "127.0.0.2"}},
		"a release with --limit":   {first: launch{dir: "releases/41", rule: "api/all"}, second: launch{dir: "releases/42", rule: "api/all"}, continues: true},
		"a release with new names": {first: launch{dir: "releases/v1/etc", rule: "a/b"}, second: launch{dir: "releases/v2/etc", rule: "c/d"}, continues: true},
		"a release after 0.12.0":   {first: launch{dir: "releases/41"}, second: launch{dir: "releases/42"}, isOf0120: true, continues: true},
		"releases of two projects": {first: launch{dir: "shop/releases/1"}, second: launch{dir: "blog/releases/2"}},
		"projects among releases":  {first: launch{dir: "releases/shop/1"}, second: launch{dir: "releases/blog/1"}},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv("XDG_STATE_HOME", t.TempDir())
			t.Setenv("TMPDIR", filepath.Join(root, "tmp"))
			first := leaveState(t, c.first.flags(t, root))
			if c.isOf0120 {
				os.Remove(filepath.Join(first, projectFile))
			}
			found, err := c.second.flags(t, root).findProjectData(quiet)
			wantDir, wantUnread := found.byPath, first
			if c.continues {
				wantDir, wantUnread = first, ""
			}
			if err != nil || found.dir != wantDir || found.unread != wantUnread {
				t.Errorf("findProjectData() = %+v, %v; want the directory %s, and %q as unread", found, err, wantDir, wantUnread)
			}
		})
	}
}

func TestAnEarlierReleaseContinuesTheLatestState(t *testing.T) {
	root := t.TempDir()
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	earlier := launch{dir: "releases/41", rule: "shop/daily"}.flags(t, root)
	stale := leaveState(t, earlier)
	yesterday := time.Now().AddDate(0, 0, -1)
	if err := errors.Join(os.Remove(filepath.Join(stale, projectFile)), os.Chtimes(filepath.Join(stale, "n0.snapshot"), yesterday, yesterday)); err != nil {
		t.Fatal(err)
	}
	latest := leaveState(t, launch{dir: "releases/42", rule: "shop/daily"}.flags(t, root))
	if found, err := earlier.findProjectData(quiet); found.dir != latest || found.unread != "" {
		t.Errorf("findProjectData() = %+v, %v; want %s, and nothing unread", found, err, latest)
	}
}

func TestTheStateOfARunningNodeIsOnlyForItsSuccessor(t *testing.T) {
	root := t.TempDir()
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	admin, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	t.Setenv("TMPDIR", filepath.Join(root, "tmp"))
	first, second := launch{dir: "a", rule: "shop/daily"}.flags(t, root), launch{dir: "b", rule: "shop/daily"}.flags(t, root)
	first.Port = admin.Addr().(*net.TCPAddr).Port - server.AdminOffset
	second.Port = first.Port
	dir := leaveState(t, first)
	running := flock.New(filepath.Join(dir, "n0.snapshot"))
	if err := running.Lock(); err != nil {
		t.Fatal(err)
	}
	defer running.Close()

	if found, _ := second.findProjectData(quiet); found.dir != dir {
		t.Errorf("while the running node has its port, the second finds %+v, want %s", found, dir)
	}
	admin.Close()
	if found, _ := second.findProjectData(quiet); found.dir == dir || found.unread != "" {
		t.Errorf("while the running node has another address, the second finds %+v, want a directory of its own", found)
	}
}

func TestTheStateDirectoryIsUsedUnlessItIsAnotherServices(t *testing.T) {
	const otherPID = "2147483647"
	for name, c := range map[string]struct {
		meantFor, file string
		isUsed         bool
	}{
		"a volume beside a policy":     {"", "api.yaml", true},
		"a wrapper script":             {strconv.Itoa(os.Getppid()), "api.yaml", true},
		"a fresh volume":               {otherPID, "lost+found", true},
		"after a failed start":         {otherPID, "n0.snapshot", true},
		"the directory of a CI runner": {otherPID, "runner.db", false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeBelow(t, filepath.Join(dir, c.file), "")
			t.Setenv("XDG_STATE_HOME", t.TempDir())
			t.Setenv("STATE_DIRECTORY", dir)
			t.Setenv("SYSTEMD_EXEC_PID", c.meantFor)
			var log strings.Builder
			f := launch{}.flags(t, t.TempDir())
			f.Log = slog.New(slog.NewTextHandler(&log, nil))
			f.chooseData(&f.Config)
			if isLogged := strings.Contains(log.String(), "ignoring the STATE_DIRECTORY"); (f.Data == dir) != c.isUsed || isLogged == c.isUsed {
				t.Errorf("the state is in %s; want it in %s: %v, and otherwise a line that says so:\n%s", f.Data, dir, c.isUsed, &log)
			}
		})
	}
}
