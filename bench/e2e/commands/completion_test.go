//go:build e2e

package commands

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// Shell completion offers what the cluster knows: recent keys and rules, and members to remove. It
// does not wait for an unresponsive node.
func TestCompletion(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy))
	kit.CheckAsUser(t, c.Nodes[0], "ann", "/search")
	// completed returns the completions of a command line, separated by spaces.
	completed := func(line string) string {
		line = strings.Replace(line, "ADMIN", "--admin="+c.Nodes[1].Admin(), 1)
		out, _ := kit.Stint(t, append([]string{"__complete"}, strings.Split(line, " ")...)...)
		values, _, _ := strings.Cut(out, ":")
		return strings.Join(strings.Fields(values), " ")
	}
	for line, want := range map[string]string{
		"explain ADMIN ":        "user=ann",
		"override set ADMIN ":   "user=ann",
		"override set ADMIN x ": "",
		"usage ADMIN --key ":    "user=ann",
		"policy push ":          "yaml yml",
		"serve --policy ":       "yaml yml",
		"serve --drain ":        "",
		"token ann ":            "admin check read steer",
	} {
		if got := completed(line); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
	kit.WaitFor(t, "the history has the rule and its policy", func() bool {
		return completed("usage ADMIN --rule ") == "search" && completed("top ADMIN --policy ") == "shop"
	})
	c.Nodes[0].Kill()
	kit.WaitFor(t, "n0 is dead", func() bool { return completed("forget ADMIN ") == "n0" })
	if err := c.Nodes[1].Pause(); err != nil {
		t.Fatal(err)
	}
	if got := completed("explain ADMIN "); got != "" {
		t.Errorf("completions from a stalled node = %s, want none", got)
	}
}
