package server

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/transport/proxy"
)

// withAllParts returns the settings of a node that has each part of a node with a network. That network is simulated.
func withAllParts(t *testing.T) Config {
	const ip = "192.0.2.1"
	host := simnet.New(1).Host(ip)
	c, _ := regionConfig(t, "us=https://192.0.2.2:7070")
	c.Network, c.Bind, c.AdminBind, c.Port = host, ip, ip, DefaultPort
	c.Data, c.MaxLines, c.Log = t.TempDir(), 1<<12, quiet
	c.GRPC, c.RESP = true, true
	c.Policies = []string{"testdata/api.yaml"}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
	c.Proxy = &proxy.Config{Listen: ip + ":8080", Backends: []string{"http://192.0.2.3"}, Dial: dial}
	c.AccessLog = filepath.Join(t.TempDir(), "access.log")
	return c
}

// simulate runs a test in simulated time.
func simulate(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour) // fasthttp ends its idle workers by a timer
		test(t)
	})
}

// startChanged is Start with a changed list of parts.
func startChanged(t *testing.T, c Config, change func([]lifecycle.Part) []lifecycle.Part) (*Server, error) {
	t.Helper()
	s, err := newServer(c)
	if err != nil {
		t.Fatal(err)
	}
	return s, s.start(change(partsOf(s)))
}

// mustStartChanged also waits until the node is ready.
func mustStartChanged(t *testing.T, c Config, change func(*lifecycle.Part)) *Server {
	t.Helper()
	s, err := startChanged(t, c, func(parts []lifecycle.Part) []lifecycle.Part {
		for i := range parts {
			change(&parts[i])
		}
		return parts
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTheOrderOfAShutdown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var steps []string
		record := func(name string, step *func(*lifecycle.Shutdown) error) {
			if original := *step; original != nil {
				*step = func(stop *lifecycle.Shutdown) error {
					steps = append(steps, name)
					return original(stop)
				}
			}
		}
		s := mustStartChanged(t, withAllParts(t), func(p *lifecycle.Part) {
			record("hand over "+p.Name, &p.HandOver)
			record("stop "+p.Name, &p.Stop)
		})
		if err := errors.Join(s.Close(), s.Unsaved()); err != nil {
			t.Errorf("the shutdown has failed: %v", err)
		}
		for reason, order := range map[string][]string{
			"load balancers learn of it before the drain":    {"hand over readiness", "hand over ports"},
			"overtime may outlast the supervisor's patience": {"hand over ports", "hand over rules of programs", "hand over forwarded requests"},
			"the last requests charge other regions, and are in the usage": {
				"hand over forwarded requests", "hand over links to other regions", "hand over review of rejected tokens",
				"hand over requests that lack a table", "hand over requests that gateways give up",
				"hand over recent denials", "hand over usage history",
			},
			"only a member can hand over":                     {"hand over usage history", "hand over webhook events", "hand over counters"},
			"peers change the overrides while they can call":  {"hand over counters", "stop peer port", "stop overrides"},
			"the next process reads the files once it may":    {"stop overrides", "stop JWT keys", "stop record of the files", "stop counters"},
			"health checks get a response until the very end": {"stop counters", "stop admin port", "stop fetching of JWT keys", "stop tables from URLs"},
			"a successor needs the files and the ports":       {"stop counters", "stop admin port", "stop listeners", "stop last responses"},
			"a task may write to the access log":              {"stop tables from URLs", "stop background tasks", "stop telemetry"},
		} {
			got := slices.DeleteFunc(slices.Clone(steps), func(step string) bool { return !slices.Contains(order, step) })
			if !slices.Equal(got, order) {
				t.Errorf("the order is %q; want %q, because %s", got, order, reason)
			}
		}
	})
}

func TestAStartThatFailsAnywhereLeavesNothingBehind(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := withAllParts(t)
		first := mustStartChanged(t, c, func(*lifecycle.Part) {})
		allowed(t, first, "ann", "1/24h")
		first.Close()
		synctest.Wait()
		before := goleak.IgnoreCurrent()

		cause := errors.New("this part fails")
		failing := lifecycle.Part{Start: func() error { return cause }}
		// Each start needs the ports and the lock that the one before has had.
		for i, part := range partsOf(first) {
			_, err := startChanged(t, c, func(parts []lifecycle.Part) []lifecycle.Part { return slices.Insert(parts, i+1, failing) })
			if err != cause {
				t.Fatalf("a start that fails after %q = %v, want %v", part.Name, err, cause)
			}
			synctest.Wait()
			if err := goleak.Find(before, goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2")); err != nil {
				t.Fatalf("after a start that has failed after %q: %v", part.Name, err)
			}
		}

		last := mustStartChanged(t, c, func(*lifecycle.Part) {})
		if allowed(t, last, "ann", "1/24h") {
			t.Error("the failed starts have lost a counter")
		}
		last.Close()
	})
}

func TestEveryFileBelongsToOnePart(t *testing.T) {
	owners := map[datafile.Kind][]string{}
	for _, part := range partsOf(new(Server)) {
		for _, store := range part.Stores {
			owners[store.File] = append(owners[store.File], part.Name)
		}
	}
	for _, file := range datafile.Kinds() {
		if len(owners[file]) != 1 {
			t.Errorf("%s belongs to the parts %q, want one", file.Suffix, owners[file])
		}
	}
}

func TestEveryStoreReachesHealthAndTheExitStatus(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := mustStartChanged(t, withAllParts(t), func(p *lifecycle.Part) {
			for i := range p.Stores {
				store := &p.Stores[i]
				isKeptCurrent := slices.Contains([]datafile.Role{datafile.State, datafile.History, datafile.Cache}, store.File.Role)
				if isKeptCurrent && store.Failure == nil && store.File != datafile.UsageJournal {
					t.Errorf("health cannot tell whether %s is saved", store.File.Suffix)
				}
				fail := func() error { return errors.New("broken " + store.File.Suffix) }
				store.Failure, store.Unsaved = fail, fail
			}
		})
		s.faults()
		time.Sleep(health.Disk.After)
		faults := s.faults()
		s.Close()
		for _, file := range datafile.Kinds() {
			want := "This node cannot save " + file.Contents + " (broken " + file.Suffix + ")."
			if !slices.ContainsFunc(faults, func(f health.Fault) bool { return f.Cause == health.Disk.Name && strings.HasPrefix(f.Text, want) }) {
				t.Errorf("health has %v, and lacks %q", faults, want)
			}
			if err := s.Unsaved(); err == nil || !strings.Contains(err.Error(), "broken "+file.Suffix) {
				t.Errorf("Unsaved() = %v, which lacks %s", err, file.Suffix)
			}
		}
	})
}

func TestABackupHasEveryStoreThatMayBeCopied(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := withAllParts(t)
		s := mustStartChanged(t, c, func(*lifecycle.Part) {})
		allowed(t, s, "ann", "1/24h")
		allowed(t, s, "ann", "1/24h") // a denial
		// This node has nothing to write to the other files.
		flushed := []datafile.Kind{datafile.Snapshot, datafile.Overrides, datafile.Denials, datafile.Usage, datafile.Record}
		for _, file := range datafile.Kinds() {
			if !slices.Contains(flushed, file) {
				if err := os.WriteFile(file.Path(c.Data, c.Name), []byte("{}"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		var archive bytes.Buffer
		if err := s.backUp(&archive); err != nil {
			t.Errorf("backUp() = %v", err)
		}
		s.Close()

		var got []string
		for files := tar.NewReader(&archive); ; {
			file, err := files.Next()
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			if file.Size > 0 {
				got = append(got, file.Name)
			}
		}
		want := []string{"a.snapshot", "a.steering", "a.roster", "a.jwks", "a.tables", "a.denials", "a.usage", "a.node"}
		if !slices.Equal(got, want) {
			t.Errorf("the backup has %q, want %q", got, want)
		}
	})
}
