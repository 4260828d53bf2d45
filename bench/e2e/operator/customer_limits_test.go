//go:build e2e

package operator

import (
	"encoding/csv"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const plansPolicy = `name: maps
client_ip: { trusted_proxies: [] }
tables: { accounts: accounts.csv }
attributes:
  api_key:  { header: X-Api-Key, secret: true }
  customer: { table: accounts, by: api_key, column: customer }
  plan:     { table: accounts, by: api_key, column: plan }
  day:      { table: accounts, by: api_key, column: day }
  model:    { query: model }
  program:  { header: X-Program }
key: [customer, ip]
rules:
  free-plan:  { when: { plan: free }, limits: 50/month fixed_window, renews_on: day }
  pro-plan:   { when: { plan: pro }, limits: 1000/month fixed_window, renews_on: day }
  enterprise: { when: { plan: enterprise }, limits: unlimited }
  per-key:    { key: [api_key, customer], limits: 300/1h }
  bursts:     { match: /burst, limits: 2/1h token_bucket burst=10 }
  exports:    { match: /export, limits: 1/1h lockout=30h }
  models:     { key: [customer+model], limits: 70/1h }
  addresses:  { key: [ip], limits: 9000/1h }
  capacity:   { key: everyone, limits: 80000/1h }
  partners:   { when: { program: partner }, limits: 7777/1h }
  trial:      { limits: 1/1h, shadow: true }
`

const accounts = `api_key,customer,plan,day
new-secret,newcomer,free,1
mover-secret,mover,free,1
leaver-secret,leaver,pro,1
big-secret,big,enterprise,1
first-secret,acme,pro,1
second-secret,acme,pro,1
tokyo-secret,tokyo,pro,1
mixed-secret,mixed,free,1
mixed-pro-secret,mixed,pro,1
`

// A provider is a proxy that serves customer pages. Each step has customers of its own.
type provider struct {
	t           *testing.T
	url, policy string
	node        *proc.Node
	apiRequests atomic.Int64
}

func startProvider(t *testing.T, policy string) *provider {
	p := &provider{t: t, policy: kit.TempFile(t, "maps.yaml", policy)}
	api := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { p.apiRequests.Add(1) }))
	t.Cleanup(api.Close)
	kit.WriteFile(t, filepath.Join(filepath.Dir(p.policy), "accounts.csv"), accounts)
	address, node := kit.StartProxy(t, api.URL, "--policy", p.policy, "--customer-pages", "https://api.example.com",
		"--secret-file", kit.TempFile(t, "secret", "a secret of the whole cluster"))
	p.url, p.node = "http://"+address, node
	return p
}

func (p *provider) stint(args ...string) string {
	p.t.Helper()
	out, code := kit.Stint(p.t, append(args, "--admin="+p.node.Admin())...)
	if code != kit.ExitOK {
		p.t.Fatalf("stint %q exited with %d: %s", args, code, out)
	}
	return out
}

func (p *provider) link(customer string) string {
	link, _, _ := strings.Cut(p.stint("customer", "link", "customer="+customer), "\n")
	return p.url + strings.TrimPrefix(link, "https://api.example.com")
}

func (p *provider) send(apiKey, path string, times int) {
	for range times {
		request, _ := http.NewRequestWithContext(p.t.Context(), http.MethodGet, p.url+path, nil)
		request.Header.Set("X-Api-Key", apiKey)
		kit.Status(p.t, request)
	}
}

// visit opens a page, and checks that it has all of the texts and nothing that is private.
func (b *browser) visit(link string, texts ...string) string {
	b.t.Helper()
	b.navigate(link)
	b.expect(`document.readyState`, "complete")
	page := b.waitFor("body", texts...)
	for _, private := range []string{"-secret", "sha256", "Trial", "Partners", "7,777", "Capacity", "80,000"} {
		b.expectNo(page, private)
	}
	return page
}

func (b *browser) expectNo(page string, texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		if strings.Contains(page, text) {
			b.t.Errorf("the page says %q: %s", text, page)
		}
	}
}

func TestCustomersSeeTheirLimits(t *testing.T) { onEachScreen(t, openChromium, visitCustomerPages) }

func visitCustomerPages(t *testing.T, b *browser) {
	p := startProvider(t, plansPolicy)
	p.showsPlans(b)
	p.showsStates(b)
	p.showsOnePeriod(b)
	p.showsChangedPlans(b)
	p.refusesDamagedLinks(b)
	p.publishesItsLimits(b)
}

func (p *provider) showsPlans(b *browser) {
	page := b.visit(p.link("newcomer"), "Free plan 0 of 50 per month", "Per key 0 of 300 per hour", "70 per hour for each model", "Further limits may apply")
	b.expectNo(page, "Pro plan", "Enterprise", "only to some requests")
	b.inspect("new")
	b.expectNo(b.visit(p.link("big"), "Enterprise Unlimited", "Exports 0 of 1 per hour"), "Per key", "Models", "Further limits")
	b.expectNo(b.visit(p.link("mixed"), "Free plan 0 of 50", "Pro plan 0 of 1,000"), "Enterprise")
}

func (p *provider) showsStates(b *browser) {
	link := p.link("acme")
	p.send("first-secret", "/burst", 7)
	p.send("second-secret", "/export", 2)
	b.visit(link, "Pro plan 8 of 1,000 per month", "Per key 7 of 300 per hour", "for each API key. Of your 2",
		"7 of 10 in a burst, refilled at 2 per hour", "You are locked out", "You can retry in 1 day 6 hours")

	// The billing period comes from a cache, and then has its age.
	p.send("second-secret", "/", 20)
	kit.WaitFor(p.t, "one figure, or the age of the older one", func() bool {
		page := b.visit(link, "28 of 1,000 per month")
		return strings.Contains(page, ": 8 used, as of ") || strings.Contains(page, ": 28 used")
	})

	p.stint("override", "set", "customer=acme", "2000/month fixed_window", "--rule=pro-plan", "--for=48h")
	p.stint("override", "set", "customer=acme", "unlimited", "--rule=bursts")
	page := b.visit(link, "28 of 2,000 per month", "Bursts Unlimited", "A temporary change of these limits ends on")
	if n := strings.Count(page, "A temporary change"); n != 1 {
		p.t.Errorf("the page names %d temporary changes, want 1: %s", n, page)
	}
	b.inspect("states")

	p.stint("shadow", "start", "--rule=exports", "--for=1h")
	b.expectNo(b.visit(link, "Exports These limits are not enforced at the moment"), "retry", " 0 remaining")
}

// showsOnePeriod compares the quota, the billing periods of all rules, the CSV file and the report.
func (p *provider) showsOnePeriod(b *browser) {
	p.stint("override", "set", "customer=tokyo", "100/month fixed_window time_zone=Asia/Tokyo", "--rule=pro-plan")
	p.send("tokyo-secret", "/burst", 3)
	now := time.Now().In(time.FixedZone("JST", 9*60*60))
	end := time.Date(now.Year(), now.Month()+1, 1, 0, 0, 0, 0, now.Location())
	when, link := end.Format("Jan 2, 2006, 15:04 MST"), p.link("tokyo")
	if page := b.visit(link, "3 of 100 per month", "Resets on "+when); strings.Count(page, " to "+when+": 3 used") != 2 {
		p.t.Errorf("the page says %s\nwant two billing periods that end on %s", page, when)
	}
	_, file := kit.Fetch(p.t, http.DefaultClient, link+"&format=csv&per=billing")
	report := p.stint("usage", "--billing=current", "--key=customer=tokyo", "--csv")
	for text, want := range map[string]int{file: 2, report: 3} { // the report also has the shadow rule
		reader, rows := csv.NewReader(strings.NewReader(text)), 0
		reader.FieldsPerRecord = -1
		for row, err := reader.Read(); err != io.EOF; row, err = reader.Read() {
			for _, cell := range row {
				if at, err := time.Parse(time.RFC3339, cell); err == nil && at.Equal(end) {
					rows++
				}
			}
		}
		if rows != want {
			p.t.Errorf("%d periods end at %s, want %d:\n%s", rows, end, want, text)
		}
	}
}

func (p *provider) showsChangedPlans(b *browser) {
	mover, leaver := p.link("mover"), p.link("leaver")
	p.send("mover-secret", "/", 2)
	p.send("leaver-secret", "/", 2)
	changed := strings.NewReplacer("mover,free", "mover,pro", "leaver-secret,leaver,pro,1\n", "").Replace(accounts)
	kit.WriteFile(p.t, filepath.Join(filepath.Dir(p.policy), "accounts.csv"), changed)
	kit.SendSIGHUP(p.t, p.node)
	kit.WaitFor(p.t, "the new plan", func() bool { return strings.Contains(b.visit(mover, "Usage for mover"), "Pro plan 0 of 1,000") })
	b.expectNo(b.visit(mover, "Earlier usage: Free plan"), "of 50")
	b.expectNo(b.visit(leaver, "Earlier usage: Pro plan These limits no longer apply to you"), "of 1,000", "remaining")
	b.inspect("removed")
}

func (p *provider) refusesDamagedLinks(b *browser) {
	link, before := p.link("acme"), p.apiRequests.Load()
	for _, damaged := range []string{link + ".", link[:len(link)-15]} {
		if status, body := kit.Fetch(p.t, http.DefaultClient, damaged); status != http.StatusNotFound || p.apiRequests.Load() != before {
			p.t.Errorf("%s got %d %q, want 404 and no request to the API", damaged, status, body)
		}
	}
	b.visit(link+".", "Ask your API provider for a new one")
}

func (p *provider) publishesItsLimits(b *browser) {
	page, code := kit.Stint(p.t, "policy", "page", p.policy, "--html")
	if code != kit.ExitOK {
		p.t.Fatalf("stint policy page exited with %d: %s", code, page)
	}
	b.navigate(fmt.Sprint("file://", kit.TempFile(p.t, "limits.html", page)))
	b.waitFor("body", "50 per billing month", "only the requests that have none of the values before it")
	b.expect(`[...document.querySelector("table").querySelectorAll("td:nth-child(3)")].every(cell => cell.clientWidth > 150)`, "true")
	b.inspect("published")
}
