//go:build e2e && long

package clients

import "testing"

func TestManualsOfOtherVersions(t *testing.T) {
	runReleasedPrograms(t, func(version string) bool { return version != latestManual })
}
