//go:build e2e

package clients

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	dnsFaultTimeout = 30 * time.Second
	// slowLookup fits into the timeout once, but not twice.
	slowLookup = dnsFaultTimeout * 55 / 100
	// untilRefresh is longer than a client takes to start its next lookup.
	untilRefresh = 6 * time.Second
)

// dnsFaults run for a name with one address, and for one with two. The nodes stay healthy, so no request may fail.
var dnsFaults = []struct {
	name string
	run  func(*namedVisit)
}{
	{"slow", func(v *namedVisit) {
		v.delayLookups(slowLookup)
		v.expectLimit(0)
	}},
	{"silent", func(v *namedVisit) {
		v.expectLimit(0)
		v.delayLookups(time.Hour)
		time.Sleep(untilRefresh)
		for key := range 2 {
			for _, pod := range v.pods {
				pod.closeAll()
			}
			v.expectLimit(1 + key)
		}
	}},
	{"changes", func(v *namedVisit) { v.replacePods((*balancer).refuse, 0) }},
	{"changes while the client is quiet", func(v *namedVisit) { v.replacePods((*balancer).refuse, untilRefresh) }},
	{"changes, and the old addresses drop SYNs", func(v *namedVisit) {
		v.replacePods(func(b *balancer) { b.closeAll(); b.dropSYNs() }, untilRefresh)
	}},
}

// replacePods moves the name to the last pod, and breaks the others.
func (v *namedVisit) replacePods(fault func(*balancer), quietFor time.Duration) {
	v.expectLimit(0)
	v.delayLookups(200 * time.Millisecond)
	v.resolveTo(podIPs[2])
	fault(v.pods[0])
	fault(v.pods[1])
	time.Sleep(quietFor)
	v.expectLimit(1)
}

// expectLimit sends a burst for a new key.
func (v *namedVisit) expectLimit(key int) {
	v.t.Helper()
	v.allowed.Store(0)
	var burst sync.WaitGroup
	for range 7 {
		burst.Go(func() { v.send(key, "") })
	}
	burst.Wait()
	if allowed, failed := v.allowed.Load(), v.failed.Load(); allowed != 5 || failed != 0 {
		v.t.Errorf("of burst %d, %d requests passed and %d failed, want 5 and 0", key, allowed, failed)
	}
}

// oneCallPrograms print whether a check is allowed, and then end.
var oneCallPrograms = map[string]string{
	"Node.js": `node --input-type=module -e 'import "./pods-dns.mjs"; import { Client } from "stint-limiter"
import { readFileSync } from "node:fs"
const limiter = new Client(process.env.URL, { onError: "deny", tls: { ca: readFileSync(process.env.TLS_CA) } })
console.log((await limiter.allow(process.env.URL, "5/1h")).allowed)'`,
	"Python": `venv/bin/python3 -c 'import os, ssl, pods_dns, stint; pods_dns.install()
limiter = stint.Client(os.environ["URL"], on_error="deny", tls=ssl.create_default_context(cafile=os.environ["TLS_CA"]))
print(bool(limiter.allow(os.environ["URL"], "5/1h")))'`,
	"asyncio": `venv/bin/python3 -c 'import asyncio, os, ssl, pods_dns, stint.aio; pods_dns.install()
limiter = stint.aio.Client(os.environ["URL"], on_error="deny", tls=ssl.create_default_context(cafile=os.environ["TLS_CA"]))
print(bool(asyncio.run(limiter.allow(os.environ["URL"], "5/1h"))))'`,
}

func (p *limiterProject) runDNSFaults(limiters []limiter) {
	nodes := slices.Repeat([]string{p.node.Checks()}, len(podIPs))
	var running sync.WaitGroup // they mostly wait, so more run at once than t.Parallel would let
	run := func(name string, l limiter, addresses int, scenario func(*namedVisit)) {
		running.Go(func() {
			p.t.Run(fmt.Sprintf("DNS %s/%s/%d", name, l, addresses), func(t *testing.T) {
				v := p.newNamedVisit(t, l, "stints", nodes)
				v.url = strings.Replace(v.url, "timeout=60", fmt.Sprint("timeout=", dnsFaultTimeout.Seconds()), 1)
				v.resolveTo(podIPs[:addresses]...)
				scenario(v)
			})
		})
		time.Sleep(50 * time.Millisecond) // spreads the handshakes
	}
	limiters = slices.Concat(limiters, p.start("Python", "venv/bin/python3 limited.py", "asyncio.run"))
	for runtime, command := range oneCallPrograms {
		run("slow", limiter{runtime: runtime, kind: "process for one call"}, 1, func(v *namedVisit) {
			v.delayLookups(slowLookup)
			own := project{t: v.t, dir: p.dir, env: append(slices.Clone(p.env), "URL="+v.url)}
			if out := own.run(command); strings.ToLower(out) != "true\n" {
				v.t.Errorf("the program printed %q, want true", out)
			}
		})
	}
	for _, f := range dnsFaults {
		for _, l := range limiters {
			for addresses := 1; addresses <= 2; addresses++ {
				run(f.name, l, addresses, f.run)
			}
		}
	}
	running.Wait()
}

// With the tag long, TestFaultsOfDNSForEveryKind adds the kinds that are built on these.
func TestFaultsOfDNS(t *testing.T) {
	t.Parallel()
	p := newLimiterProject(t)
	p.runDNSFaults(slices.Concat(
		p.startGo("client"),
		p.start("Node.js", "node limited.mjs", "client"),
		p.start("Python", "venv/bin/python3 limited.py", "client", "asyncio", "policy"),
	))
}
