//go:build long

package server

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Hosts 4 and 5 are tried together, and then join production on hosts 1 to 3.
func TestMachinesThatWereTriedTogetherChangeNoRuleOfProduction(t *testing.T) {
	for name, c := range map[string]struct{ try, join func(*rollout) }{
		"behind a firewall": {
			try: func(r *rollout) {
				r.closePorts("45")
				r.start("45", "12345")
			},
			join: func(r *rollout) { r.network.Gossip.Link(func(_, _ netip.AddrPort) bool { return true }) },
		},
		"with their own --join": {
			try: func(r *rollout) { r.start("45", "45") },
			join: func(r *rollout) {
				for _, host := range r.shuffled() {
					r.stop(string(host))
					r.start(string(host), r.hosts)
					r.run(20)
				}
			},
		},
	} {
		for seed := range 2 * *schedules {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := &rollout{campus: newCampus(t, uint64(seed), 0), hosts: "12345", makesRules: seed%2 == 0}
					defer r.close()
					r.start("123", "123")
					r.run(5)
					r.sendTraffic("1")
					c.try(r)
					r.run(20)
					r.spend('4', "test")
					r.override('4', "test")
					r.push('5', "test")
					r.run(2)

					c.join(r)
					for i := 0; i < 300 && !t.Failed(); i++ { // not even for a moment
						time.Sleep(100 * time.Millisecond)
						for _, host := range "123" {
							r.wantRules(host)
						}
					}
					for _, host := range r.hosts {
						r.wantRules(host)
					}
					r.wantData('5', "host1", allData)
					if health, want := fmt.Sprint(r.complaints()), "set aside what was set on one of the sides: an override to 9/24h, push 1"; !strings.Contains(health, want) {
						t.Errorf("health says %s, want %q in it", health, want)
					}
					if health := fmt.Sprint(r.complaints()); strings.Contains(health, "taken-over") {
						t.Errorf("health says %s, want no advice to undo the rules of production", health)
					}
					r.stop("45") // their files must not bring the rules back
					r.start("45", r.hosts)
					r.run(20)
					r.wantRules('1')
				})
			})
		}
	}
}

func TestAnEmptyClusterNamesTheRulesThatItTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rollout{campus: newCampus(t, 0, 0), hosts: "123", makesRules: true}
		defer r.close()
		r.start("1", "")
		r.run(2)
		r.sendTraffic("1")
		r.stop("1")
		r.start("23", "123")
		r.run(20)
		r.start("1", "123")
		r.run(20)
		r.wantRules('2')
		r.override('2', "afterward")
		r.run(2)
		const want = "taken-over: host1 has joined, and what was set there now applies to all nodes: an override to 9/24h, push 1."
		if health := fmt.Sprint(r.complaints()); !strings.Contains(health, want) {
			t.Errorf("health says %s, want %q in it", health, want)
		}
		for host, n := range r.nodes {
			if findings := n.sides.takenOverFaults(time.Now().Add(time.Hour)); len(findings) > 0 {
				t.Errorf("after an hour, host %c reports %v", host, findings)
			}
		}
	})
}
