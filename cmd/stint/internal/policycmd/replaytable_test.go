package policycmd

import "testing"

func TestPercentage(t *testing.T) {
	for part, want := range map[uint64]string{0: "0%", 1: "0.1%", 78: "7.8%", 335: "34%", 999: "100%", 1000: "100%"} {
		if got := percentage(part, 1000); got != want {
			t.Errorf("%d of 1000 is %s, want %s", part, got, want)
		}
	}
	if got := percentage(1, 20_000_000); got != "<0.001%" {
		t.Errorf("percentage(1, 20 million) = %s, want <0.001%%", got)
	}
}
