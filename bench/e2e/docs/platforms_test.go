//go:build e2e

package docs

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

// The platforms are not run. This validates the image's command with the variables that each one sets.
func TestPlatformSettingsAreValid(t *testing.T) {
	t.Parallel()
	const page = "docs/guides/platforms.md"
	dir := t.TempDir()
	kit.WriteFile(t, filepath.Join(dir, "api.yaml"), kit.Output(t, kit.Binary, "policy", "init", "--limit", "100/1m"))
	kit.WriteFile(t, filepath.Join(dir, "tokens"), kit.Output(t, kit.Binary, "token", "shop", "check", "--out", filepath.Join(dir, "shop")))
	kit.WriteFile(t, filepath.Join(dir, "stint"), "a secret of more than sixteen bytes")
	inDir := strings.NewReplacer("/etc/stint", dir, "/secrets", dir, "fly-local-6pn", "localhost").Replace

	_, command, _ := strings.Cut(manual.CodeBlocks(manual.Page(t, page), "dockerfile")[0], "CMD ")
	var args []string
	if err := json.Unmarshal([]byte(inDir(command)), &args); err != nil {
		t.Fatal(err)
	}
	args = append(args, "--validate")
	variable := regexp.MustCompile(`(STINT_\w+)(?: += |", "value": )"(.*?)"`)
	for _, platform := range []string{"docs/deploy/ecs-task.json", "docs/deploy/fly.toml", "docs/deploy/stint.nomad.hcl"} {
		cmd := exec.CommandContext(t.Context(), kit.Binary, args...)
		for _, m := range variable.FindAllStringSubmatch(manual.Page(t, platform), -1) {
			cmd.Env = append(cmd.Env, m[1]+"="+inDir(m[2]))
		}
		if len(cmd.Env) < 3 {
			t.Fatalf("%s sets %q, want an address to bind, members to join and a secret", platform, cmd.Env)
		}
		// An unknown variable gets only a warning, which names it.
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "STINT_") {
			t.Errorf("%s: stint %q with %q: error %v, want no complaint:\n%s", platform, args, cmd.Env, err, out)
		}
	}
}

func TestEachVisitorCountsBehindCloudflare(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.FileServer(http.Dir(t.TempDir())))
	t.Cleanup(api.Close)
	policy := "name: api\nkey: [ip]\nrules: { all: { limits: 1/1h } }\n" + kit.RecipeBlock(t, "cloudflare.md", "yaml", 0)
	addr, node := kit.StartProxy(t, api.URL, "--policy", kit.TempFile(t, "api.yaml", policy))
	kit.BecomesHealthy(t, node.Admin(), node.Process)
	for _, step := range []struct {
		visitor, claimed string
		want             int
	}{
		{"203.0.113.9", "198.51.100.1", http.StatusOK},
		{"203.0.113.9", "198.51.100.2", http.StatusTooManyRequests},
		{"203.0.113.10", "203.0.113.9", http.StatusOK},
		{"2001:db8::1", "198.51.100.1", http.StatusOK},
		{"2001:db8::2", "198.51.100.3", http.StatusTooManyRequests},
	} {
		request, _ := http.NewRequest(http.MethodGet, "http://"+addr, nil)
		request.Header.Set("CF-Connecting-IP", step.visitor)
		request.Header.Set("X-Forwarded-For", step.claimed+","+step.visitor)
		if got := kit.Status(t, request); got != step.want {
			t.Errorf("%s, claiming to be %s, gets %d, want %d", step.visitor, step.claimed, got, step.want)
		}
	}
}
