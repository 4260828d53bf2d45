//go:build e2e

package operator

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const incidentPolicy = `name: maps
client_ip: { trusted_proxies: [] }
tables: { customers: customers.csv }
attributes:
  api_key:  { header: X-Api-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
key: [customer, ip]
rules:
  plan:   { limits: [100/1m, 100000/month fixed_window] }
  export: { match: /export, limits: 10/1h }
  unused: { match: /unused, limits: 1/1h }
`

// An incident is an operator's work on the dashboard of one node. Each step has customers of its own.
type incident struct {
	*browser
	node *proc.Node
}

func TestDashboardInAnIncident(t *testing.T) { onEachScreen(t, openChromium, workOnAnIncident) }

func workOnAnIncident(t *testing.T, b *browser) {
	policy := kit.TempFile(t, "maps.yaml", incidentPolicy)
	table := "api_key,customer\n"
	for _, name := range []string{"acme", "globex", "initech", "leaky", "umbrella"} {
		table += name + "-secret," + name + "\n"
	}
	kit.WriteFile(t, filepath.Join(filepath.Dir(policy), "customers.csv"), table)
	in := incident{b, kit.StartCluster(t, 1, "--policy", policy).Nodes[0]}
	b.navigate(in.node.AdminURL() + "/")
	b.expect(`document.querySelector("#shadow select").textContent.includes("maps/unused")`, "true")
	in.startTraffic()
	in.lookUpAnAPIKey()
	in.undoRepeatedChanges()
	in.overrideForAWhile()
	in.raiseALimit()
	in.findTheLeakedKey()
	in.lookAtANetwork()
	in.loseTheTunnel()
}

// startTraffic sends 20 requests a second with a leaked key, beside 35 from the addresses of one network.
func (in incident) startTraffic() {
	var batch checksBody
	for range 4 {
		batch.add("leaky-secret", "198.51.100.9")
	}
	for i := range 7 {
		batch.add("", fmt.Sprint("203.0.", 113+i/4, ".", i+1))
	}
	sendTraffic(in.t, in.node, batch)
}

func (in incident) lookUp(text, key string) {
	in.t.Helper()
	in.enter("#find input", text)
	in.click("#find button", "Look up")
	in.waitFor("#panel-key", key)
}

func (in incident) closePanel() {
	in.click("#panel-close", "Close")
	in.enter("#find input", " ")
}

func (in incident) lookUpAnAPIKey() {
	in.eval(`document.addresses = [], ["pushState", "replaceState"].forEach(name => history[name] = (state, _, url) => {
		document.addresses.push(url);
		History.prototype[name].call(history, state, "", url);
	})`)
	for _, typed := range []string{"acme-secret", "api_key=acme-secret", "apikey=acme-secret"} {
		in.enter("#find input", typed)
		in.click("#find button", "Look up")
		in.expect(`document.querySelector("#limits").textContent.includes("Loading")`, "false")
		if typed != "apikey=acme-secret" { // no attribute has this name, so nothing is hashed
			in.expect(`location.hash.startsWith("#api_key%3Dsha256")`, "true")
			in.expect(`document.querySelector("#find input").value`, "")
		}
		in.click("#change button", "Block")
		in.click("#confirm button", "Cancel")

		in.eval(`history.back()`)
		in.expect(`[document.querySelector("#panel").open, location.href]`, "false,"+in.node.AdminURL()+"/")
	}
	urls := in.eval(`[...document.addresses, ...performance.getEntriesByType("resource").map(entry => entry.name)]`)
	if strings.Contains(urls, "acme-secret") || !strings.Contains(urls, "/v1/explain") || !strings.Contains(urls, "#api_key") {
		in.t.Errorf("the page has used these URLs, want only the hash of the key in them: %s", urls)
	}
}

func (in incident) undoRepeatedChanges() {
	in.lookUp("customer=acme", "customer=acme")
	in.enter("#change [name=for]", "1h")
	in.fill("#change [name=limits]", "1/1m")
	in.eval(`document.puts = [], fetch = (original => (url, options) => {
		if (options.method === "PUT") document.puts.push(url);
		return original(url, options);
	})(fetch)`)
	for _, kind := range []string{"block", "override"} {
		button := "#change button[value=" + kind + "]"
		requests := fmt.Sprintf(`document.puts.filter(url => url === "/v1/%ss").length`, kind)
		const isIdle = `document.querySelector("#change").ariaBusy`
		undo := func(after string) {
			in.click("#panel .undo button", "Undo")
			in.waitFor("#panel .undo", "The "+kind+" of customer=acme is undone")
			if keys := recordKeys(in.t, in.node); len(keys) > 0 || !isAllowed(in.t, in.node, "acme-secret", "192.0.2.1") {
				in.t.Fatalf("after %s on %s and Undo, there are records for %q; want none, and acme allowed", after, kind, keys)
			}
		}
		in.eval(`document.puts = []`)
		in.press(button, 2)
		in.expect(isIdle, "false")
		in.expect(requests, "1")
		undo("a double click")

		in.eval(`document.puts = []`)
		in.eval(fmt.Sprintf(`(button => [button.click(), button.click()])(document.querySelector(%q))`, button))
		in.expect(isIdle, "false")
		in.expect(requests, "1")
		in.click(button, "")
		in.expect(requests, "2")
		in.expect(isIdle, "false")
		undo("several presses")
	}

	// Undo takes back only the last of two different changes, and says so.
	for _, limit := range []string{"7/1m", "8/1m"} {
		in.fill("#change [name=limits]", limit)
		in.click("#change button", "Override")
		in.waitFor("#result", "→ "+limit)
	}
	in.click("#panel .undo button", "Undo")
	in.waitFor("#panel .undo", "is undone. The earlier override applies again.")
	in.closePanel()
}

func (in incident) overrideForAWhile() {
	in.lookUp("globex", "customer=globex")
	in.enter("#change [name=for]", "soon")
	in.press("#change button[value=block]", 1)
	in.waitFor("#result", "Invalid duration")
	in.expectInView("#result")

	in.enter("#change [name=for]", "1h")
	in.enter("#change [name=limits]", "5000/1m")
	in.waitFor("#preview", "100/1m, 100000/month fixed_window → 5000/1m, 100000/month fixed_window")
	in.expectInView("#preview")
	in.inspect("preview")
	if keys := recordKeys(in.t, in.node); slices.Contains(keys, "customer=globex") {
		in.t.Errorf("after the preview there are records for %q, want none for globex", keys)
	}
	in.press("#change button[value=override]", 1)
	in.waitFor("#result", "Override applied", "→ 5000/1m")
	in.waitFor("#holder", "has an override")
	in.expectInView("#result, #panel .undo, #change button")
	in.inspect("result")
	in.click("#panel .undo button", "Undo")
	in.waitFor("#panel .undo", "is undone")

	in.fill("#change [name=for]", "3s")
	in.click("#change button", "Override")
	if bar := in.waitFor("#panel .undo", "The override of customer=globex has expired"); strings.Contains(bar, "Undo") {
		in.t.Errorf("the bar says %q, want no offer to undo", bar)
	}
	in.click("#panel .undo button", "Dismiss")
	in.closePanel()
}

func (in incident) raiseALimit() {
	export := params{"attributes": params{"path": "/export", "api_key": "initech-secret", "ip": "192.0.2.1"}}
	in.check("send", proc.Call(in.t.Context(), "POST", "http://"+in.node.Checks()+"/v1/check", checksBody{slices.Repeat([]params{export}, 11)}, nil))
	in.enter("#find input", "initech")
	in.waitFor("#top", "0 of 10")
	at := "--admin=" + in.node.Admin()
	kit.Expect(in.t, kit.ExitOK, "40/1h", "override", "set", "customer=initech", "40/1h", "--rule=export", at)
	in.waitFor("#top", "30 of 40")
	kit.Within(in.t, time.Minute, func() error { // the list keeps an old figure if the node's peek times out
		out, _ := kit.Stint(in.t, "top", "--once", at)
		return kit.Unless(strings.Contains(out, "30 of 40"), "stint top lacks 30 of 40:\n%s", out)
	})
	in.enter("#find input", " ")
}

func (in incident) findTheLeakedKey() {
	in.waitFor("#trouble", "customer=leaky is sending", "use api_key=sha256:", "customers.csv, row 5")
	if shown := in.text("#status, #trouble"); strings.Contains(shown, "Healthy") && strings.Contains(shown, "is sending") {
		in.t.Errorf("the header says Healthy beside the warning: %q", shown)
	}
	in.eval(`scrollTo(0, 0)`)
	in.inspect("leak")
}

func (in incident) lookAtANetwork() {
	in.lookUp("203.0.113.0/24", "ip=203.0.113.0/24")
	in.waitFor("#limits", "ip=203.0.113.1 ", "ip=203.0.113.4 ")
	in.expect(`document.querySelectorAll("#limits tr").length`, "5") // the heading, and one for each address
	in.expect(`[...document.querySelectorAll("#key-traffic path")].some(path => path.getBoundingClientRect().height > 10)`, "true")
	if caption := in.waitFor("#key-traffic", "peak"); strings.Contains(caption, "No history") {
		in.t.Errorf("the graph of a network says %q, want no error", caption)
	}
	in.inspect("network")
	in.closePanel()
}

// loseTheTunnel opens the dashboard on a forwarded port, which leads to no other node.
func (in incident) loseTheTunnel() {
	c := kit.StartCluster(in.t, 2)
	tunnel := httptest.NewServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.Nodes[0].Admin()}))
	defer tunnel.Close()
	in.navigate(tunnel.URL)
	in.waitFor("#members", "n1 alive")
	tunnel.Close()
	_, port, _ := strings.Cut(c.Nodes[1].Admin(), ":")
	in.waitFor("#stale", "Forward the admin port of another node", "n1 (127.0.0.1, port "+port+")")
	in.expect(`document.querySelectorAll("#stale a").length`, "0")
	in.inspect("tunnel")
}
