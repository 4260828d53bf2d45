//go:build e2e

package commands

import (
	"debug/buildinfo"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// A binary built without make shows the version from Go's build information, wherever a version is
// shown.
func TestVersionWithoutMake(t *testing.T) { // not parallel, because it links
	stamped := filepath.Join(t.TempDir(), "stint")
	if _, err := proc.Go(t.Context(), "", nil, "build", "-buildvcs=auto", "-o", stamped, proc.Command); err != nil {
		t.Fatal(err)
	}
	info, err := buildinfo.ReadFile(stamped)
	if err != nil {
		t.Fatal(err)
	}
	want := info.Main.Version
	if want == "(devel)" {
		prereq.Missing(t, "Go knows no version here: the source is not in a clone")
	}
	c, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{Binary: stamped, Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	n := c.Nodes[0]
	metrics, _ := proc.Get(t.Context(), n.AdminURL()+"/metrics")
	for place, text := range map[string]string{
		"stint version": kit.Output(t, stamped, "version"), "stint members": kit.Output(t, stamped, "members", "--admin", n.Admin()),
		"the log": n.Tail(100), "the page of metrics": string(metrics),
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%s does not show the version %s", place, want)
		}
	}
}
