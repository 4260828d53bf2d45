//go:build e2e && linux

package persistence

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// `stint health` names each file that does not fit on the disk, until it is saved.
func TestHealthWarnsOfAFullDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	kit.Mount(t, "tmpfs", dir, 0, "size=1m")
	webhook := kit.NewWebhookReceiver(t)
	webhook.Fail(true)
	provider := kit.NewIdentityProvider(t, "/")
	text := fmt.Sprintf(`
name: shop
notify: [{ url: %q, at: [denied] }]
attributes: { user: { header: X-User } }
key: [user]
rules: { all: { limits: 1/1h } }
`, webhook.URL)
	policy := kit.TempFile(t, "shop.yaml", text)
	c, n := startWithData(t, dir, "--notify-private", "--policy", policy)
	awaitFirstSnapshot(t, dir)
	others := kit.FillVolume(t, dir)

	// Change what is in each file.
	for user := range 500 {
		kit.CheckPolicy(t, n, 1, fmt.Sprint("user=", user))
	}
	kit.CheckPolicy(t, n, 1, "user=0") // the denial is an event
	kit.Expect(t, kit.ExitOK, "is blocked", "block", "user=7", "--admin", n.Admin())
	kit.WriteFile(t, policy, text+fmt.Sprintf("jwt: [{ issuer: %q, audience: api }]\n", provider.Issuer))
	kit.SendSIGHUP(t, n)
	if _, err := c.Add("--data", t.TempDir()); err != nil {
		t.Fatal(err)
	}

	health := func() string {
		out, code := kit.Stint(t, "health", "--admin", n.Admin())
		if code != kit.ExitOK {
			t.Fatalf("health: exit %d: %s; want a ready node", code, out)
		}
		return out
	}
	kit.Within(t, time.Minute, func() error {
		out := health()
		for _, file := range []string{"the snapshot", "the roster", "the usage history", "overrides", "pending webhook events", "JWT keys", "recent denials"} {
			_, rest, _ := strings.Cut(out, "\nwarning: disk: This node cannot save "+file)
			if line, _, _ := strings.Cut(rest, "\n"); !strings.Contains(line, "no space left") {
				return fmt.Errorf("health printed %s; want a warning that there is no space for %s", out, file)
			}
		}
		return nil
	})
	if err := os.Remove(others); err != nil {
		t.Fatal(err)
	}
	kit.Within(t, time.Minute, func() error {
		out := health()
		return kit.Unless(out == "ready\n", "health printed %s; want no warning once there is space", out)
	})
}
