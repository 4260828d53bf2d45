package scenario

import (
	"math/rand/v2"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
)

// A generator makes one scenario. All its values come from small sets, so that requests often share
// a counter and rules often overlap.
type generator struct {
	random *rand.Rand
	start  time.Time
	Scenario
}

// Generate returns the scenario with a seed. start is when it will be run, because a policy can
// name points in time.
func Generate(seed uint64, start time.Time) Scenario {
	g := generator{random: rand.New(rand.NewPCG(seed, 0)), start: start}
	if seed%focusEvery == 0 {
		g.generateFocused(focuses[seed/focusEvery%uint64(len(focuses))])
	} else {
		g.generatePolicy()
		g.generateSteps()
		if g.chance(15) {
			g.addFairRule()
		}
	}
	for _, step := range g.Steps {
		if s := step.Send; s != nil && (s.Via == model.CheckAPI || s.Via == model.BeginEnd) {
			s.LosesResponse = g.chance(50)
		}
	}
	return g.Scenario
}

// chance returns true with the given probability.
func (g *generator) chance(percent int) bool { return g.random.IntN(100) < percent }

// between returns a number from low to high, inclusive.
func (g *generator) between(low, high int) int { return low + g.random.IntN(high-low+1) }

func pick[T any](g *generator, choices ...T) T { return choices[g.random.IntN(len(choices))] }

// sometimes returns one of the choices with the given probability, and otherwise the zero value.
func sometimes[T any](g *generator, percent int, choices ...T) T {
	var zero T
	if !g.chance(percent) {
		return zero
	}
	return pick(g, choices...)
}

// several calls next between low and high times, and returns the results.
func several[T any](g *generator, low, high int, next func() T) []T {
	var items []T
	for range g.between(low, high) {
		items = append(items, next())
	}
	return items
}
