package datadir

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
)

// A volume is a --data directory. A node's state in it is one word, as the content of NAME.steering.
type volume struct {
	*testing.T
	dir string
	now time.Time
}

// idle is the state of a node that has run, and has stored no data.
const idle = "idle"

func newVolume(t *testing.T) *volume { return &volume{t, t.TempDir(), time.Now()} }

func host(name string) Node { return Node{Name: name, Port: 7070, DefaultPort: 7070} }

func named(name string) Node { return Node{Name: name, IsNamed: true, Port: 7070, DefaultPort: 7070} }

func atPort7170(name string) Node { return Node{Name: name + "-7170", Port: 7170, DefaultPort: 7070} }

func noMember(string) bool { return false }

func (v *volume) start(n Node) Dir {
	n.HasData = func(name string) bool { return v.read(name+".steering") != idle }
	u, err := Open(v.dir, n, slog.New(slog.DiscardHandler), func() error { return snapshot.Reserve(v.dir, n.Name, time.Minute, nil) })
	if err != nil {
		v.Errorf("Open(%+v) = %v", n, err)
	}
	v.Cleanup(func() { v.stop(n.Name) })
	return u
}

func (v *volume) stop(name string) { snapshot.Release(v.dir, name) }

// run starts a node, saves a state, and stops the node.
func (v *volume) run(n Node, state string) {
	v.start(n)
	v.write(n.Name+".steering", state)
	v.stop(n.Name)
}

// write makes a file the newest one.
func (v *volume) write(file, text string) {
	path := filepath.Join(v.dir, file)
	os.MkdirAll(filepath.Dir(path), 0o700)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		v.Fatal(err)
	}
	v.now = v.now.Add(time.Hour)
	os.Chtimes(path, v.now, v.now)
}

func (v *volume) read(file string) string {
	text, _ := os.ReadFile(filepath.Join(v.dir, file))
	return string(text)
}

func (v *volume) wantFile(file, want string) {
	v.Helper()
	if got := v.read(file); got != want {
		v.Errorf("%s has %q, want %q", file, got, want)
	}
}

// wantUnread checks the name that the warning advises. With "" there must be no warning.
func (v *volume) wantUnread(u Dir, name string) {
	v.Helper()
	if got := u.Warning(func(string, uint64) bool { return false }); (name == "" && got != "") || (name != "" && !strings.Contains(got, "--name "+name+".")) {
		v.Errorf("Warning() = %q, want the unread name %q", got, name)
	}
}

func TestWhichFilesANodeGets(t *testing.T) {
	ran := func(nodes ...Node) func(*volume) {
		return func(v *volume) {
			for _, n := range nodes {
				v.run(n, n.Name)
			}
		}
	}
	ranOldRelease := func(names ...string) func(*volume) {
		return func(v *volume) {
			for _, name := range names {
				v.write(name+".steering", name)
			}
		}
	}
	for what, c := range map[string]struct {
		before        func(*volume)
		starts        Node
		state, unread string
	}{
		"a first start":                 {before: ran(), starts: host("a")},
		"a restart":                     {before: ran(host("a")), starts: host("a"), state: "a"},
		"a new host name":               {before: ran(host("a.example")), starts: host("b"), state: "a.example"},
		"a restart after it":            {before: ran(host("a"), host("b"), host("b")), starts: host("b"), state: "b"},
		"a third host name":             {before: ran(host("a"), host("b"), host("b")), starts: host("c"), state: "b"},
		"the first host name again":     {before: ran(host("a"), host("b")), starts: host("a"), state: "b"},
		"a host name like a port":       {before: ran(host("web-2048")), starts: host("b"), state: "web-2048"},
		"another port":                  {before: ran(host("a")), starts: atPort7170("a"), unread: "a"},
		"two ports":                     {before: ran(atPort7170("a"), host("a")), starts: atPort7170("b"), state: "a-7170", unread: "a"},
		"--name is added":               {before: ran(host("a")), starts: named("n0"), unread: "a"},
		"--name is removed":             {before: ran(named("n0")), starts: host("a"), unread: "n0"},
		"named nodes share it":          {before: ran(named("n0"), named("n1")), starts: named("n0"), state: "n0"},
		"an old release":                {before: ranOldRelease("web-2"), starts: host("b"), state: "web-2"},
		"an old release at this port":   {before: ranOldRelease("a-7170"), starts: atPort7170("b"), state: "a-7170"},
		"an old release, another port":  {before: ranOldRelease("a-7170"), starts: host("b"), unread: "a-7170"},
		"an old release, default port":  {before: ranOldRelease("a"), starts: atPort7170("b"), unread: "a"},
		"an old release has left many":  {before: ranOldRelease("a", "z", "m"), starts: host("b"), state: "m", unread: "z"},
		"an old release has left older": {before: ranOldRelease("a", "b"), starts: host("b"), state: "b"},
		"an old release has left newer": {before: ranOldRelease("a", "b"), starts: host("a"), state: "a", unread: "b"},
	} {
		t.Run(what, func(t *testing.T) {
			v := newVolume(t)
			c.before(v)
			v.wantUnread(v.start(c.starts), c.unread)
			v.wantFile(c.starts.Name+".steering", c.state)
		})
	}
}

// The stored directories have the kinds of files that releases write, so a new kind fails here.
func TestEveryKindOfFileIsInherited(t *testing.T) {
	stored, _ := filepath.Glob("../../server/testdata/stored/*/n0.*")
	if len(stored) == 0 {
		t.Fatal("found no stored files")
	}
	for _, path := range stored {
		suffix := filepath.Ext(strings.TrimSuffix(path, ".gz"))
		isArchive := suffix == ".tar" // of stint backup
		_, isInherited := cutSuffix(suffix, inheritedFiles)
		if !isArchive && !isInherited && !slices.Contains([]string{".usage", ".requests", ".node"}, suffix) {
			t.Errorf("a node does not inherit files like %s", path)
		}
	}
	v := newVolume(t)
	copied := []string{".snapshot", ".snapshot.journal", ".steering", ".jwks", ".tables/plans"}
	moved := []string{".notices", ".regions", ".undelivered.jsonl"}
	for _, suffix := range slices.Concat(copied, moved) {
		v.write("a"+suffix, suffix)
	}
	v.write("a.roster", `{"format":1,"origin":5,"seats":[{"holder":"a"},{"holder":"x"}],"cluster":7,"node":9,"peers":["x"]}`)
	v.start(host("b"))
	for _, suffix := range copied {
		v.wantFile("a"+suffix, suffix)
		v.wantFile("b"+suffix, suffix)
	}
	for _, suffix := range moved {
		v.wantFile("a"+suffix, "")
		v.wantFile("b"+suffix, suffix)
	}
	if got, err := roster.Load(filepath.Join(v.dir, "b.roster")); err != nil || got.Cluster != 7 || got.Node != 0 || got.Exists() {
		t.Errorf("the inherited roster is %+v, %v; want only the cluster's ID", got, err)
	}
}

func TestOnlyUnchangedPredecessorsAreDeleted(t *testing.T) {
	v := newVolume(t)
	v.run(host("a"), "first")
	v.run(host("b"), "second")
	v.start(host("c"))
	v.wantFile("a.steering", "")
	v.wantUnread(v.start(host("b")), "") // it is another node that shares the directory
	v.wantFile("b.steering", "second")
	v.write("b.steering", "change")
	v.write("c.steering", "third")
	v.stop("b")
	v.stop("c")
	v.wantUnread(v.start(host("d")), "b")
	v.wantFile("b.steering", "change")
	v.wantFile("d.steering", "third")
}

func TestNodesThatShareADirectoryInheritOneSetEach(t *testing.T) {
	v := newVolume(t)
	want := []string{"a", "b", "c"}
	for _, name := range want {
		v.write(name+".steering", name)
	}
	names := []string{"x", "y", "z"}
	unread := make([]Dir, len(names))
	var starts sync.WaitGroup
	for i, name := range names {
		starts.Go(func() { unread[i] = v.start(host(name)) })
	}
	starts.Wait()
	var got []string
	for i, name := range names {
		got = append(got, v.read(name+".steering"))
		unread[i].Update(noMember)
		v.wantUnread(unread[i], "")
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("the nodes have the states %q, want %q", got, want)
	}
}

func TestTheOldNodeStopsAfterTheNewOneHasStarted(t *testing.T) {
	for end, happen := range map[string]func(*volume){
		"it was a member":       func(*volume) {},
		"it starts again":       func(v *volume) { v.start(host("a")) },
		"its files are deleted": func(v *volume) { os.Remove(filepath.Join(v.dir, "a.steering")) },
	} {
		t.Run(end, func(t *testing.T) {
			v := newVolume(t)
			v.start(host("a"))
			v.write("a.steering", "a")
			u := v.start(host("b"))
			v.wantFile("b.steering", "")
			v.wantUnread(u, "")
			v.stop("a")
			u.Update(noMember)
			v.wantUnread(u, "a")
			happen(v)
			u.Update(func(string) bool { return end == "it was a member" })
			v.stop("a")
			u.Update(noMember)
			v.wantUnread(u, "")
		})
	}
}

func TestFilesStayUnreadAcrossARestart(t *testing.T) {
	for wasMember, want := range map[bool]string{false: "a", true: ""} {
		v := newVolume(t)
		v.start(host("a"))
		v.write("a.steering", "a")
		u := v.start(host("b"))
		v.stop("a")
		u.Update(func(string) bool { return wasMember })
		v.write("b.steering", "b")
		v.stop("b")
		u.Remember()
		v.wantUnread(v.start(host("b")), want)
	}
}

func TestADeletedFileIsReportedOnce(t *testing.T) {
	for _, names := range []string{"aa", "bc"} {
		for _, file := range []string{"a.snapshot", "a.steering"} {
			v := newVolume(t)
			u := v.start(host("a"))
			v.write(file, "a")
			v.stop("a")
			u.Remember()
			os.Remove(filepath.Join(v.dir, file))
			if got := v.start(host(names[:1])).Missing(); !strings.Contains(got, file) {
				t.Errorf("as %s, Missing() = %q; want %s", names[:1], got, file)
			}
			v.stop(names[:1])
			if got := v.start(host(names[1:])).Missing(); got != "" {
				t.Errorf("at the next start, Missing() = %q; want nothing", got)
			}
		}
	}
}

func TestADeletedUsageFileIsReportedUntilANewOneIsSaved(t *testing.T) {
	lastRuns := map[string]func(*volume){
		"of 0.7.0": func(*volume) {},
		"crashed":  func(v *volume) { v.start(host("a")).UsageSaved(7) },
		"stopped after the deletion": func(v *volume) {
			d := v.start(host("a"))
			d.UsageSaved(7)
			d.Remember()
		},
	}
	for lastRun, prepare := range lastRuns {
		for _, names := range []string{"aaa", "bbb", "bcd"} {
			v := newVolume(t)
			prepare(v)
			v.write("a.steering", "a")
			v.stop("a")
			lost := Run{"a", 7}
			if lastRun == "of 0.7.0" {
				lost.Start = 0
			}
			for i, want := range []Run{lost, lost, {names[1:2], 7}} {
				name := names[i : i+1]
				d := v.start(host(name))
				if got, isLost := d.LastUsage(); got != want || isLost != (i < 2) {
					t.Errorf("last run %s, start %d of %s: LastUsage() = %v, %v; want %v, %v", lastRun, i, names, got, isLost, want, i < 2)
				}
				if i > 0 { // the first start fails
					v.write(name+".usage", name)
					d.UsageSaved(7)
				}
				v.stop(name)
			}
		}
	}
}

func TestWhichFilesImplyAUsageFile(t *testing.T) {
	snapshotWith := func(key hashkey.Key) func(*volume) {
		return func(v *volume) {
			header := snapshot.Header{Cluster: snapshot.Cluster{Partitions: 1, Key: key}, Node: "a", Written: time.Now()}
			if err := snapshot.Create(snapshot.Path(v.dir, "a"), header); err != nil {
				v.Fatal(err)
			}
		}
	}
	for files, c := range map[string]struct {
		write  func(*volume)
		isLost bool
	}{
		"none":                   {func(*volume) {}, false},
		"a snapshot of format 1": {snapshotWith(hashkey.Public), false},
		"a snapshot of format 2": {snapshotWith(hashkey.Key{1}), true},
		"all, and those of a failed start": {func(v *volume) {
			v.write("a.steering", "a")
			v.write("a.usage", "a")
			v.start(host("b"))
			v.stop("b")
		}, false},
	} {
		for _, name := range []string{"a", "b", "c"} {
			v := newVolume(t)
			c.write(v)
			if _, got := v.start(host(name)).LastUsage(); got != c.isLost {
				t.Errorf("files: %s. As %s, the usage is lost: %v; want %v", files, name, got, c.isLost)
			}
		}
	}
}

func TestAFormerPeerIsNoPredecessor(t *testing.T) {
	v := newVolume(t)
	v.write("a.steering", "a")
	v.write("a.roster", `{"format":1,"peers":["b"]}`)
	v.write("b.steering", "b")
	v.wantUnread(v.start(host("a")), "")
}

func TestAnInterruptedCopyIsRepeated(t *testing.T) {
	for _, next := range []string{"b", "c"} {
		v := newVolume(t)
		v.run(host("a"), "whole")
		v.write("b.node", `{"port":7070,"partial":true}`)
		v.write("b.snapshot", "a part")
		v.wantUnread(v.start(host(next)), "")
		v.wantFile(next+".steering", "whole")
	}
}

func TestAFailedCopyIsReported(t *testing.T) {
	v := newVolume(t)
	v.run(host("a"), "a")
	v.write("a.notices", "pending")
	os.Symlink("a.jwks", filepath.Join(v.dir, "a.jwks")) // it cannot be opened
	v.wantUnread(v.start(host("b")), "a")
	v.wantFile("b.steering", "")
	v.wantFile("a.notices", "pending")
}

func TestTheNewestSnapshotWinsInARestoredBackup(t *testing.T) {
	v := newVolume(t)
	for i, name := range []string{"new", "old"} {
		header := snapshot.Header{Cluster: snapshot.Cluster{Partitions: 1}, Node: name, Written: time.Now().AddDate(0, 0, -i)}
		if err := snapshot.Create(snapshot.Path(v.dir, name), header); err != nil {
			t.Fatal(err)
		}
		v.write(name+".steering", name)
	}
	v.start(host("b"))
	v.wantFile("b.steering", "new")
}

// unpack writes the files of a backup, which are older than all others.
func (v *volume) unpack(name, record string) {
	v.write(name+".node", record)
	v.write(name+".steering", "backup")
	os.Chtimes(filepath.Join(v.dir, name+".steering"), time.Unix(1, 0), time.Unix(1, 0))
}

func TestARestoreAppliesOrIsReported(t *testing.T) {
	const backup, backupOf090 = `{"port":7070,"copy":true,"backup":true}`, `{"port":7070,"copy":true}`
	const namedBackup = `{"named":true,"port":7070,"copy":true,"backup":true}`
	for what, c := range map[string]struct {
		ran, ranState, backup, starts string
		state, unread                 string
	}{
		"beside an idle run":              {"b", idle, backup, "b", "backup", ""},
		"and under a new host name":       {"b", idle, backup, "c", "backup", ""},
		"an archive of 0.9.0":             {"b", idle, backupOf090, "b", "backup", ""},
		"beside data":                     {"b", "data", backup, "b", "data", "a"},
		"beside data, of 0.9.0":           {"b", "data", backupOf090, "b", "data", "a"},
		"beside data, under another name": {"b", "data", backup, "c", "data", "a"},
		"of a node that had a --name":     {"b", idle, namedBackup, "b", idle, "a"},
	} {
		t.Run(what, func(t *testing.T) {
			v := newVolume(t)
			v.run(host(c.ran), c.ranState)
			v.unpack("a", c.backup)
			for range 2 {
				v.wantUnread(v.start(host(c.starts)), c.unread)
				v.wantFile(c.starts+".steering", c.state)
				v.stop(c.starts)
			}
		})
	}
}

func TestAnEarlierCopyOfTheDirectoryAppliesOrIsReported(t *testing.T) {
	deploy := func(v *volume, names string) {
		for _, name := range strings.Fields(names) {
			u := v.start(host(name))
			v.write(name+".steering", name)
			v.stop(name)
			u.Remember()
		}
	}
	for what, c := range map[string]struct {
		before, after, starts string
		state, unread         string
	}{
		"one deploy ago":       {"a", "b", "c", "b", "a"},
		"the same host name":   {"a", "b", "b", "b", "a"},
		"the name of the copy": {"a", "b", "a", "a", "b"},
		"two deploys ago":      {"a", "b c", "d", "c", "a"},
		"with a predecessor":   {"a b", "c", "d", "c", "b"},
	} {
		for _, isRunning := range []bool{false, true} {
			t.Run(fmt.Sprint(what, ", running: ", isRunning), func(t *testing.T) {
				v, copied := newVolume(t), t.TempDir()
				v.now = v.now.Add(-24 * time.Hour)
				deploy(v, c.before)
				copyFiles(copied, v.dir)
				deploy(v, c.after)
				if isRunning {
					names := strings.Fields(c.after)
					u := v.start(host(names[len(names)-1]))
					u.Update(noMember)
					v.wantUnread(u, "")
					copyFiles(v.dir, copied)
					u.Update(noMember)
					v.wantUnread(u, c.before[len(c.before)-1:])
					v.stop(names[len(names)-1])
					u.Remember()
				} else {
					copyFiles(v.dir, copied)
				}
				v.wantUnread(v.start(host(c.starts)), c.unread)
				v.wantFile(c.starts+".steering", c.state)
			})
		}
	}
}

func TestASecondRestoreOfTheSameBackupIsReported(t *testing.T) {
	v := newVolume(t)
	const backup = `{"port":7070,"copy":true,"backup":true}`
	v.unpack("a", backup)
	v.run(host("b"), "a later change")
	v.wantUnread(v.start(host("b")), "")
	v.stop("b")
	v.unpack("a", backup)
	v.wantUnread(v.start(host("b")), "a")
}

// copyFiles overwrites files, and keeps their times, as cp -a does.
func copyFiles(to, from string) {
	files, _ := os.ReadDir(from)
	for _, file := range files {
		text, _ := os.ReadFile(filepath.Join(from, file.Name()))
		info, _ := file.Info()
		os.WriteFile(filepath.Join(to, file.Name()), text, 0o600)
		os.Chtimes(filepath.Join(to, file.Name()), info.ModTime(), info.ModTime())
	}
}
