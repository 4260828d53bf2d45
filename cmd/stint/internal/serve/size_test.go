package serve

import "testing"

func TestSize(t *testing.T) {
	for text, want := range map[string]int64{"20MB": 20 << 20, "20 mib": 20 << 20, "20m": 20 << 20, "512k": 512 << 10,
		"1000": 1000, "1G": 1 << 30, "2048K": 2 << 20,
		"": 0, "MB": 0, "1.5MB": 0, "-1": 0, "20XB": 0, "99999999999": 0, "0": 0} {
		if got, err := parseSize(text); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %d, %v, want %d", text, got, err, want)
		}
	}
}
