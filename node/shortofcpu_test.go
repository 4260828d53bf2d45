package node

import (
	"testing"
	"time"
)

func TestAShortageOfCPU(t *testing.T) {
	for name, x := range map[string]struct {
		stalledMS []int  // in each second
		want      string // x for each second after which the node is short of CPU
	}{
		"jitter":                        {[]int{290, 290, 290, 290}, "...."},
		"single stalls":                 {[]int{900, 900, 0, 900, 900, 0}, "......"},
		"throttling, and then none":     {[]int{750, 750, 750, 750, 0, 0, 0, 0, 0}, "..xxxxxx."},
		"a calm second does not end it": {[]int{300, 300, 300, 0, 300, 0, 0, 0, 0, 0}, "..xxxxxxx."},
	} {
		var m cpuMeter
		now, stalled, got := time.Unix(1000, 0), time.Duration(0), ""
		m.sample(now, stalled)
		for _, ms := range x.stalledMS {
			now, stalled = now.Add(time.Second), stalled+time.Duration(ms)*time.Millisecond
			m.sample(now, stalled)
			got += map[bool]string{true: "x", false: "."}[m.last.includes(now)]
		}
		if got != x.want {
			t.Errorf("%s: stalls of %v ms give %s, want %s", name, x.stalledMS, got, x.want)
		}
	}
}
