//go:build e2e

package deploy

import (
	"path/filepath"
	"testing"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// The manifests are valid for Kubernetes' own types. These are large, so the tests that use them
// are a module of their own.
func TestManifests(t *testing.T) { // not parallel, because it compiles
	dir := filepath.Join(manual.Root(t), ".ci", "manifests")
	if _, err := proc.Go(t.Context(), dir, nil, "test", "-count=1", "./..."); err != nil {
		t.Fatal(err)
	}
}
