//go:build e2e && long

package soak

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const (
	nodes = 3
	users = 200
	// quota is the limit of the rule quota, and estimate what the rule tokens reserves.
	quota, estimate = 5, 100
	// fixedCost is the cost under the rules fixed-cost and route-cost.
	fixedCost   = 7
	tokenSecret = "the secret that signs the tokens of the soak test"
)

// A site is the proxies, and a load balancer's view of them.
type site struct {
	*proc.Cluster
	addresses [nodes]string
	isOut     [nodes]atomic.Bool // the node gets no new requests
	dir       string
	webhook   string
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

	addressOf := map[string]string{}
	for i, port := range kit.FreePorts(t, nodes) {
		s.addresses[i] = kit.Loopback(port)
		addressOf[fmt.Sprint("n", i)] = s.addresses[i]
	}
	var err error
	s.Cluster, err = kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{
		Binary: kit.Binary, Nodes: nodes, Proxy: true,
		// A node that is starved of CPU must not be taken for a stalled one.
		Args: []string{
			"--backend", backend, "--policy", s.writePolicy(t, 1), "--data", t.TempDir(), "--notify-private",
			"--access-log", os.DevNull, "--patience", "20", "--drain", "1s",
		},
		ArgsOf: func(name string) []string { return []string{"--listen", addressOf[name]} },
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range s.Nodes {
		if err := n.Listening(t.Context(), s.addresses[i]); err != nil {
			t.Fatal(err, n.Tail(20))
		}
	}
	return s
}

func userName(i int) string { return fmt.Sprint("u", i) }

// veteran returns the node that never restarts.
func (s *site) veteran() *proc.Node { return s.Nodes[0] }

// addressFor returns the address of a node, or the veteran's while that node is out.
func (s *site) addressFor(node int) string {
	if s.isOut[node].Load() {
		return s.addresses[0]
	}
	return s.addresses[node]
}

func (s *site) writePolicy(t *testing.T, version int) (path string) {
	path = filepath.Join(s.dir, "soak.yaml")
	tokenFile, webhookFile := filepath.Join(s.dir, "token.secret"), filepath.Join(s.dir, "webhook.secret")
	kit.WriteFile(t, path, fmt.Sprintf(policyTemplate, tokenFile, s.webhook, quota, estimate, version, webhookFile, fixedCost))
	return path
}

// push installs a new version of the policy, and gives a caller that sends nothing an override and a block.
func (s *site) push(t *testing.T, version int) {
	admin, caller := "--admin="+s.veteran().Admin(), fmt.Sprint("user=absent", version)
	kit.Expect(t, kit.ExitOK, "", "policy", "push", s.writePolicy(t, version), admin)
	kit.Expect(t, kit.ExitOK, "", "override", "set", caller, "9/30d", "--rule", "quota", admin)
	kit.Expect(t, kit.ExitOK, "", "block", caller, "--for", "1m", admin)
}

// restart stops a node while its requests run, and starts it again.
func (s *site) restart(t *testing.T, node int) {
	n := s.Nodes[node]
	s.isOut[node].Store(true)
	defer s.isOut[node].Store(false)
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err, n.Tail(20))
	}
	if err := s.Restart(n); err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, n)
	if err := n.Listening(t.Context(), s.addresses[node]); err != nil {
		t.Fatal(err, n.Tail(20))
	}
}
