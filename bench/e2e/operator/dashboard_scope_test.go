//go:build e2e

package operator

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func (b *browser) choose(selector, text string) {
	b.waitFor(selector, text)
	b.eval(fmt.Sprintf(`[...document.querySelector(%q).options].find(option => option.text === %q).selected = true`, selector, text))
}

func TestDashboardChangesOneRuleOrDirectChecks(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy)).Nodes[0]
	check := []string{"check", "job:7", "1/1h", "--addr=" + n.Checks()}
	kit.Expect(t, kit.ExitOK, "allowed", check...)
	b := openBrowser(t, n.AdminURL()+"/#user=42")
	b.choose("#change [name=rule]", "shop/search")
	b.fill("#change [name=limits]", "77/1h")
	b.fill("#change [name=for]", "1h")
	b.click("#change button", "Override")
	b.waitFor("#result", "Override applied")
	if search, export := kit.CheckAsUser(t, n, "42", "/search").Limit, kit.CheckAsUser(t, n, "42", "/export").Limit; search != 77 || export == 77 {
		t.Errorf("search has the limit %d and export %d, want 77 only for search", search, export)
	}
	b.click("#panel .undo button", "Undo")
	b.waitFor("#panel .undo", "is undone")

	b.eval(`openPanel("job:7")`)
	b.waitFor("#limits", "1/1h", "denied")
	b.click("#change button", "Reset counters")
	b.waitFor("#confirm", "Reset the counters of job:7")
	b.click("#confirm button", "Reset counters")
	b.waitFor("#result", "Counters reset")
	kit.Expect(t, kit.ExitOK, "allowed", check...)
	b.click("#panel button", "Close")

	b.choose("#shadow [name=rule]", "direct checks")
	b.fill("#shadow [name=for]", "30m")
	b.click("#shadow button", "Start shadow mode")
	b.waitFor("#confirm", "no longer paced")
	b.click("#confirm button", "Start shadow mode")
	b.waitFor("#problems", "Shadow mode is on for every direct check")
	kit.Expect(t, kit.ExitOK, "allowed", check...)
	if got := strings.Count(b.text("body"), "Shadow mode is on"); got != 1 {
		t.Errorf("the page warns of shadow mode %d times, want once", got)
	}
}
