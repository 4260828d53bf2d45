package table

import (
	"flag"
	"iter"
)

var (
	modelSeeds = flag.Int("bucket.seeds", 0, "how many random histories each test against a model runs (0: a few thousand)")
	modelFirst = flag.Int("bucket.first", 0, "the first seed of these tests")
)

// seeds returns the seeds of a test against a model: so many, and those that once failed, unless
// -bucket.seeds says otherwise.
func seeds(usual int, failed ...int) iter.Seq[int] {
	n := *modelSeeds
	if n == 0 {
		n = randomRuns(usual)
	} else {
		failed = nil
	}
	return func(yield func(seed int) bool) {
		for _, seed := range failed {
			if !yield(seed) {
				return
			}
		}
		for i := range n {
			if !yield(*modelFirst + i) {
				return
			}
		}
	}
}

// variants returns the variants of a slow simulation that its i-th case runs: all with the tag long, and
// otherwise one, in rotation.
func variants[T any](i int, all ...T) []T {
	if randomRuns(len(all)) == len(all) {
		return all
	}
	return []T{all[i%len(all)]}
}

// alternate returns the cases of a slow simulation: all with the tag long, and otherwise every second one,
// from the index first.
func alternate[T any](first int, all []T) (some []T) {
	if randomRuns(len(all)) == len(all) {
		return all
	}
	for i := first; i < len(all); i += 2 {
		some = append(some, all[i])
	}
	return some
}
