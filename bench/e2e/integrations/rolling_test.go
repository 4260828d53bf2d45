//go:build e2e

package integrations

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// Three nodes behind load balancers get a rolling restart under load from clients with and without
// keep-alive. Every call is decided, and no limit is exceeded. The proxies run the configurations
// of the manual, all at once in front of one cluster.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	base, err := proc.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	// Each node has its own address, so that all have the same ports, as in the manual.
	var places []proc.Host
	for i := range 3 {
		places = append(places, proc.Host{Host: fmt.Sprint("127.0.0.", i+1), Port: base})
	}
	g := kit.NewGroup(t)
	cl, err := g.StartCluster(context.Background(), proc.ClusterConfig{
		Binary: kit.Binary, Nodes: len(places), Hosts: places, Args: []string{"--patience", "5", "--drain", "3s", "--policy", kit.TempFile(t, "rolling.yaml", rollingPolicy)},
	})
	if err != nil {
		t.Fatal(err)
	}
	fronts := startFronts(t, g, base)
	callers := map[string]*callers{}
	for _, f := range fronts {
		if f.missing == "" {
			callers[f.name] = startCallers(t, f)
		}
	}
	during := func(what string) {
		for _, c := range callers {
			c.during(what)
		}
	}
	if len(callers) > 0 {
		time.Sleep(time.Second)
		for _, n := range cl.Nodes {
			during(n.Name + " stops")
			if err := n.Stop(proc.StopTimeout); err != nil {
				t.Error(err)
			}
			during(n.Name + " starts")
			if err := cl.Restart(n); err != nil {
				t.Fatal(err)
			}
			if out, code := kit.Stint(t, "health", "--wait", "20s", "--admin", n.Admin()); code != kit.ExitOK {
				t.Fatalf("%s is not ready after its restart: %s\n%s", n.Name, out, n.Tail(20))
			}
		}
		during("all are back")
		time.Sleep(time.Second)
	}
	for _, f := range fronts {
		t.Run(f.name, func(t *testing.T) {
			if f.missing != "" {
				prereq.Missing(t, "%v", f.missing)
			}
			callers[f.name].stop()
			callers[f.name].report(t, f)
			if t.Failed() {
				t.Log(f.process.Tail(20))
			}
		})
	}
	if t.Failed() {
		t.Log(cl.Tails(30))
	}
}
