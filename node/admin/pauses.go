package admin

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// A pause belongs to a key and not to a limit, so explain and reset find it without --limit.

// addPause adds the pause of the key that an operator has named, or else of the key that the name stands for.
func (a *api) addPause(e *Explanation, named string) {
	keys := slices.Compact([]string{named, e.Key})
	for i, d := range a.sendPauses(keys, 0, explainTimeout) {
		if d.Paused {
			e.PausedKey, e.PausedMS = keys[i], (d.Retry + time.Millisecond - 1).Milliseconds()
			return
		}
	}
}

func (a *api) isPaused(key string) bool {
	return key != "" && a.sendPauses([]string{key}, 0, transport.DefaultTimeout)[0].Paused
}

// endPauses ends the pauses of the key that an operator has named, and of the keys of some peeks. It
// returns a note that names them, or "" if there were none. missed has the keys whose holder did not respond.
func (a *api) endPauses(named string, peeks []transport.Check) (note string, missed []transport.Check) {
	all := map[string]bool{}
	if named = strings.TrimSpace(named); transport.ValidKey([]byte(named)) == nil {
		all[named] = true
	}
	for i := range peeks {
		all[string(peeks[i].Key)] = true
	}
	keys := slices.Sorted(maps.Keys(all))
	var paused []transport.Check
	for i, d := range a.sendPauses(keys, 0, transport.DefaultTimeout) {
		if d.Paused {
			paused = append(paused, transport.Check{Key: []byte(keys[i])})
		}
	}
	// All of them, because the other side of a network partition may have a pause.
	for i, d := range a.sendPauses(keys, transport.EndPause, transport.DefaultTimeout) {
		if d.Via == transport.ViaUnavailable {
			missed = append(missed, transport.Check{Key: []byte(keys[i])})
		}
	}
	if len(paused) == 0 {
		return "", missed
	}
	note = "the pause of " + keysOf(paused) + " has ended"
	if a.region() != "" {
		note += " in region " + a.region()
	}
	return note, missed
}

// sendPauses decides transport.NewPause for each key.
func (a *api) sendPauses(keys []string, d, timeout time.Duration) (decisions []transport.Decision) {
	for batch := range slices.Chunk(keys, transport.MaxChecks) {
		r := transport.Request{Deadline: time.Now().Add(timeout)}
		for _, key := range batch {
			r.Checks = append(r.Checks, transport.NewPause([]byte(key), d))
		}
		a.Node.Check(&r)
		decisions = append(decisions, r.Decisions...)
	}
	return decisions
}
