package peer

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

const (
	// relayedSize is how many bytes relaying takes at most for each byte of a batch: for the
	// entries, their checks and their places in a lane.
	relayedSize = 20
	// maxRelaying bounds the memory of all batches that are being relayed. Beyond it, members are
	// told to try again.
	maxRelaying = 16 << 20
)

// relay has the Decider relay all entries, and appends their answers to x.out. The Decider gets
// them together, so that they wait for their holders at the same time. Relaying is rare, so the
// memory is made each time.
func (s *Server) relay(x *scratch, entries []byte, count int) {
	size := int64(len(entries) * relayedSize)
	full := s.relaying.Add(size) > maxRelaying
	defer s.relaying.Add(-size)
	if full {
		x.result = Result{Code: TryAgain}
		for range count {
			entries, _ = ReadEntry(entries, &x.entry, &x.limits)
			x.out = AppendResult(x.out, &x.entry, &x.result)
		}
		return
	}
	items := make([]RelayItem, count)
	for i := range items {
		e, r := new(Entry), new(Result)
		entries, _ = ReadEntry(entries, e, &x.limits)
		e.Limits = slices.Clone(e.Limits)
		if e.AllStates {
			r.Allowed.Each, r.Denied.Each = make([]bucket.State, len(e.Limits)), make([]bucket.State, len(e.Limits))
		}
		items[i] = RelayItem{e, r}
	}
	s.cfg.Decider.Relay(s.cfg.Decider.Now(), items)
	for _, item := range items {
		x.out = AppendResult(x.out, item.Entry, item.Result)
	}
}
