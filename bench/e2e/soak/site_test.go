//go:build e2e && long

package soak

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const (
	// homeNodes is the size of the home region. The remote region has one node, the last of all.
	homeNodes = 3
	nodes     = homeNodes + 1
	users     = 200
	// quota is the limit of the rule quota, and estimate what the rule tokens reserves.
	quota, estimate = 5, 100
	// fixedCost is the cost under the rules fixed-cost and route-cost.
	fixedCost   = 7
	tokenSecret = "the secret that signs the tokens of the soak test"
)

// A site is the proxies of two joined regions, and a load balancer's view of them.
type site struct {
	proxies [nodes]proxy
	dir     string
	webhook string
	regions *regionSetup
}

type proxy struct {
	*proc.Node
	cluster *proc.Cluster
	address string
	isOut   atomic.Bool // it gets no new requests
}

func startSite(t *testing.T, backend string) *site {
	s := &site{dir: t.TempDir(), webhook: kit.NewWebhookReceiver(t).URL}
	plans := []string{"user,plan,quota,day"}
	for i := range users {
		plans = append(plans, fmt.Sprintf("%s,%s,%d,%d", userName(i), []string{"free", "pro"}[i%2], 10_000_000+i, 1+i%31))
	}
	kit.WriteFile(t, filepath.Join(s.dir, "plans.csv"), strings.Join(plans, "\n")+"\n")
	kit.WriteFile(t, filepath.Join(s.dir, "token.secret"), tokenSecret+"\n")
	kit.WriteFile(t, filepath.Join(s.dir, "webhook.secret"), "whsec_"+base64.StdEncoding.EncodeToString([]byte(tokenSecret))+"\n")

	ports := kit.FreePorts(t, nodes)
	s.regions = newRegionSetup(t, ports[:homeNodes], ports[homeNodes:])
	args := []string{
		"--backend", backend, "--policy", s.writePolicy(t, 1), "--notify-private", "--access-log", os.DevNull, "--drain", "1s",
		// A node that is starved of CPU must not be taken for a stalled one.
		"--patience", "20",
	}
	s.startRegion(t, homeRegion, s.proxies[:homeNodes], ports[:homeNodes], args)
	s.startRegion(t, remoteRegion, s.proxies[homeNodes:], ports[homeNodes:], args)
	return s
}

// startRegion starts a cluster on the given base ports, and fills in its proxies.
func (s *site) startRegion(t *testing.T, region string, proxies []proxy, ports []int, args []string) {
	var hosts []proc.Host
	addressOf := map[string]string{}
	for i, port := range kit.FreePorts(t, len(proxies)) {
		hosts = append(hosts, proc.Host{Host: "127.0.0.1", Port: ports[i]})
		addressOf[fmt.Sprint("n", i)] = kit.Loopback(port)
	}
	cluster, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{
		Binary: kit.Binary, Nodes: len(proxies), Hosts: hosts, Proxy: true, TLS: true, Token: s.regions.adminToken,
		Args:   slices.Concat(args, s.regions.nodeFlags, []string{"--region", region, "--data", t.TempDir()}),
		ArgsOf: func(name string) []string { return []string{"--listen", addressOf[name]} },
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range cluster.Nodes {
		p := &proxies[i]
		p.Node, p.cluster, p.address = n, cluster, addressOf[n.Name]
		if err := n.Listening(t.Context(), p.address); err != nil {
			t.Fatal(err, n.Tail(20))
		}
	}
}

func userName(i int) string { return fmt.Sprint("u", i) }

// veteran returns the node that never restarts.
func (s *site) veteran() *proc.Node { return s.proxies[0].Node }

// remote returns the node of the remote region.
func (s *site) remote() *proc.Node { return s.proxies[homeNodes].Node }

// command adds the flags that send a stint command to the veteran.
func (s *site) command(args ...string) []string {
	return slices.Concat(args, s.regions.commandFlags, []string{"--admin", s.veteran().Admin()})
}

// addressFor returns the address of a node, or the veteran's while that node is out.
func (s *site) addressFor(node int) string {
	if s.proxies[node].isOut.Load() {
		return s.proxies[0].address
	}
	return s.proxies[node].address
}

func (s *site) writePolicy(t *testing.T, version int) (path string) {
	path = filepath.Join(s.dir, "soak.yaml")
	tokenFile, webhookFile := filepath.Join(s.dir, "token.secret"), filepath.Join(s.dir, "webhook.secret")
	kit.WriteFile(t, path, fmt.Sprintf(policyTemplate, tokenFile, s.webhook, quota, estimate, version, webhookFile, fixedCost))
	return path
}

// push installs a new version of the policy, and gives a caller that sends nothing an override and a block.
func (s *site) push(t *testing.T, version int) {
	caller := fmt.Sprint("user=absent", version)
	kit.Expect(t, kit.ExitOK, "", s.command("policy", "push", s.writePolicy(t, version))...)
	kit.Expect(t, kit.ExitOK, "", s.command("override", "set", caller, "9/30d", "--rule", "quota")...)
	kit.Expect(t, kit.ExitOK, "", s.command("block", caller, "--for", "1m")...)
}

// restart stops a node while its requests run, and starts it again.
func (s *site) restart(t *testing.T, node int) {
	p := &s.proxies[node]
	p.isOut.Store(true)
	defer p.isOut.Store(false)
	if err := p.Stop(time.Minute); err != nil {
		t.Fatal(err, p.Tail(20))
	}
	if err := p.cluster.Restart(p.Node); err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, p.Node)
	if err := p.Listening(t.Context(), p.address); err != nil {
		t.Fatal(err, p.Tail(20))
	}
}
