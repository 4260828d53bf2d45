//go:build e2e

package clients

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// A client gives a node three quarters of faultTimeout if it has another. The rest is for the failover, and only a
// failing test uses it up. A client with one address must sit out a stall of stallFor.
const (
	faultTimeout = 40 * time.Second
	stallFor     = 31 * time.Second
)

// A fault is what happens to one node while the others stay healthy.
type fault struct {
	name string
	// direct applies it to a node that the client connects to.
	direct func(*balancer)
	// balanced shows it as a load balancer does, which sends new connections to other nodes.
	balanced func(*balancer)
	// isLasting means that a new client meets it too.
	isLasting bool
	// isSilent means that a client with one address waits in vain, and fails the requests in flight.
	isSilent bool
}

var faults = []fault{
	{name: "refuses", direct: (*balancer).refuse, balanced: (*balancer).closeAll, isLasting: true},
	{name: "drops SYNs", direct: (*balancer).dropSYNs, balanced: (*balancer).forget, isLasting: true, isSilent: true},
	{name: "freezes", direct: (*balancer).freeze, balanced: (*balancer).forget, isLasting: true, isSilent: true},
	{name: "stalls", direct: (*balancer).stall, balanced: stallBriefly},
	{name: "closes before its response", direct: loseResponses, balanced: loseResponses},
}

func stallBriefly(b *balancer) {
	b.stall()
	time.AfterFunc(stallFor, b.resume)
}

func loseResponses(b *balancer) { b.doom(losesResponse) }

// A topology is how a client is given the nodes.
type topology string

const (
	listed         topology = "listed"
	behindName     topology = "name"
	behindBalancer topology = "balancer"
)

const faultPolicy = `name: api
attributes: { user: { application: true } }
key: [user]
rules:
  all: { limits: 5/1h, outcomes: 200 }
`

// With the tag long, TestFaultsInOtherLayouts adds the rest.
func TestFaults(t *testing.T) {
	t.Parallel()
	p := newLimiterProject(t)
	p.runFaults(p.startEveryKind(), p.startNodes(), behindName, "stints")
}

func (p *limiterProject) startEveryKind() []limiter {
	return slices.Concat(
		p.startGo("client", "attributes", "limits"), // with a policy, Go has a fixed timeout: see transport/client/dns_test.go
		p.start("Node.js", "node limited.mjs", append([]string{"attributes", "limits"}, javaScriptKinds...)...),
		p.start("Python", "venv/bin/python3 limited.py", append([]string{"attributes", "limits", "ASGI"}, pythonKinds...)...),
	)
}

// startNodes starts nodes that stay healthy on a starved machine. A failover among them would lose the latest hits, and
// an undecided request must not pass for one that was counted.
func (p *limiterProject) startNodes() []string {
	policy := kit.TempFile(p.t, "api.yaml", faultPolicy)
	return startPatientCluster(p.t, "--failure-mode", "deny", "--policy", policy).Checks()
}

// startPatientCluster starts nodes whose failover takes 23 s. They need most of proc.StartTimeout to agree.
func startPatientCluster(t *testing.T, args ...string) *proc.Cluster {
	t.Helper()
	config := proc.ClusterConfig{Binary: kit.Binary, Nodes: len(podIPs), Args: append([]string{"--patience", "100"}, args...)}
	cluster, err := kit.NewGroup(t).LaunchCluster(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(cluster.Tails(20))
		}
	})
	if err := cluster.AgreeWithin(t.Context(), 2*time.Minute); err != nil {
		t.Fatal(err)
	}
	return cluster
}

func (p *limiterProject) runFaults(limiters []limiter, nodes []string, way topology, scheme string) {
	var running sync.WaitGroup // they mostly wait, so more run at once than t.Parallel would let
	for _, f := range faults {
		for _, l := range limiters {
			run := func(when string, scenario func(*faultVisit), ended func()) {
				running.Go(func() {
					defer ended()
					p.t.Run(fmt.Sprintf("%s/%s/%s/%s/%s", f.name, when, l, way, scheme), func(t *testing.T) {
						scenario(p.newFaultVisit(t, l, nodes, f, way, scheme))
					})
				})
			}
			// Each cell starts when the one before has connected. That spreads their failovers as far as the machine needs.
			hasConnected := make(chan struct{})
			connected := sync.OnceFunc(func() { close(hasConnected) })
			run("in use", func(v *faultVisit) { v.whileInUse(connected) }, connected)
			if f.isLasting && way != behindBalancer {
				run("from the start", (*faultVisit).fromTheStart, func() {})
			}
			<-hasConnected
		}
	}
	running.Wait()
}

// A faultVisit is one cell of the table.
type faultVisit struct {
	*namedVisit
	fault fault
	way   topology
}

func (p *limiterProject) newFaultVisit(t *testing.T, l limiter, nodes []string, f fault, way topology, scheme string) *faultVisit {
	v := &faultVisit{p.newNamedVisit(t, l, scheme, nodes), f, way}
	v.resolveTo(podIPs...)
	_, port, _ := strings.Cut(v.pods[0].addrs[0], ":")
	hosts := []string{v.name + ":" + port}
	switch way {
	case listed: // the certificate has no addresses, so each has a name of its own
		hosts = nil
		for i, ip := range podIPs {
			one := &namedVisit{visit: &visit{t: t, name: fmt.Sprint("n", i, v.name)}, dir: v.dir}
			one.resolveTo(ip)
			hosts = append(hosts, one.name+":"+port)
		}
	case behindBalancer:
		v.resolveTo(podIPs[0])
		v.pods[0].locked(func() { v.pods[0].nodes = nodes })
	}
	v.url = fmt.Sprintf("%s://%s?timeout=%v", scheme, strings.Join(hosts, ","), faultTimeout.Seconds())
	return v
}

const faultKeys = 4

// overlap sends one request for each key at an interval, without waiting for the others.
func (v *faultVisit) overlap(interval time.Duration) {
	var running sync.WaitGroup
	for key := range faultKeys {
		running.Go(func() { v.send(key, "") })
		time.Sleep(interval)
	}
	running.Wait()
}

// whileInUse breaks the node that the client has chosen. Several requests meet the fault together.
func (v *faultVisit) whileInUse(connected func()) {
	v.overlap(0)
	connected()
	pod := slices.MaxFunc(v.pods, func(a, b *balancer) int { return int(a.calls.Load() - b.calls.Load()) })
	mayFail, interval := int64(0), time.Duration(0)
	if v.way == behindBalancer {
		v.fault.balanced(pod)
		if v.fault.isSilent {
			// A check that is queued behind a silent one leaves when that times out. With the same deadline, it could
			// reach a node just as its caller gives up.
			mayFail, interval = faultKeys, faultTimeout/8
		}
	} else {
		v.fault.direct(pod)
	}
	v.overlap(interval)
	pod.endStall() // the node now also gets the call that the client has given up
	failed := v.failed.Load()
	if failed > 0 && mayFail > 0 {
		kit.WaitFor(v.t, "a decision", func() bool { return v.limiter.status(v.t, v.url, v.name, "") < 500 })
	}
	for i := range 5 * faultKeys {
		v.send(i%faultKeys, "")
	}
	if allowed, later := v.allowed.Load(), v.failed.Load()-failed; allowed != 5*faultKeys || failed > mayFail || later > 0 {
		v.t.Errorf("%d requests passed, %d failed in the fault and %d later; want %d, at most %d and 0", allowed, failed, later, 5*faultKeys, mayFail)
	}
}

// fromTheStart breaks the first address. Each request is the first of a new client, which picks an address at random.
func (v *faultVisit) fromTheStart() {
	const clients = 3
	v.fault.direct(v.pods[0])
	var running sync.WaitGroup
	for i := range clients {
		stintURL := strings.Replace(v.url, "://", fmt.Sprint("://client", i, "@"), 1)
		running.Go(func() {
			if status := v.limiter.status(v.t, stintURL, v.name, ""); status != http.StatusOK {
				v.t.Errorf("the first request got %d, want 200", status)
			}
		})
	}
	running.Wait()
}
