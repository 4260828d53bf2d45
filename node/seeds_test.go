package node

import (
	"strings"
	"testing"
	"time"
)

// The log says a new text at once, and the same one again after a while.
func TestWarningsAreRepeated(t *testing.T) {
	var logged []string
	lp := &loop{warned: map[string]time.Duration{}}
	for lp.lastTick = 0; lp.lastTick < 4*time.Minute; lp.lastTick += 100 * time.Millisecond {
		text := "refused"
		if lp.lastTick >= 2*time.Second && lp.lastTick < 3*time.Second {
			text = "silent"
		}
		if lp.mayWarn(text, time.Minute) {
			logged = append(logged, text+" "+lp.lastTick.String())
		}
	}
	if got, want := strings.Join(logged, ", "), "refused 0s, silent 2s, refused 1m0s, refused 2m0s, refused 3m0s"; got != want {
		t.Errorf("said %s, want %s", got, want)
	}
}
