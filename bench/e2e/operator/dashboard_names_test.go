//go:build e2e

package operator

import (
	"context"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

const namesPolicy = `name: maps
client_ip: { trusted_proxies: [] }
tables: { customers: customers.csv }
attributes:
  api_key:  { header: X-Api-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
  tenant:   { header: X-Tenant }
  org:      { header: X-Org }
rules:
  api:      { key: [customer, ip], limits: 100000/1h }
  capacity: { key: org, limits: 100000/1h, fair: { by: tenant } }
`

// A population is a node with steady traffic from callers that are named by a letter.
type population struct {
	*proc.Node
	t *testing.T
	// quiet stops the steady traffic while it is held.
	quiet sync.Mutex
}

// The caller x has used up its limit, so it is denied unless its counters are reset.
var populationCallers = map[rune]params{
	'a': {"api_key": "leaked-secret", "ip": "198.51.100.1", "org": "big", "tenant": "one"},
	'b': {"api_key": "safe-secret", "ip": "192.0.2.1", "org": "big", "tenant": "two"},
	'c': {"api_key": "other-secret", "ip": "192.0.2.2", "org": "small", "tenant": "three"},
	'd': {"ip": "203.0.113.1"},
	'e': {"ip": "203.0.113.2"},
	'f': {"ip": "203.0.113.3"},
	'x': {"ip": "100.64.0.1"},
}

const wholePopulation = "abcdefx"

func startPopulation(t *testing.T) *population {
	policy := kit.TempFile(t, "maps.yaml", namesPolicy)
	kit.WriteFile(t, filepath.Join(filepath.Dir(policy), "customers.csv"),
		"api_key,customer\nsafe-secret,acme\nleaked-secret,acme\nother-secret,globex\n")
	p := &population{Node: kit.StartCluster(t, 1, "--policy", policy).Nodes[0], t: t}
	kit.Expect(t, kit.ExitOK, "1/1h", "override", "set", "ip=100.64.0.1", "1/1h", "--admin", p.Admin())
	p.denied("x")
	ctx, cancel := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
			p.quiet.Lock()
			_, _ = p.send(ctx, wholePopulation) // the page shows what arrives
			p.quiet.Unlock()
		}
	})
	t.Cleanup(func() {
		cancel()
		sender.Wait()
	})
	return p
}

// send sends a request of each caller, and returns those that are denied.
func (p *population) send(ctx context.Context, callers string) (denied string, err error) {
	var batch checksBody
	for _, name := range callers {
		batch.Checks = append(batch.Checks, params{"attributes": populationCallers[name]})
	}
	var response struct{ Decisions []struct{ Allowed bool } }
	err = proc.Call(ctx, http.MethodPost, "http://"+p.Checks()+"/v1/check", batch, &response)
	for i, d := range response.Decisions {
		if !d.Allowed {
			denied += callers[i : i+1]
		}
	}
	return denied, err
}

func (p *population) denied(callers string) string {
	p.t.Helper()
	denied, err := p.send(p.t.Context(), callers)
	if err != nil {
		p.t.Fatal(err)
	}
	return denied
}

// expectDenied waits until exactly these callers and x are denied.
func (p *population) expectDenied(after, want string) {
	p.t.Helper()
	kit.Within(p.t, time.Minute, func() error {
		got := p.denied(wholePopulation)
		return kit.Unless(got == want+"x", "after %s, %q are denied, want %q", after, got, want+"x")
	})
}

// Each kind of name on the page takes each action. Exactly its callers are hit, and the page asks
// first if those are several.
func TestDashboardActsOnEveryKindOfName(t *testing.T) {
	t.Parallel()
	p := startPopulation(t)
	b := openBrowser(t, p.AdminURL())
	b.click("#top .link", "customer=acme")
	shown := b.waitFor("#senders", "customers.csv, row 3")
	leaked := regexp.MustCompile(`(api_key=sha256:\w+) customers.csv, row 3`).FindStringSubmatch(shown)[1]
	b.click("#panel button", "Close")
	b.click("#top .link", "3 addresses")

	for _, c := range []struct {
		name      string
		list      string // the table that has the name
		hits      string
		asks      string // a part of the question, if there is one
		isCounted bool
	}{
		{"customer=acme", "#top", "ab", "", true},
		{leaked, "#senders", "a", "", false},
		{"ip=203.0.113.2", "#top", "e", "", true},
		{"ip=203.0.113.0/24", "#top", "def", "at least 3 callers", true},
		{"tenant=two", "#shares", "b", "", false},
		{"org=big", "#shares", "ab", "at least 2 callers", true},
	} {
		if c.list == "#senders" {
			b.click("#top .link", "customer=acme")
		}
		b.click(c.list+" .link", c.name)
		b.waitFor("#panel-key", c.name)
		act := func(action string) {
			b.click("#change button", action)
			if c.asks != "" || action == "Reset" {
				b.waitFor("#confirm", action, c.name, c.asks)
				b.click("#confirm-yes", action)
			}
		}
		undo := func(kind string) {
			b.click("#panel .undo button", "Undo")
			b.waitFor("#panel .undo", "The "+kind+" of "+c.name+" is undone")
			p.expectDenied("undoing the "+kind+" of "+c.name, "")
		}
		b.fill("#change [name=for]", "1w")
		b.fill("#change [name=limits]", "4/1h")

		act("Block")
		b.waitFor("#result", "Blocked")
		p.expectDenied("the block of "+c.name, c.hits)
		undo("block")

		act("Override")
		if c.isCounted {
			b.waitFor("#result", "Override applied")
			p.expectDenied("the override of "+c.name, c.hits)
			func() {
				p.quiet.Lock()
				defer p.quiet.Unlock()
				act("Reset")
				b.waitFor("#result", "Counters reset")
				if got := p.denied(c.hits[:1] + "x"); got != "x" {
					t.Errorf("after the reset of %s, %q are denied, want only x", c.name, got)
				}
			}()
			undo("override")
		} else {
			b.waitFor("#result", "no rule counts by")
			b.eval(`showResult("", "")`)
			act("Reset")
			b.waitFor("#result.denied", c.name)
			p.expectDenied("the refused changes of "+c.name, "")
		}
		b.click("#panel button", "Close")
	}

	// These lists name a caller that has an override. Undoing another one restores it.
	for _, list := range []string{"#denials", "#records"} {
		b.click(list+" .link", "ip=100.64.0.1")
		b.fill("#change [name=for]", "1h")
		b.fill("#change [name=limits]", "100000/1h")
		b.click("#change button", "Override")
		b.waitFor("#result", "Override applied")
		kit.WaitFor(t, "the raised limit", func() bool { return p.denied(wholePopulation) == "" })
		b.click("#panel .undo button", "Undo")
		b.waitFor("#panel .undo", "is undone")
		p.expectDenied("restoring the override", "")
		b.click("#panel button", "Close")
	}
	if got := recordKeys(t, p.Node); !slices.Equal(got, []string{"ip=100.64.0.1"}) {
		t.Errorf("at the end there are records for %q, want only the first override", got)
	}
}

// The commands say whom they hit, and never prompt.
func TestCommandsSayWhomTheyHit(t *testing.T) {
	t.Parallel()
	p := startPopulation(t)
	at := "--admin=" + p.Admin()
	kit.WaitFor(t, "the first traffic", func() bool {
		out, _ := kit.Stint(t, "top", at)
		return strings.Contains(out, "org=big")
	})
	kit.Expect(t, kit.ExitOK, "org=big covers at least 2 callers, with ", "block", "org=big", "--dry-run", at)
	kit.Expect(t, kit.ExitOK, "org=big covers at least 2 callers, with ", "override", "set", "org=big", "1/1h", "--dry-run", at)
	kit.Expect(t, kit.ExitOK, "customer=acme is one caller, with ", "reset", "api_key=safe-secret", "--rule=api", "--dry-run", at)
	p.expectDenied("dry runs", "")

	var reach adminapi.Reach
	kit.Within(t, time.Minute, func() error {
		err := proc.Call(t.Context(), http.MethodGet, p.AdminURL()+"/v1/reach?key=203.0.113.0/24", nil, &reach)
		return kit.Unless(err == nil && reach.Share > 0.4 && reach.Share < 0.46, "the network has %+v (%v), want 3/7 of the traffic", reach, err)
	})
	kit.Expect(t, kit.ExitOK, "ip=203.0.113.0/24 covers at least 3 callers, with ", "block", "203.0.113.0/24", at)
	p.expectDenied("the block", "def")
	if out, _ := kit.Stint(t, "block", "customer=globex", at); strings.Contains(out, "covers") {
		t.Errorf("the block of one caller printed %q, want no warning", out)
	}
	kit.Expect(t, kit.ExitOK, "is listed in customers.csv, row 3", "explain", "api_key=leaked-secret", at)
}
