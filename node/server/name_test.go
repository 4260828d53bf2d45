package server

import (
	"strings"
	"testing"
)

func TestALongHostNameGivesAValidName(t *testing.T) {
	long := strings.Repeat("x", 62)
	if got := defaultName(long+"ab", DefaultPort); got != long+"ab" {
		t.Errorf("defaultName() = %q, want the host name, which fits", got)
	}
	first, second := defaultName(long+"a", 7170), defaultName(long+"b", 7170)
	if len(first) != maxName || !strings.HasSuffix(first, "-7170") || first == second {
		t.Errorf("defaultName() = %q and %q, want different names of %d bytes that end with the port", first, second, maxName)
	}
}
