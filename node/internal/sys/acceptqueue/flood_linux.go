package acceptqueue

import "time"

const (
	// floodWindow is as long as the timeouts of the gateways' recipes, so that each window sees callers give up.
	floodWindow = 2 * time.Second
	// A flood is when at least minGaveUp callers give up in a window, and one for every admittedPerGaveUp that are admitted.
	// Newest first starves a few callers that oldest first would serve in time. These must not prolong a flood.
	minGaveUp, admittedPerGaveUp = 32, 3
)

// A floodGauge says whether serving the oldest first has failed.
type floodGauge struct {
	isOn             bool
	since            time.Time // the start of the window
	admitted, gaveUp int       // in the window
}

// update begins a flood at once, and ends it only with a window.
func (g *floodGauge) update(now time.Time) {
	isFailing := g.gaveUp >= max(minGaveUp, g.admitted/admittedPerGaveUp)
	if now.Sub(g.since) >= floodWindow || (isFailing && !g.isOn) {
		*g = floodGauge{isOn: isFailing, since: now}
	}
}
