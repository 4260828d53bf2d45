package members

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// names is a resolver. A name that is not in it has no address. For a name with a nil list DNS fails.
type names map[string][]netip.Addr

func (n names) resolve(_ context.Context, host string) ([]netip.Addr, error) {
	ips, ok := n[host]
	switch {
	case !ok:
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	case ips == nil:
		return nil, &net.DNSError{Err: "i/o timeout", Name: host, Server: "10.0.0.53:53", IsTimeout: true, IsTemporary: true}
	}
	return ips, nil
}

// Each cause that an operator can remove has its own state and text.
func TestSeedStates(t *testing.T) {
	secret := func(s string) func(*Config) { return func(c *Config) { c.Secret = []byte(s) } }
	for _, c := range []struct {
		what  string
		there func(*Config) // changes n0, the seed
		here  func(*Config) // changes n1
		cut   bool          // the two cannot reach each other
		state SeedState
		why   string
	}{
		{"let in", nil, nil, false, SeedAdmitted, "10.0.0.0:7072 admitted this node"},
		{"nobody there", nil, func(c *Config) { c.Seeds = []string{"10.0.0.7:7072"} }, false, SeedDown, "10.0.0.7:7072 refused the connection"},
		{"cut off", nil, nil, true, SeedSilent, "10.0.0.0:7072 timed out"},
		{"no such name", nil, func(c *Config) { c.Seeds, c.resolve = []string{"n0"}, names{}.resolve }, false, SeedNoName, `the name "n0" does not resolve`},
		{"only itself has the name", nil, func(c *Config) { c.Seeds, c.resolve = []string{"stint"}, names{"stint": {at(1).Addr()}}.resolve }, false,
			SeedNoName, "publishNotReadyAddresses: true"},
		{"no DNS", nil, func(c *Config) { c.Seeds, c.resolve = []string{"n0"}, names{"n0": nil}.resolve }, false, SeedNoDNS, "10.0.0.53:53"},
		{"itself", nil, func(c *Config) { c.Seeds = []string{at(1).String()} }, false, SeedSelf, "this node itself"},
		{"another secret", secret("one"), secret("two"), false, SeedSecret, "--secret-file"},
		{"a secret there only", secret("one"), nil, false, SeedSecret, "--secret-file"},
		{"a secret here only", nil, secret("one"), false, SeedSecret, "--secret-file"},
		{"other constants", func(c *Config) { c.Constants = "load=2" }, nil, false, SeedConstants, "load is 1.1 here and 2 there"},
		{"another hash key", func(c *Config) { c.HashKey = otherHashKey() }, nil, false, SeedHashKey, "--hash-key-file"},
		{"the name is taken", nil, func(c *Config) { c.Name = "n0" }, false, SeedNameTaken, "already has a member n0"},
	} {
		t.Run(c.what, func(t *testing.T) {
			simulate(t, func(w *simulation) {
				w.start("n0", 0, c.there)
				if c.cut {
					w.net.Link(func(from, to netip.AddrPort) bool { return from == to })
				}
				m := w.start("n1", 1, c.here, 0)
				v := await(w, m, 10*time.Second, func(v *View) bool { return v.Seeds[0].State == c.state })
				if s := v.Seeds[0]; !strings.Contains(s.Why, c.why) {
					t.Errorf("the text is %q, want %q in it", s.Why, c.why)
				}
				if got := v.Seeds[0].State.Responded(); got != (c.state >= SeedForeign) || (got && m.Alone()) {
					t.Errorf("answered: %v", got)
				}
			})
		})
	}
}

// The state of a seed follows DNS and the nodes behind the name.
func TestSeedStateFollows(t *testing.T) {
	simulate(t, func(w *simulation) {
		var dns atomic.Pointer[names]
		is := func(n names) { dns.Store(&n) }
		is(names{"stint": nil})
		m := w.start("n1", 1, func(c *Config) {
			c.Seeds, c.resolve = []string{"stint"}, func(ctx context.Context, host string) ([]netip.Addr, error) { return dns.Load().resolve(ctx, host) }
		})
		want := func(state SeedState, others int) {
			t.Helper()
			await(w, m, 30*time.Second, func(v *View) bool { return v.Seeds[0].State == state && v.OtherSeeds == others })
		}
		want(SeedNoDNS, 0)
		is(names{})
		want(SeedNoName, 0)
		is(names{"stint": {at(1).Addr(), at(2).Addr(), at(3).Addr()}})
		want(SeedDown, 2)
		n2 := w.start("n2", 2, nil)
		want(SeedAdmitted, 2)
		n2.Close()
		want(SeedDown, 2)
		is(names{"stint": {at(4).Addr()}}) // the name has a new pod, and the old ones may still live
		want(SeedDown, 3)
	})
}

// The first of two DNS servers is silent, so each lookup takes 5 s.
func TestANodeJoinsThroughSlowDNS(t *testing.T) {
	simulate(t, func(w *simulation) {
		w.start("n0", 0, nil)
		m := w.start("n1", 1, func(c *Config) {
			c.Seeds, c.resolve = []string{"n0"}, func(ctx context.Context, _ string) ([]netip.Addr, error) {
				select {
				case <-time.After(5 * time.Second):
					return []netip.Addr{at(0).Addr()}, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
		})
		await(w, m, 3*time.Second, func(v *View) bool { return v.Seeds[0].State == SeedNoDNS })
		await(w, m, 4*time.Second, func(v *View) bool { return v.Seeds[0].State == SeedAdmitted })
	})
}

func TestAHostWithTwoAddressFamiliesCountsOnce(t *testing.T) {
	v6 := func(host int) netip.Addr { return netip.MustParseAddr(fmt.Sprint("fd00::", host+1)) }
	both := func(host int) []netip.Addr { return []netip.Addr{v6(host), at(host).Addr()} }
	dns := names{"a": both(0), "b": both(1), "c": both(2), "all": slices.Concat(both(0), both(1), both(2)), "only6": {v6(2)}}
	for _, seeds := range [][]string{{"a", "b", "c"}, {"all"}, {"a", "b", "only6"}} {
		simulate(t, func(w *simulation) {
			configure := func(c *Config) { c.Seeds, c.resolve = seeds, dns.resolve }
			w.start("n0", 0, configure)
			m := w.start("n1", 1, configure)
			time.Sleep(10 * time.Second)
			if v := m.View(); v.OtherSeeds != 2 || v.LiveSeeds != 1 || v.SilentSeeds > 1 || v.Awaited.Count != 1 {
				t.Errorf("with --join %q, %d other seeds count: %d live, %d silent and %d awaited; want 2, of which 1 is live",
					seeds, v.OtherSeeds, v.LiveSeeds, v.SilentSeeds, v.Awaited.Count)
			}
		})
	}
}

// Nodes start together, and DNS has cached an answer from a moment at which it knew only some of them.
// Once the cache expires, they become one cluster.
func TestNodesMeetAfterCachedAnswers(t *testing.T) {
	all := []netip.Addr{at(0).Addr(), at(1).Addr(), at(2).Addr(), at(3).Addr()}
	for what, cached := range map[string]func(node int) names{
		"no such name":  func(int) names { return names{} },
		"only itself":   func(node int) names { return names{"stint": all[node : node+1]} },
		"two pairs":     func(node int) names { return names{"stint": all[node/2*2:][:2]} },
		"previous pods": func(int) names { return names{"stint": {at(8).Addr(), at(9).Addr()}} },
	} {
		t.Run(what, func(t *testing.T) {
			simulate(t, func(w *simulation) {
				expires := time.Now().Add(DNSCacheTime)
				var nodes []*Members
				for i := range all {
					nodes = append(nodes, w.start(fmt.Sprint("n", i), i, func(c *Config) {
						c.Seeds = []string{"stint"}
						c.resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
							if time.Now().Before(expires) {
								return cached(i).resolve(ctx, host)
							}
							return all, nil
						}
					}))
				}
				time.Sleep(time.Until(expires) + 10*time.Second)
				for _, m := range nodes {
					if v := m.View(); v.CountLive() != len(all) || v.OtherSeeds-v.FormerSeeds != len(all)-1 || !v.Seeds[0].InDNS {
						t.Errorf("%s sees %d members, and %d other seeds of which %d are former; want all of them, through DNS",
							v.Self, v.CountLive(), v.OtherSeeds, v.FormerSeeds)
					}
				}
			})
		})
	}
}

// A seed that is this node's own address makes it alone. A name in DNS that has only this node's
// address does not.
func TestAloneByAddress(t *testing.T) {
	simulate(t, func(w *simulation) {
		only := names{"stint": {at(1).Addr()}, "localhost": {at(1).Addr()}}
		for _, c := range []struct {
			seed  string
			alone bool
		}{{"stint", false}, {at(1).String(), true}, {"localhost", true}} {
			m := w.start("n1", 1, func(c2 *Config) { c2.Seeds, c2.resolve = []string{c.seed}, only.resolve })
			time.Sleep(5 * time.Second)
			if m.Alone() != c.alone || m.View().OtherSeeds != 0 {
				t.Errorf("%s: alone %v, other addresses %d", c.seed, m.Alone(), m.View().OtherSeeds)
			}
			m.Close()
		}
	})
}

func TestSplitSeed(t *testing.T) {
	for _, c := range []struct {
		text, host string
		port       uint16
	}{
		{"10.0.0.1:7172", "10.0.0.1", 7172}, {"10.0.0.1", "10.0.0.1", 7072}, {"n0", "n0", 7072}, {"n0.stint:7172", "n0.stint", 7172},
		{"[::1]:7172", "::1", 7172}, {"::1", "::1", 7072},
		{"", "", 0}, {":7072", "", 0}, {"n0:", "", 0}, {"n0:0", "", 0}, {"n0:70720", "", 0}, {"n0:gossip", "", 0}, {"a:b:c", "", 0},
	} {
		host, port, err := splitSeed(c.text, 7072)
		if (err != nil) != (c.host == "") || host != c.host || port != c.port {
			t.Errorf("%q: %q %d %v, want %q %d", c.text, host, port, err, c.host, c.port)
		}
	}
}

// A seed that starts late and joins this node is never tried again. Its early failures must not
// shorten the time until the warning after a later crash.
func TestASeedThatHasJoinedStartsANewSilence(t *testing.T) {
	simulate(t, func(w *simulation) {
		first := w.start("n0", 0, nil, 1, 2)
		w.start("n2", 2, nil, 0)
		time.Sleep(3*time.Second + 300*time.Millisecond) // between two attempts
		seed := w.start("n1", 1, nil, 0)
		await(w, first, time.Minute, func(v *View) bool { return live(v) == 3 })
		time.Sleep(time.Minute)
		seed.Close()
		await(w, first, time.Minute, func(v *View) bool { return live(v) == 2 })
		hasWarned := func() bool { return strings.Contains(w.log.String(), "cannot join through seed") }
		time.Sleep(seedWarnAfter - time.Second)
		if hasWarned() {
			t.Errorf("the warning comes before the seed has been missing for %v:\n%s", seedWarnAfter, w.log.String())
		}
		time.Sleep(seedWarnAfter)
		if !hasWarned() {
			t.Error("no warning about the missing seed")
		}
	})
}
