//go:build e2e && linux

package proc

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func fakeCluster(t *testing.T, nodes int, env ...string) (*Group, *Cluster, error) {
	t.Helper()
	return fakeClusterAt(t, 0, nodes, env...)
}

func fakeClusterAt(t *testing.T, port, nodes int, env ...string) (*Group, *Cluster, error) {
	t.Helper()
	g := group(t)
	cl, err := g.StartCluster(t.Context(),
		ClusterConfig{Binary: os.Args[0], Nodes: nodes, Port: port, Env: env, Args: []string{"--leave-timeout", "1s"}})
	return g, cl, err
}

func TestClusterWaitsForItsNodesToAgree(t *testing.T) {
	_, cl, err := fakeCluster(t, 3, "WRONG_n1=slow", "WRONG_n2=ring")
	if err != nil {
		t.Fatal(err)
	}
	if got := len(cl.Checks()); got != 3 {
		t.Errorf("Checks() has %d addresses, want 3", got)
	}
	for i, n := range cl.Nodes {
		flags := n.Tail(1)
		first := strings.Contains(flags, "--first")
		if first != (i == 0) || !strings.Contains(flags, "--leave-timeout 1s") || strings.Contains(flags, n.Gossip()) {
			t.Errorf("%s has the flags %s; want --first only on n0, the cluster's flags, and not its own address", n.Name, flags)
		}
		for _, o := range cl.Nodes {
			if o != n && !strings.Contains(flags, o.Gossip()) {
				t.Errorf("%s does not know %s: %s", n.Name, o.Name, flags)
			}
		}
	}
	if err := cl.Stop(); err != nil || len(cl.Running()) != 0 {
		t.Errorf("Stop() = %v with %d nodes running, want nil and 0", err, len(cl.Running()))
	}
}

func TestClusterStartsANodeAgain(t *testing.T) {
	_, cl, err := fakeCluster(t, 2)
	if err != nil {
		t.Fatal(err)
	}
	n := cl.Nodes[0]
	if err := cl.Restart(n); err == nil {
		t.Error("Restart() of a running node succeeded, want an error")
	}
	n.Kill()
	if got := len(cl.Checks()); got != 1 {
		t.Errorf("Checks() has %d addresses with one of two nodes dead, want 1", got)
	}
	if err := cl.Restart(n); err != nil {
		t.Fatal(err)
	}
	if err := cl.Agree(t.Context()); err != nil {
		t.Error(err)
	}
	if strings.Contains(n.Tail(1), "--first") {
		t.Error("a node that comes back must not be first: the others are there")
	}
	a, err := cl.Add("--advertise", "192.0.2.1")
	if err != nil || a.Name != "n2" || len(cl.Running()) != 3 {
		t.Fatalf("Add() = %v, %v; want n2 as the third running node", a, err)
	}
	// Its own flags stay, and its own binary is used from the next start on.
	a.Kill()
	a.Binary = filepath.Join(t.TempDir(), "newer")
	if err := os.Symlink(os.Args[0], a.Binary); err != nil {
		t.Fatal(err)
	}
	if err := cl.Restart(a); err != nil {
		t.Fatal(err)
	}
	if args := strings.Join(a.cmd.Args, " "); a.cmd.Path != a.Binary || !strings.HasSuffix(args, "--advertise 192.0.2.1") {
		t.Errorf("started %s with %s, want the node's own binary and flags", a.cmd.Path, args)
	}
}

func TestClusterSaysWhatFailed(t *testing.T) {
	g, _, err := fakeCluster(t, 3, "WRONG_n1=exit")
	if err == nil || !strings.Contains(err.Error(), "n1 has ended (exit status 1)") ||
		!strings.Contains(err.Error(), "n1: cannot bind") {
		t.Errorf("StartCluster() = %v, want n1's exit status and log", err)
	}
	for _, p := range g.procs {
		if p.Running() {
			t.Errorf("%s still runs", p.Name)
		}
	}
}

// A cluster that has lost a node before the others started is not a smaller cluster.
func TestClusterNamesANodeThatEndedEarly(t *testing.T) {
	g := group(t)
	awaitN1 := func(name string) []string {
		if name == "n2" {
			<-g.procs[1].Done()
		}
		return nil
	}
	_, err := g.StartCluster(t.Context(), ClusterConfig{Binary: os.Args[0], Nodes: 3, Env: []string{"WRONG_n1=exit"}, ArgsOf: awaitN1})
	if err == nil || !strings.Contains(err.Error(), "n1 has ended (exit status 1)") {
		t.Errorf("StartCluster() = %v, want n1's exit status", err)
	}
}

func TestClusterThatNeverAgrees(t *testing.T) {
	_, cl, err := fakeCluster(t, 2)
	if err != nil {
		t.Fatal(err)
	}
	// A third node that the other two never hear of: each sees two alive, and there are three.
	if _, err := cl.Add(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := cl.Agree(ctx); err == nil {
		t.Error("Agree() succeeded, want an error")
	}
}

func TestFixedPorts(t *testing.T) {
	p, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	_, cl, err := fakeClusterAt(t, p, 2)
	if err != nil || cl.Nodes[0].Port != p {
		t.Errorf("StartCluster() = %+v, %v; want the first node on port %d", cl, err, p)
	}
	if _, _, err := fakeClusterAt(t, p, 2); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("StartCluster() on a used port = %v, want an error that says so", err)
	}
	if _, err := (&Group{}).StartCluster(t.Context(), ClusterConfig{}); err == nil {
		t.Error("StartCluster() without nodes succeeded, want an error")
	}
}

func TestBuildReportsTheCompiler(t *testing.T) {
	if _, err := Go(t.Context(), "", nil, "build", "./no/such/package"); err == nil ||
		!strings.Contains(err.Error(), "no/such/package") {
		t.Errorf("Go() = %v, want an error that names the package", err)
	}
	root, err := ModuleRoot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(root, "cmd", "stint")); err != nil {
		t.Error(err)
	}
}

func TestClusterOnSeparateHosts(t *testing.T) {
	ports, err := FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	g := group(t)
	cl, err := g.StartCluster(t.Context(), ClusterConfig{
		Binary: os.Args[0], Nodes: 2, ArgsOf: func(name string) []string { return []string{"--data", "/x/" + name} },
		Hosts: []Host{{Host: "127.0.0.1", Port: ports[0], Prefix: []string{"env", "PLACE=1"}},
			{Host: "127.0.0.1", Port: ports[1]}, {Host: "127.0.0.1", Port: ports[2]}},
	})
	if err != nil {
		t.Fatal(err)
	}
	flags := cl.Nodes[0].Tail(1)
	if n := cl.Nodes[0]; n.Port != ports[0] || !strings.Contains(flags, "--admin-bind 127.0.0.1") ||
		!strings.Contains(flags, "--data /x/n0") {
		t.Errorf("%s at %s has the flags %s, want its host's port, --admin-bind and its own --data", n.Name, n.Checks(), flags)
	}
	if n, err := cl.Add(); err != nil || n.Port != ports[2] {
		t.Errorf("Add() = %+v, %v; want a node on the third host", n, err)
	}
	if _, err := cl.Add(); err == nil || len(cl.Nodes) != 3 {
		t.Errorf("Add() with all three hosts used = %v, want an error", err)
	}
	cl.Kill()
	if len(cl.Running()) != 0 {
		t.Error("some nodes are running after Kill()")
	}
}
