//go:build long

package server

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// An operator sets up a cluster, makes one slip, and then does what health advises.

// A rollout is the first start of a cluster.
type rollout struct {
	*campus
	hosts string          // all that are meant to be members, which is also the right --join
	joins map[rune]string // the --join that each has now
	// served has the hosts that have had real traffic. Each has left the data of campus.serve under its own name.
	served string
	// tried is the host on which the operator has tried things out, or 0.
	tried       rune
	hasFirewall bool
	// makesRules says that the operator sets an override on each host with real traffic, and pushes on the first.
	makesRules bool
	// ruled has the owners whose rules must apply in the end, and pushed the one whose push must.
	ruled  []string
	pushed string
	// mayLoseCounters says that the side with real traffic may be set aside, and have another hash key.
	mayLoseCounters bool
}

// some returns at least one of the hosts, in random order.
func (r *rollout) some(atMost int) string {
	return r.shuffled()[:1+r.rng.IntN(atMost)]
}

func (r *rollout) shuffled() (hosts string) {
	for _, i := range r.rng.Perm(len(r.hosts)) {
		hosts += r.hosts[i : i+1]
	}
	return hosts
}

func (r *rollout) startEach(hosts string) {
	for _, host := range hosts {
		r.start(string(host), r.joins[host])
		r.run(choose(r.campus, 0, 0, 1, 5, 20))
	}
}

// sendTraffic is a load balancer that sends requests to each ready node.
func (r *rollout) sendTraffic(hosts string) {
	for _, host := range hosts {
		if r.nodes[host].node.Ready() {
			r.serve(host, "host"+string(host))
			r.served += string(host)
			if r.makesRules {
				r.makeRules(host, "host"+string(host))
			}
		}
	}
}

// makeRules makes changes that the operator wants to keep.
func (r *rollout) makeRules(host rune, owner string) {
	r.override(host, owner)
	r.ruled = append(r.ruled, owner)
	if r.pushed == "" {
		r.push(host, owner)
		r.pushed = owner
	}
	r.run(2)
}

func (r *rollout) override(host rune, owner string) {
	record := overrides.Record{Kind: overrides.Override, Key: "plan-of-" + owner, Limits: []string{"9/24h"}, Policy: overrides.DirectPolicy}
	if _, err := r.nodes[host].manager.Put(record); err != nil {
		r.Fatal(err)
	}
}

func (r *rollout) push(host rune, owner string) {
	text := "name: " + owner + "\nkey: [ip]\nrules:\n  all:\n    limits: [5/24h]\n"
	manager := r.nodes[host].manager
	d := manager.Draft(r.Context())
	d.Files = pushes.Files{{Name: owner + ".yaml", Text: []byte(text)}}
	if _, err := manager.PreparePush(r.Context(), d, func([]*policy.Policy) {}); err != nil {
		r.Fatal(err)
	}
	if _, err := manager.Push(d); err != nil {
		r.Fatal(err)
	}
}

// wantRules checks that exactly the rules of makeRules apply.
func (r *rollout) wantRules(host rune) {
	r.Helper()
	var ruled []string
	pushed := strings.Join(r.nodes[host].manager.Pushes().PushedPolicies(), " ")
	for _, rule := range r.nodes[host].manager.State().Rules(time.Now()) {
		if !pushes.IsPush(rule) {
			ruled = append(ruled, strings.TrimPrefix(rule.Meta().Key, "plan-of-"))
		}
	}
	slices.Sort(ruled)
	slices.Sort(r.ruled)
	if !slices.Equal(ruled, r.ruled) || pushed != r.pushed {
		r.Errorf("host %c has the overrides of %q and the push of %q, want those of %q and %q", host, ruled, pushed, r.ruled, r.pushed)
	}
}

// reset clears one of the counters that campus.spend uses.
func (r *rollout) reset(host rune, key string) {
	n := r.nodes[host]
	limits, err := n.limits.LimitsOf([]string{"1/24h"})
	if err != nil {
		r.Fatal(err)
	}
	n.manager.Reset([]transport.Check{{Key: []byte(key), Limits: limits}})
}

func (r *rollout) closePorts(hosts string) {
	r.hasFirewall = true
	isInside := func(a netip.AddrPort) bool { return strings.Contains(hosts, fmt.Sprint(a.Addr().As4()[3])) }
	r.network.Gossip.Link(func(from, to netip.AddrPort) bool { return isInside(from) == isInside(to) })
}

// startAllWith gives some nodes another --join, and sends traffic once those have given up waiting.
func (r *rollout) startAllWith(hosts string, join func(host rune) string) {
	for _, host := range hosts {
		r.joins[host] = join(host)
	}
	r.startEach(r.shuffled())
	r.run(20)
	r.sendTraffic(r.shuffled())
}

var slips = map[string]func(*rollout){
	"a wrong --join": func(r *rollout) {
		r.startAllWith(r.some(len(r.hosts)), func(rune) string { return "789" })
	},
	"a partial --join": func(r *rollout) {
		r.startAllWith(r.some(len(r.hosts)), func(host rune) string { return string(host) + r.some(len(r.hosts)-1) })
	},
	"a missing --join": func(r *rollout) {
		r.startAllWith(r.some(len(r.hosts)), func(rune) string { return "" })
	},
	"a closed port": func(r *rollout) {
		r.closePorts(r.some(len(r.hosts) - 1))
		r.startAllWith("", nil)
	},
	"a smoke test": func(r *rollout) { // one node grows, and the new ones cannot reach it yet
		order, secret := r.shuffled(), r.secret
		first, others := order[:1], order[1:]
		r.secret = choose(r.campus, nil, secret)
		r.joins[rune(first[0])] = ""
		r.startEach(first)
		r.run(2)
		r.sendTraffic(first)
		r.secret = secret
		r.closePorts(first)
		if len(others) > 1 && choose(r.campus, true, false) {
			for _, host := range others {
				r.joins[host] = others
			}
		}
		r.startEach(others)
		r.run(20)
		tested := r.nodes[rune(others[0])]
		tested.Allow("smoke", "5/1h")
		r.mayLoseCounters = true // the first node now looks like a tried machine, and the operator applies its data
		if choose(r.campus, true, false) {
			r.makeRules(rune(others[0]), "smoke")
		}
		r.run(choose(r.campus, 1, 10))
	},
	"a tried machine": func(r *rollout) { // joins on launch day
		order, secret := r.shuffled(), r.secret
		r.tried, r.secret = rune(order[0]), choose(r.campus, nil, secret)
		r.start(order[:1], "")
		r.serve(r.tried, "test")
		for range choose(r.campus, 0, 30) {
			r.spend(r.tried, "test")
		}
		r.override(r.tried, "test")
		r.push(r.tried, "test")
		r.run(2)
		r.stop(order[:1])
		r.secret = secret
		r.startEach(order[1:])
		r.run(20)
		if choose(r.campus, true, false) {
			r.sendTraffic(order[1:2])
		} else {
			r.makeRules(rune(order[1]), "production")
		}
		r.startEach(order[:1])
	},
	"changes on a node that is added": func(r *rollout) { // and has a wrong --join, or a closed port
		order := r.shuffled()
		added, first := rune(order[0]), "host"+order[1:2]
		r.startEach(order[1:])
		r.run(20)
		r.sendTraffic(order[1:])
		if len(order) > 2 && choose(r.campus, true, false) { // a single other node would simply join it
			r.joins[added] = "789"
		} else {
			r.closePorts(order[:1])
		}
		r.startEach(order[:1])
		r.run(20)
		r.tried, r.makesRules = added, false // its override is discarded
		r.sendTraffic(order[:1])
		n := r.nodes[added]
		n.manager.Put(overrides.Record{Kind: overrides.Block, Key: first, Expires: time.Now().Add(time.Second).UnixMilli()})
		n.manager.Put(overrides.Record{Kind: overrides.Override, Key: first + "0", Limits: []string{"unlimited"}, Policy: overrides.DirectPolicy})
		r.reset(added, first+"1")
		r.run(2)
	},
	"an old disk": func(r *rollout) {
		order := r.shuffled()
		r.tried = rune(order[0])
		pasts[choose(r.campus, "tried out alone", "of another cluster")](r.campus)
		r.stop("78")
		r.disks[r.tried] = r.disks['7']
		r.startEach(order[1:])
		r.run(20)
		r.sendTraffic(order[1:])
		r.startEach(order[:1])
	},
}

// complaints returns what health says on each node.
func (r *rollout) complaints() (texts []string) {
	for _, host := range slices.Sorted(maps.Keys(r.nodes)) {
		n := r.nodes[host]
		for _, o := range n.node.Obstacles() {
			texts = append(texts, fmt.Sprintf("%c is not ready: %s: %s", host, o.Cause, o.Text))
		}
		for _, f := range n.faults() {
			if f.Now {
				texts = append(texts, fmt.Sprintf("%c: %s: %s", host, f.Cause, f.Text))
			}
		}
		if live := n.node.Gossip().View().CountLive(); live != len(r.hosts) { // as stint members shows
			texts = append(texts, fmt.Sprintf("%c has %d members", host, live))
		}
	}
	return texts
}

// followAdvice repairs the network, and restarts the nodes whose --join is wrong, one by one or together.
func (r *rollout) followAdvice() {
	wrong := strings.Map(func(host rune) rune {
		if r.joins[host] == r.hosts {
			return -1
		}
		return host
	}, r.shuffled())
	if choose(r.campus, true, false) {
		r.stop(wrong)
	}
	if r.hasFirewall {
		r.network.Gossip.Link(func(_, _ netip.AddrPort) bool { return true })
	}
	for _, host := range wrong {
		r.stop(string(host))
		r.joins[host] = r.hosts
		r.startEach(string(host))
	}
	r.run(30)
	r.Log(strings.Join(r.complaints(), "\n"))
	for _, host := range r.hosts {
		aside, _ := filepath.Glob(filepath.Join(r.disks[host], "set-aside-*"))
		for _, dir := range aside {
			if host == r.tried {
				os.RemoveAll(dir)
			} else {
				os.Rename(dir, filepath.Join(r.disks[host], "apply"))
			}
			r.run(2)
		}
	}
}

// To explore more:
//
//	go test ./node/server -tags long,fewpartitions -run TestEverySlipAtTheFirstStart -schedules 100
func TestEverySlipAtTheFirstStart(t *testing.T) {
	for name, slip := range slips {
		for seed := range *schedules {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := &rollout{campus: newCampus(t, uint64(seed), uint64(len(name))), joins: map[rune]string{}}
					defer r.close()
					r.hosts = "12345"[:2+seed%4]
					r.makesRules = choose(r.campus, true, false)
					for _, host := range r.hosts {
						r.joins[host] = r.hosts
					}
					slip(r)
					t.Log(strings.Join(r.complaints(), "\n"))
					r.followAdvice()
					r.run(10)

					for _, text := range r.complaints() {
						// The smoke test's counter may have had another hash key, which was secret.
						isAboutSmokeTest := name == "a smoke test" && (strings.Contains(text, "lost-counters") || strings.Contains(text, "public-hash-key"))
						if !isAboutSmokeTest && !strings.Contains(text, "taken-over") { // the operator wants those rules
							t.Error(text)
						}
					}
					asked := rune(r.shuffled()[0])
					for _, host := range r.served {
						got := r.dataOf(asked, "host"+string(host))
						if r.mayLoseCounters {
							got.Exhausted = allData.Exhausted
						}
						if got != allData {
							t.Errorf("of host %c, the cluster has %+v; want %+v", host, got, allData)
						}
					}
					r.wantNoTrial(asked)
					r.wantRules(asked)
				})
			})
		}
	}
}

// Nodes cannot reach each other, so the operator makes the same change on each.
func TestAChangeOnEachLoneNodeOutlastsTheirMerge(t *testing.T) {
	for seed := range *schedules {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &rollout{campus: newCampus(t, uint64(seed), 0), hosts: "12345"[:2+seed%4]}
				defer r.close()
				r.network.Gossip.Link(func(from, to netip.AddrPort) bool { return from == to })
				r.start(r.shuffled(), r.hosts)
				r.run(40)
				r.sendTraffic(r.hosts)
				for _, n := range r.nodes {
					n.manager.Put(overrides.Record{Kind: overrides.Override, Key: "ann", Limits: []string{"2/24h"}, Policy: overrides.DirectPolicy})
				}
				r.run(2)
				r.network.Gossip.Link(func(_, _ netip.AddrPort) bool { return true })
				r.run(60)
				for host, n := range r.nodes {
					if rules := n.manager.State().Rules(time.Now()); len(rules) != 1 {
						t.Errorf("host %c has the rules %+v, want the override", host, rules)
					}
					r.wantData('1', "host"+string(host), allData)
				}
			})
		})
	}
}

func TestANodeThatHasServedForLongSetsTheRulesOfNewNodesAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rollout{campus: newCampus(t, 0, 0), hosts: "123"}
		defer r.close()
		r.start("1", "")
		for range 730 { // an hour with traffic
			r.spend('1', "host1")
			r.run(5)
		}
		r.makeRules('1', "host1")
		r.stop("1")
		r.start("23", "123")
		r.run(20)
		r.override('2', "smoke")
		r.push('2', "smoke")
		r.run(2)
		for range 2 {
			r.stop("1")
			r.start("1", "123")
			r.run(20)
			r.wantRules('2')
			if health, want := fmt.Sprint(r.complaints()), "set aside what was set on one of the sides: an override to 9/24h, push 1"; !strings.Contains(health, want) {
				t.Fatalf("health says %s, want %q in it", health, want)
			}
		}
		aside, _ := filepath.Glob(filepath.Join(r.disks['1'], "set-aside-*"))
		os.Rename(aside[0], filepath.Join(r.disks['1'], "apply"))
		r.run(5)
		r.ruled, r.pushed = append(r.ruled, "smoke"), "host1 smoke"
		r.wantRules('2')
		isTakenOver := func(text string) bool { return strings.Contains(text, "taken-over: host1 has joined") }
		if texts := slices.DeleteFunc(r.complaints(), isTakenOver); len(texts) > 0 {
			t.Errorf("after the files were applied, health says %q", texts)
		}
	})
}

// stopAtOnce leaves no node the time to take over the others' counters.
func (r *rollout) stopAtOnce() {
	var stopping sync.WaitGroup
	for _, n := range r.nodes {
		stopping.Go(func() { n.Close() })
	}
	stopping.Wait()
	clear(r.nodes)
}

func TestAStaggeredStartLosesNoCounters(t *testing.T) {
	for seed := range *schedules {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &rollout{campus: newCampus(t, uint64(seed), 0), hosts: "123456789"}
				defer r.close()
				pause := choose(r.campus, 1, 3, 10, 30)
				for _, isRestart := range []bool{false, true} {
					r.stopAtOnce()
					for _, host := range r.shuffled() {
						r.start(string(host), r.hosts)
						time.Sleep(time.Duration(r.rng.IntN(1000*pause)) * time.Millisecond)
					}
					r.run(20)
					if texts := r.complaints(); len(texts) > 0 {
						t.Errorf("health says %q, want nothing", texts)
					}
					if allowed := r.spend('1', "ann"); isRestart && allowed > 0 {
						t.Errorf("%d exhausted keys pass", allowed)
					}
				}
			})
		})
	}
}

func TestAResetOnAMemberThatHasRestartedAloneReachesItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rollout{campus: newCampus(t, 0, 0)}
		defer r.close()
		r.start("12", "12")
		r.run(20)
		r.stop("21") // so host 2 still counts host 1 as a member
		r.closePorts("2")
		r.start("12", "12")
		r.run(120)
		r.spend('1', "ann")
		r.run(5)
		r.reset('2', "ann0")
		r.network.Gossip.Link(func(_, _ netip.AddrPort) bool { return true })
		r.run(60)
		if got := r.spend('1', "ann"); got != 1 {
			t.Errorf("%d exhausted keys pass, want the one that was reset", got)
		}
	})
}
