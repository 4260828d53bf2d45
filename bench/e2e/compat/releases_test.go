//go:build e2e

package compat

import (
	"errors"
	"testing"

	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// olderRelease is the last release without fair share, billing days and large pushes. Current nodes
// and clients still adapt to it.
const olderRelease = "cdada140"

// binaryOf returns the binary of a release.
func binaryOf(t *testing.T, commit string) string {
	t.Helper()
	path, err := proc.BuildSharedRelease(t.Context(), commit)
	if errors.Is(err, proc.ErrNoRelease) {
		prereq.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}
