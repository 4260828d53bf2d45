package members

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// onLoopback starts a node on real sockets. It spreads news quickly, but sends no probes, so a
// busy machine never makes it suspect a member.
func onLoopback(t *testing.T, name string, start uint64, change func(*Config), seeds ...*Members) *Members {
	t.Helper()
	cfg := Config{
		Name: name, StartID: start, BindAddr: "127.0.0.1", PeerPort: 1, DataPort: 2, Constants: testConstants, Secret: []byte("a secret"),
		Timing: Timing{
			ProbeInterval: time.Hour, Dial: patience, GossipInterval: 20 * time.Millisecond,
			FirstRejoin: 50 * time.Millisecond, Rejoin: 200 * time.Millisecond, Reclaim: 100 * time.Millisecond, Debounce: 5 * time.Millisecond,
		},
	}
	for _, s := range seeds {
		cfg.Seeds = append(cfg.Seeds, s.Addr().String())
	}
	if change != nil {
		change(&cfg)
	}
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

const patience = time.Minute // only a failing test waits so long

// probing makes a node notice crashes. On a busy machine it may also declare a live member dead, until
// that member refutes it.
func probing(c *Config) {
	c.Timing.ProbeInterval = 100 * time.Millisecond
	c.Timing.ProbeTimeout = 50 * time.Millisecond
}

func TestSockets(t *testing.T) {
	n0 := onLoopback(t, "n0", 1, probing)
	n1 := onLoopback(t, "n1", 2, probing, n0)
	n2 := onLoopback(t, "n2", 3, nil, n0)
	for _, m := range []*Members{n0, n1, n2} {
		await(t, m, patience, func(v *View) bool { return live(v) == 3 })
	}

	// A port that is taken.
	_, err := New(Config{Name: "n3", StartID: 9, BindAddr: "127.0.0.1", BindPort: n0.Addr().Port()})
	if err == nil || !strings.Contains(err.Error(), "a different --port") {
		t.Errorf("New() on a port in use = %v, want an error that suggests --port", err)
	}

	// A quick restart at the same port.
	port := n2.Addr().Port()
	n2.Close()
	n2 = onLoopback(t, "n2", 4, func(c *Config) { c.BindPort = port }, n0)
	await(t, n1, patience, func(v *View) bool { m, _ := v.Get("n2"); return m.StartID == 4 && m.State == Alive })

	// A crash.
	n2.Close()
	await(t, n0, patience, hasState("n2", Dead))
	await(t, n1, patience, hasState("n2", Dead))

	// n2 is back at another port, and finds its seed by a host name. The seed "localhost" is n2
	// itself, so n2 does not call it.
	n2 = onLoopback(t, "n2", 5, func(c *Config) {
		c.Seeds = []string{fmt.Sprint("localhost:", n0.Addr().Port()), "localhost"}
	})
	await(t, n1, patience, func(v *View) bool { m, _ := v.Get("n2"); return m.StartID == 5 && m.State == Alive })
	if n2.Alone() {
		t.Error("Alone() = true with another seed, want false")
	}
}

func TestLeaveOnSockets(t *testing.T) {
	n0 := onLoopback(t, "n0", 1, nil)
	n1 := onLoopback(t, "n1", 2, nil, n0)
	await(t, n0, patience, func(v *View) bool { return live(v) == 2 })
	n2 := onLoopback(t, "n2", 3, nil, n0, n1)
	for _, m := range []*Members{n0, n1, n2} {
		await(t, m, patience, func(v *View) bool { return live(v) == 3 })
	}
	if err := n2.Leave(patience); err != nil {
		t.Error(err)
	}
	await(t, n0, patience, hasState("n2", Left))
	await(t, n1, patience, hasState("n2", Left))
}

func TestAloneByName(t *testing.T) {
	m := onLoopback(t, "n0", 1, func(c *Config) { c.Seeds = []string{"localhost"} })
	deadline := time.After(patience)
	for !m.Alone() { // true once the name was looked up
		select {
		case <-m.Changed():
		case <-deadline:
			t.Fatal("a node whose only seed is its own name never says that it is alone")
		}
	}
}

// A node with another secret learns it from the node that it calls.
func TestAnotherSecretOnSockets(t *testing.T) {
	n0 := onLoopback(t, "n0", 1, nil)
	n1 := onLoopback(t, "n1", 2, func(c *Config) { c.Secret = []byte("another") }, n0)
	await(t, n1, patience, func(v *View) bool { return v.Seeds[0].State == SeedSecret })
}
