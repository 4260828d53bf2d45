//go:build e2e

package aiapi

import (
	"bufio"
	_ "embed"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

//go:embed testdata/parallel.py
var parallelScript string

// The caller "parallel" has a budget for withinBudget of its prompts.
const (
	parallelPrompts, withinBudget = 20, 11
	parallelBudget                = withinBudget*totalTokens + totalTokens/2
)

// RunParallel sends prompts at once, whose responses the API holds back after their first text. So no
// response has reported its tokens when the last prompt is decided.
func RunParallel(t *testing.T, python, url string, api *API, node *proc.Node) {
	t.Helper()
	var stderr strings.Builder
	sdk := exec.CommandContext(t.Context(), python, kit.TempFile(t, "parallel.py", parallelScript), url, fmt.Sprint(parallelPrompts), fmt.Sprint(totalTokens))
	sdk.Stderr = &stderr
	stdout, err := sdk.StdoutPipe()
	if err == nil {
		err = sdk.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	lines.Scan()
	counts := lines.Text()
	api.Release("parallel")
	lines.Scan()
	if err := sdk.Wait(); err != nil {
		t.Fatalf("parallel.py: %v\n%s", err, &stderr)
	}
	if want := fmt.Sprintf("%d streams, %d denied", withinBudget, parallelPrompts-withinBudget); counts != want || lines.Text() != hello {
		t.Errorf("the SDK got %s and the texts %q, want %s and %q", counts, lines.Text(), want, hello)
	}
	due := map[string]scenario{"parallel": {hits: withinBudget * totalTokens}}
	kit.Within(t, 20*time.Second, func() error { return compareUsage(t, due, api, node) })
}
