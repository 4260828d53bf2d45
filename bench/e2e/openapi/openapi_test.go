//go:build e2e && long

// Package openapi lets schemathesis generate requests from the documents that running nodes serve, and compare the
// responses with those documents.
package openapi

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

var (
	seed     = flag.Int("seed", 1, "the seed of the generated requests")
	examples = flag.Int("examples", 25, "how many requests to generate for each operation")
)

func TestMain(m *testing.M) { kit.Main(m) }

// checks omits those that compare what is accepted. The documents cannot say which limits and keys are valid, and
// released nodes accept more than they describe.
const checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_headers_conformance,response_schema_conformance"

func TestResponsesMatchTheDocuments(t *testing.T) {
	prereq.Program(t, "python3")
	install := exec.Command(filepath.Join(manual.Root(t), ".ci", "schemathesis"))
	install.Stderr = os.Stderr
	program, err := install.Output()
	if err != nil {
		prereq.Missing(t, "schemathesis cannot be installed: %v", err)
	}
	hooks, err := filepath.Abs("testdata/hooks.py")
	if err != nil {
		t.Fatal(err)
	}
	for _, port := range []string{"checks", "admin"} {
		t.Run(port, func(t *testing.T) {
			t.Parallel()
			c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy),
				"--secret-file", kit.TempFile(t, "secret", "the secret of the cluster under test"), "--customer-pages", "https://limits.example.com")
			for range 3 { // so that reports have rows
				kit.CheckAsUser(t, c.Nodes[1], "42", "/search")
			}
			address := map[string]string{"checks": c.Nodes[0].Checks(), "admin": c.Nodes[0].Admin()}[port]
			run := exec.CommandContext(t.Context(), strings.TrimSpace(string(program)), "run", "http://"+address+"/openapi.json",
				"--seed", strconv.Itoa(*seed), "--max-examples", strconv.Itoa(*examples), "--phases", "examples,coverage,fuzzing",
				"--checks", checks, "--continue-on-failure", "--generation-database", "none", "--suppress-health-check", "all",
				"--exclude-path-regex", "^/debug/pprof/.", // a profile takes as long as it is asked to
				"--request-timeout", "90", "--max-redirects", "0", "--warnings", "off", "--no-color")
			run.Dir, run.Env = t.TempDir(), append(os.Environ(), "SCHEMATHESIS_HOOKS="+hooks, "PYTHONDONTWRITEBYTECODE=1")
			out, err := run.CombinedOutput()
			if err != nil {
				t.Fatalf("schemathesis: %v\n%s", err, out)
			}
			_, summary, _ := strings.Cut(string(out), "API Operations:")
			t.Log(summary)
			kit.BecomesReady(t, c.Nodes[0])
		})
	}
}
