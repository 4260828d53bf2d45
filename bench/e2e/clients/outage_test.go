//go:build e2e

package clients

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
)

// A checker is a process. It sends checks of a key under 100/1h, and returns how many were allowed, and
// how many were decided locally.
type checker func(key string, checks int) (allowed, local int)

const pythonChecker = `import asyncio, os, sys, stint, stint.aio
options = dict(addresses=os.environ["NODES"].split(), timeout=30, on_error="local", instances=4)
blocking, concurrent = stint.Client(**options), stint.aio.Client(**options)

async def main():
    while line := sys.stdin.readline():
        key, checks = line.split()
        if sys.argv[1] == "aio":
            decisions = await asyncio.gather(*(concurrent.allow(key, "100/1h") for _ in range(int(checks))))
        else:
            decisions = [blocking.allow(key, "100/1h") for _ in range(int(checks))]
        print(sum(map(bool, decisions)), sum(d["via"] == "local" for d in decisions), flush=True)

asyncio.run(main())
`

const javaScriptChecker = `import { createInterface } from "node:readline"
import { Client } from "stint-limiter"
const limiter = new Client(process.env.NODES.split(" "), { timeout: 30_000, onError: "local", instances: 4 })
for await (const line of createInterface({ input: process.stdin })) {
  const [key, checks] = line.split(" ")
  const decisions = await Promise.all(Array.from({ length: Number(checks) }, () => limiter.allow(key, "100/1h")))
  console.log(decisions.filter((d) => d.allowed).length, decisions.filter((d) => d.via === "local").length)
}
`

func (p *project) startChecker(command ...string) checker {
	t := p.t
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stderr = p.dir, append(os.Environ(), p.env...), t.Output()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	lines := bufio.NewReader(out)
	return func(key string, checks int) (allowed, local int) {
		fmt.Fprintln(in, key, checks)
		if _, err := fmt.Fscanln(lines, &allowed, &local); err != nil {
			t.Fatalf("%v: %v", command, err)
		}
		return allowed, local
	}
}

func goChecker(t *testing.T, nodes []string) checker {
	c, err := client.New(client.Config{
		Addrs: nodes, Timeout: time.Minute, Attempt: time.Minute, MaxBackoff: time.Second / 4, OnError: client.Local, Instances: 4,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return func(key string, checks int) (allowed, local int) {
		for range checks {
			d, _ := c.Allow(t.Context(), key, "100/1h")
			if d.Allowed {
				allowed++
			}
			if d.Via == transport.ViaLocal {
				local++
			}
		}
		return allowed, local
	}
}

func TestFourProcessesShareALimitInAnOutage(t *testing.T) {
	t.Parallel()
	_, dir := installApps(t)
	c := kit.StartCluster(t, 2)
	p := &project{t: t, dir: dir, node: c.Nodes[0], env: []string{"NODES=" + strings.Join(c.Checks(), " ")}}
	p.write("checker.py", pythonChecker)
	p.write("checker.mjs", javaScriptChecker)
	checkers := []checker{
		p.startChecker("python3", "checker.py", "blocking"), p.startChecker("python3", "checker.py", "aio"),
		p.startChecker("node", "checker.mjs"), goChecker(t, c.Checks()),
	}
	expect := func(when, key string, wantAllowed [4]int, wantLocal int) {
		t.Helper()
		for i, check := range checkers {
			if allowed, local := check(key, 120); allowed != wantAllowed[i] || local != wantLocal {
				t.Errorf("%s, process %d allowed %d checks of %s and decided %d locally, want %d and %d",
					when, i, allowed, key, local, wantAllowed[i], wantLocal)
			}
		}
	}
	expect("at first", "exhausted", [4]int{100, 0, 0, 0}, 0)

	for _, n := range c.Nodes {
		n.Kill()
	}
	expect("without nodes", "k", [4]int{25, 25, 25, 25}, 120)
	time.Sleep(time.Second) // the denial caches expire
	expect("without nodes", "exhausted", [4]int{}, 120)

	for _, n := range c.Nodes {
		if err := c.Restart(n); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Agree(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, check := range checkers {
		kit.WaitFor(t, "a decision of a node", func() bool {
			_, local := check("probe", 1)
			return local == 0
		})
	}
	expect("with the nodes back", "k", [4]int{100, 0, 0, 0}, 0) // they do not count the hits of the outage
}
