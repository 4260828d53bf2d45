package cli

import "testing"

func TestAnErrorOfLimitCitesNoFile(t *testing.T) {
	const want = "--limit: 5/1m and 9/1m would share one counter; keep one of them, or give them different windows"
	if _, err := LimitPolicy([]string{"5/1m", "9/1m"}); err == nil || err.Error() != want {
		t.Errorf("LimitPolicy = %v, want %s", err, want)
	}
}
