package conformance

import (
	"fmt"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/scenario"
)

// sendBurst sends identical requests at once, to the nodes in turn. The first ones must pass in order,
// after the waits that the model predicts, and the others must be denied without waiting.
func (r *run) sendBurst(send *scenario.Send, nodeIndex int, waits []time.Duration) error {
	r.totals.bursts++
	sentAt := time.Now()
	hasReplanned, stop := r.watchOverrides()
	defer stop()
	bursts := make([][]*exchange, len(r.clusters))
	for position := range scenario.BurstSize {
		for i, c := range r.clusters {
			e := r.begin(c.node(nodeIndex+position), send, nil)
			close(e.released)
			bursts[i] = append(bursts[i], e)
		}
		synctest.Wait()
	}
	var err error
	for i, burst := range bursts {
		for _, e := range burst {
			<-e.done
		}
		if hasReplanned.Load() {
			// The waiters have returned with their times of arrival, which are equal in simulated time.
			r.model.Undetermined = "simultaneous waiters were planned again, in no particular order"
		}
		for position, e := range burst {
			passes, due := position < len(waits), time.Duration(0)
			if passes {
				due = waits[position]
			}
			waited := e.decidedAt.Sub(sentAt)
			if err == nil && (e.reachedAPI != passes || waited != due) {
				err = fmt.Errorf("%s: request %d of the burst: allowed is %v after %v, want %v after %v",
					r.clusters[i].name, position+1, e.reachedAPI, waited, passes, due)
			}
		}
	}
	return err
}

// watchOverrides reports whether the overrides of any node change, as they do when those of an earlier
// scenario expire. Waiting requests are then planned again.
func (r *run) watchOverrides() (hasChanged *atomic.Bool, stop func()) {
	hasChanged = new(atomic.Bool)
	var stops []func()
	for _, c := range r.clusters {
		for _, n := range c.nodes {
			stops = append(stops, n.WatchBlocks(func() { hasChanged.Store(true) }))
		}
	}
	hasChanged.Store(false) // the nodes have reported those that exist already
	return hasChanged, func() {
		for _, stop := range stops {
			stop()
		}
	}
}
