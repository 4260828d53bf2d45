package prereq

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// recorder notes how a test would have ended.
type recorder struct {
	testing.TB
	failed, skipped bool
}

func (r *recorder) Fatalf(string, ...any) { r.failed = true }
func (r *recorder) Skipf(string, ...any)  { r.skipped = !r.failed }

func TestMissingProgramFailsOnlyInCI(t *testing.T) {
	for ci, wantFailure := range map[string]bool{"true": true, "": false} {
		t.Setenv("CI", ci)
		r := &recorder{TB: t}
		Program(r, "no-such-program")
		if r.failed != wantFailure || r.skipped == wantFailure {
			t.Errorf("with CI=%q: failed=%v skipped=%v, want failed=%v", ci, r.failed, r.skipped, wantFailure)
		}
	}
}

func TestNoOtherTestSkips(t *testing.T) {
	skips := regexp.MustCompile(`\b(t|b|f|tb)\.Skip(f|Now)?\(|testing\.Short\(`)
	for _, path := range manual.Files(t, ".go") {
		if strings.HasPrefix(path, "bench/internal/prereq/") {
			continue
		}
		if call := skips.FindString(manual.Page(t, path)); call != "" {
			t.Errorf("%s calls %s): use a build constraint, or prereq.Missing for an outside program", path, call)
		}
	}
}
