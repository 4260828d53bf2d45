//go:build e2e

// Package messages tests limits on messages with real WebSocket and gRPC clients, on three proxies.
package messages

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

func TestMain(m *testing.M) { kit.Main(m) }

const (
	hourlyLimit = 100
	connections = 6
)

var rules = fmt.Sprintf(`name: chat
client_ip: { trusted_proxies: [private] }
attributes: { user: [{ query: user }, { header: User }] }
key: [user]
rules:
  exact:  { match: /exact/, per: message, limits: %d/1h }
  slow:   { match: /slow/, per: message, limits: 20/1s, delay: 2s }
  volume: { per: message, limits: 50000000/1h, cost: { expr: message.size } }
`, hourlyLimit)

// A site is three proxies in front of one backend.
type site struct {
	*proc.Cluster
	addresses []string
}

func startSite(t *testing.T, backend, policy string, args ...string) *site {
	t.Helper()
	s, addressOf := new(site), map[string]string{}
	ports := kit.FreePorts(t, 3)
	listen := func(name string) []string {
		if addressOf[name] == "" {
			addressOf[name] = kit.Loopback(ports[len(s.addresses)])
			s.addresses = append(s.addresses, addressOf[name])
		}
		return []string{"--listen", addressOf[name]}
	}
	args = append(args, "--backend", backend, "--policy", kit.TempFile(t, "chat.yaml", policy), "--patience", "5")
	var err error
	s.Cluster, err = kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{Binary: kit.Binary, Nodes: 3, Proxy: true, Args: args, ArgsOf: listen})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range s.Nodes {
		if err := n.Listening(t.Context(), addressOf[n.Name]); err != nil {
			t.Fatal(err, n.Tail(20))
		}
	}
	return s
}

// A job is what a client does: it sends Count messages on a stream to each URL, all at once.
type job struct {
	URLs  []string `json:"urls"`
	Count int      `json:"count"`
}

// A result is how one stream has ended.
type result struct {
	Acks       int
	Code       int // 0 if all messages were acknowledged
	Reason     string
	Rank       int // in the order of ending
	Compressed bool

	// These are of a client that reconnects. The code of a close that was not clean is negative.
	Sent   int
	Closes []int
}

// A client is a real client of one protocol.
type client struct {
	name string
	run  func(t *testing.T, j job) []result
	// code and wait are how a denial ends a stream, and a part of its reason.
	code int
	wait string
}

// jobOf has six streams of a loud user, two for each proxy, and then one of a quiet user.
func (s *site) jobOf(path, loud string, count int) job {
	j := job{Count: count}
	for i := range connections {
		j.URLs = append(j.URLs, fmt.Sprintf("ws://%s/%s/Talk?user=%s", s.addresses[i%len(s.addresses)], path, loud))
	}
	j.URLs = append(j.URLs, fmt.Sprintf("ws://%s/%s/Talk?user=quiet-%s", s.addresses[0], path, loud))
	return j
}

// checkLimits runs a client without and with `delay`. received counts a user's messages at the backend.
func (s *site) checkLimits(t *testing.T, c client, received func(user string) int) {
	user := c.name + "-exact"
	results := c.run(t, s.jobOf("exact", user, 40))
	acks, closed := 0, 0
	for _, r := range results[:connections] {
		acks += r.Acks
		if r.Acks < 40 {
			closed++
		}
		if !r.Compressed || (r.Acks < 40 && (r.Code != c.code || !strings.Contains(r.Reason, c.wait))) {
			t.Errorf("a stream ended with %+v, want compression, and all messages or the code %d with %s", r, c.code, c.wait)
		}
	}
	quiet := results[connections]
	t.Logf("limit of %d: the backend got %d of 240 messages, %d streams were ended; another user got %d of 40", hourlyLimit, received(user), closed, quiet.Acks)
	if received(user) != hourlyLimit || acks > hourlyLimit || quiet.Acks != 40 {
		t.Errorf("the backend got %d messages, and the streams ended with %+v; want %d, and all 40 of the last stream", received(user), results, hourlyLimit)
	}

	user = c.name + "-slow"
	results = c.run(t, s.jobOf("slow", user, 12))
	last := 0
	for _, r := range results {
		last = max(last, r.Rank)
		if r.Acks != 12 {
			t.Errorf("under delay, a stream ended with %+v, want all 12 messages", r)
		}
	}
	quiet = results[connections]
	t.Logf("20/1s with delay: the backend got %d of 72 messages; another user finished as number %d of 7", received(user), quiet.Rank+1)
	if received(user) != 72 || quiet.Rank == last {
		t.Errorf("under delay, the backend got %d messages, and the streams ended with %+v; want 72, and the last stream not to end last",
			received(user), results)
	}
}
