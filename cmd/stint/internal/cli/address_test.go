package cli

import "testing"

func TestWithPort(t *testing.T) {
	for addr, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:7073", "n0": "n0:7073", "n0:1": "n0:1", "::1": "[::1]:7073", "[::1]": "[::1]:7073",
		"[::1]:1": "[::1]:1", "https://n0": "https://n0",
	} {
		if got := WithPort(addr, 7073); got != want {
			t.Errorf("%s: %s, want %s", addr, got, want)
		}
	}
}
