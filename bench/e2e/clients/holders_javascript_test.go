//go:build e2e

package clients

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

// expressCallers sends requests of 200 callers through Express, and prints how many of them have each status. It
// identifies the callers by the header that it is given. The pause keeps their keys from being hot.
const expressCallers = `import { once } from "node:events"
import { setTimeout as sleep } from "node:timers/promises"
import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
const [header, metrics, ...nodes] = process.argv.slice(2)
const client = new Client(nodes, { timeout: 30_000, onError: "deny" })
const server = express().use(rateLimit(client), (_, res) => res.end()).listen(0, "127.0.0.1")
await once(server, "listening")
const statuses = {}
async function round(method, path) {
  for (let caller = 0; caller < 200; caller++) {
    const headers = { "x-forwarded-for": "198.51.100." + Math.floor(Math.random() * 256), [header]: "203.0.113." + caller }
    const { status } = await fetch("http://127.0.0.1:" + server.address().port + path, { method, headers })
    statuses[status] = (statuses[status] ?? 0) + 1
  }
  await sleep(150)
}
async function forwards() {
  const texts = await Promise.all(metrics.split(",").map(async (admin) => (await fetch("http://" + admin + "/metrics")).text()))
  return texts.join("").matchAll(/^stint_peer_asks_total\S* (\S+)/gm).reduce((sum, [, count]) => sum + Number(count), 0)
}
await round("GET", "/")
while (!client[Symbol.for("stint.cluster")].nodes.every((node) => node.name)) await sleep(10)
await round("GET", "/")
const before = await forwards()
for (let login = 0; login < 6; login++) await round("POST", "/login")
const share = ((await forwards()) - before) / 1200
console.log(before > 0 && share < 0.1 ? "few forwards" : share, JSON.stringify(statuses))
process.exit()
`

func TestExpressSendsRequestsToTheirHolders(t *testing.T) {
	t.Parallel()
	_, policy, _ := strings.Cut(manual.Section(t, "README.md", "Policies, plans and quotas"), "```yaml\n")
	policy, _, _ = strings.Cut(policy, "```")
	byKey := strings.Replace(policy, "key: [ip]", "attributes: { api_key: { header: X-Api-Key } }\nkey: [api_key, ip]", 1)
	_, dir := installApps(t)
	for header, policy := range map[string]string{"x-forwarded-for": policy, "x-api-key": byKey} {
		t.Run(header, func(t *testing.T) {
			cluster := kit.StartCluster(t, 3, "--patience", "20", "--policy", kit.TempFile(t, "api.yaml", policy))
			var admins []string
			for _, n := range cluster.Nodes {
				admins = append(admins, n.Admin())
			}
			p := &project{t: t, dir: dir, node: cluster.Nodes[0]}
			p.write("callers.mjs", expressCallers)
			got := p.run("node callers.mjs " + header + " " + strings.Join(admins, ",") + " " + strings.Join(cluster.Checks(), " "))
			if want := `few forwards {"200":1400,"429":200}` + "\n"; got != want {
				t.Errorf("the program printed %q, want %q: each caller's sixth login is denied", got, want)
			}
		})
	}
}
