//go:build e2e

package integrations

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

// The clients of docs/clients work as their page says, with real interpreters and a real node. The
// programs are in testdata/clients.
func TestClients(t *testing.T) {
	t.Parallel()
	page := manual.Page(t, "docs/clients/README.md")
	const policy = `
name: api
key: [ip]
rules:
  all:   { limits: 100/1m }
  login: { match: POST /login, limits: 5/15m }
`
	for _, x := range []struct{ program, language, test, client string }{
		{"python3", "python", "use.py", "stint.py"},
		{"node", "js", "use.mjs", "stint.mjs"},
	} {
		t.Run(x.program, func(t *testing.T) {
			t.Parallel()
			program := prereq.Program(t, x.program)
			var examples strings.Builder
			for _, block := range regexp.MustCompile("(?ms)^```"+x.language+"\n(.*?)^```").FindAllStringSubmatch(page, -1) {
				examples.WriteString(block[1])
			}
			text := strings.Replace(manual.Page(t, "bench/e2e/integrations/testdata/clients/"+x.test), "EXAMPLES", "\n"+examples.String(), 1)
			node := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "api.yaml", policy)).Nodes[0].Checks()
			text = regexp.MustCompile(`10\.0\.0\.\d+:\d+`).ReplaceAllLiteralString(text, node)
			dir := t.TempDir()
			kit.WriteFile(t, filepath.Join(dir, x.test), text)
			kit.WriteFile(t, filepath.Join(dir, x.client), manual.Page(t, "docs/clients/"+x.client))
			run := exec.CommandContext(t.Context(), program, x.test, node)
			run.Dir, run.Env = dir, append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1")
			if out, err := run.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), "done\n") {
				t.Errorf("the program returned %v, want it to print done:\n%s", err, out)
			}
		})
	}
}
