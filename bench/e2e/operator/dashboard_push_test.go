//go:build e2e

package operator

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func TestDashboardOffersTheRollbackOfABadPush(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1).Nodes[0]
	push := func(limit int, reason string) {
		file := kit.TempFile(t, "shop.yaml", kit.ShopPolicyWithSearchLimit(limit))
		kit.Expect(t, kit.ExitOK, "is active", "policy", "push", file, "--author=ann", "--reason="+reason, "--admin="+n.Admin())
	}
	push(100_000, "launch")
	kit.CheckAsUser(t, n, "42", "/search")
	b := openBrowser(t, n.AdminURL())
	b.waitFor("#pushes", "1 (active)", "launch")
	if text := b.text("#problems"); strings.Contains(text, "Denials") {
		t.Errorf("after a good push the page warns: %s", text)
	}

	push(1, "<b>new prices</b>")
	kit.WaitFor(t, "the page offers the rollback", func() bool {
		for range 10 {
			kit.CheckAsUser(t, n, "42", "/search")
		}
		text := b.text("#problems")
		return strings.Contains(text, "Denials have risen from 0%") && strings.Contains(text, "(ann: <b>new prices</b>). Roll back")
	})
	if marks := b.eval(`document.querySelector("#traffic .marks").textContent`); !strings.Contains(marks, "push 2") {
		t.Errorf("the graph has the marks %q, want push 2", marks)
	}
	b.click("#pushes button", "Roll back") // unlike the warning, it stays when the traffic ends
	b.waitFor("#confirm", "Roll back to push 1?", "rule search: 1/1h", "100000/1h")
	b.click("#confirm-yes", "Roll back")
	b.waitFor("#pushes", "3 (active)", "rollback to push 1")
	kit.WaitFor(t, "requests pass again", func() bool { return kit.CheckAsUser(t, n, "42", "/search").Allowed })
}

func TestDashboardBlamesAPushOnlyForTheRulesThatItChanged(t *testing.T) {
	t.Parallel()
	const text = `name: shop
attributes: { user: { header: X-User-Id } }
key: [user]
rules:
  search: { match: /search, limits: 100000/1h }
  login: { match: /login, limits: 1/1h }
`
	n := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "shop.yaml", text)).Nodes[0]
	raised := kit.TempFile(t, "shop.yaml", strings.Replace(text, "100000", "200000", 1))
	kit.Expect(t, kit.ExitOK, "is active", "policy", "push", raised, "--admin="+n.Admin())
	kit.Expect(t, kit.ExitOK, "is blocked", "block", "user=eve", "--admin="+n.Admin())
	b := openBrowser(t, n.AdminURL())
	b.waitFor("#pushes", "1 (active)")
	kit.WaitFor(t, "the page has the denials of the block and of the other rule", func() bool {
		for range 10 {
			kit.CheckAsUser(t, n, "eve", "/search")
			kit.CheckAsUser(t, n, "ann", "/login")
		}
		return b.eval(`String(snapshot.rates.keys.filter(flow => flow.denied_per_s > 1).length)`) == "2"
	})
	if text := b.text("#problems"); strings.Contains(text, "Roll back") {
		t.Errorf("the page blames the push: %s", text)
	}
}

func TestDashboardPutsATemporaryOverrideOnTop(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "shop.yaml", `name: shop
attributes: { user: { header: X-User-Id } }
rules: { search: { when: { user: "a*" }, key: [user], limits: 2/1h } }
`)).Nodes[0]
	kit.Expect(t, kit.ExitOK, "has 20/1h", "override", "set", "user=acme", "20/1h", "--reason=contract", "--admin="+n.Admin())
	b := openBrowser(t, n.AdminURL()+"/#user=acme")
	b.waitFor("#reasons", "Rule shop/search applies: user=acme")
	b.fill("#change [name=limits]", "50/1h")
	b.fill("#change [name=for]", "1d")
	b.click("#change button", "Override")
	b.waitFor("#result", "shop/search: 20/1h → 50/1h", "contract) applies again")
	b.click("#panel-close", "Close")
	b.waitFor("#records", "50/1h", "20/1h (afterward)")
	b.click("#records button", "Remove")
	b.waitFor("#confirm", "beneath it applies again")
	b.click("#confirm-yes", "Remove")
	b.waitFor("#records-error", "still active: 20/1h")
	if d := kit.CheckAsUser(t, n, "acme", "/search"); d.Limit != 20 {
		t.Errorf("acme gets %+v, want the contract's limit of 20", d)
	}
}

func TestDashboardOverridesOnlyTheLimitThatItNames(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "shop.yaml", `name: shop
attributes: { user: { header: X-User-Id } }
key: [user]
rules:
  all: { limits: [2/1h, 90/1w] }
  login: { match: /login, limits: 1/1h }
`)).Nodes[0]
	kit.Expect(t, kit.ExitOK, "has 20/1h", "override", "set", "user=acme", "20/1h", "--for=1h", "--admin="+n.Admin())
	b := openBrowser(t, n.AdminURL()+"/#user=acme")
	b.waitFor("#change [name=rule]", "shop/all")
	b.fill("#change [name=limits]", "50/1d")
	b.fill("#change [name=for]", "1d")
	b.click("#change button", "Override")
	b.waitFor("#result", "has the window of none", "“Replace all”")
	b.fill("#change [name=limits]", "70/1w")
	b.click("#change button", "Override")
	b.waitFor("#result", "shop/all: 20/1h, 90/1w → 20/1h, 70/1w", `does not change rule "login"`)

	b.click("#panel .undo button", "Undo")
	b.waitFor("#panel .undo", "is undone")
	for path, want := range map[string]int{"/": 20, "/login": 1} {
		if d := kit.CheckAsUser(t, n, "acme", path); int(d.Limit) != want {
			t.Errorf("after the undo, %s gets %+v, want a limit of %d", path, d, want)
		}
	}
	kit.Expect(t, kit.ExitOK, "has the policy's limits again", "override", "remove", "user=acme", "--on-top", "--admin="+n.Admin())
}
