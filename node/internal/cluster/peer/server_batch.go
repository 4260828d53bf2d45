package peer

import (
	"net/http"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/dedupe"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/frame"
)

// A Decider decides the checks that other members send. A node implements it.
type Decider interface {
	// Decide decides one entry of a batch. It must not block or do I/O. It is called concurrently
	// for different batches, and in order for the entries of one. It must not retain e, r or
	// anything that they point to. If e.AllStates is set, r.Outcome.Each is as long as e.Limits,
	// and Decide may fill it.
	Decide(now bucket.Instant, e *Entry, r *Result)
	// Now returns the instant at which the entries of a batch are decided. The server calls it once
	// per batch, because reading the clock costs as much as finding a counter.
	Now() bucket.Instant
	// Prefetch receives the locations of the next entries, at most table.MaxPrefetch, so that it
	// can load their counters into the CPU cache.
	Prefetch(locations []table.Location)
	// Relay forwards all entries of a batch to their holders, for a member that cannot reach them.
	// It may block for up to the entries' TimeLeft. It forwards them without Relay, so a check is
	// relayed only once and cannot loop. It must not retain the items.
	Relay(now bucket.Instant, batch []RelayItem)
	// Policies returns the node's policies. It is called concurrently.
	Policies() Policies
}

// A RelayItem is an entry to relay, and the destination of its result. Outcome.Each is sized as for
// Decide.
type RelayItem struct {
	*Entry
	*Result
}

// serveBatch decides a batch, unless it is a retry or must be rejected.
func (s *Server) serveBatch(x *scratch, payload []byte, stale bool, now time.Time) (status int) {
	var h frame.Header
	entries, err := frame.ReadBatchHeader(payload, &h)
	if err != nil {
		return http.StatusBadRequest
	}
	var stream *dedupe.LatestBatch
	at := len(x.out)
	st := s.checkHeader(&h, stale)
	if st == frame.StatusOK { // with another ClusterID, valid entries could look invalid
		if frame.ValidateBatch(entries, &h, s.cfg.Cluster.Partitions, &x.entry, &x.limits) != nil {
			return http.StatusBadRequest
		}
		stream, x.out, st = s.dedupe.Begin(&h, now, x.out)
	}
	if st != frame.StatusOK {
		s.stats.Refused.Add(1)
		x.out = s.appendHeader(x.out, &h, st, 0)
		return http.StatusOK
	}
	if stream == nil {
		s.stats.Duplicates.Add(1)
		return http.StatusOK
	}
	x.out = s.appendHeader(x.out, &h, frame.StatusOK, h.Count)
	x.entry.Sender = h.Name
	if h.Stream == frame.RelayStream {
		s.relay(x, entries, h.Count)
	} else {
		s.decide(x, entries, h.Count, stream.BatchID(h.Sequence))
	}
	x.entry.Sender = nil // it points into the payload
	s.dedupe.Finish(stream, h.Sequence, x.out[at:])
	return http.StatusOK
}

// decide decides all entries, which have been validated, and appends their results to x.out.
func (s *Server) decide(x *scratch, entries []byte, count int, batchID uint64) {
	now := s.cfg.Decider.Now()
	for i := range count {
		if left := count - i; i%table.MaxPrefetch == 0 && left > 1 {
			n := min(left, table.MaxPrefetch)
			frame.ReadLocations(entries, x.locations[:n])
			s.cfg.Decider.Prefetch(x.locations[:n])
		}
		entries, _ = frame.ReadEntry(entries, &x.entry, &x.limits)
		retried, at := x.entry.ID.Batch != 0, len(x.out)
		x.entry.IsFirstAttempt = !retried
		if retried {
			if x.out = s.appendEarlierResult(x.out, &x.entry); len(x.out) > at {
				continue
			}
		} else if x.entry.Job.ID != 0 {
			x.entry.ID = frame.CheckID{Batch: batchID, Index: uint16(i)} // the next holder may get the retry
		}
		x.result = Result{}
		if x.entry.AllStates {
			x.result.Outcome.Each = x.states[:len(x.entry.Limits)]
			clear(x.result.Outcome.Each)
		}
		s.cfg.Decider.Decide(now, &x.entry, &x.result)
		x.out = frame.AppendResult(x.out, &x.entry, &x.result)
		if retried {
			s.dedupe.FinishCheck(x.entry.ID, x.out[at:])
		}
	}
}

// appendEarlierResult appends the result of an entry with an ID, if an earlier attempt stands for it.
// Otherwise it appends nothing, and the caller must decide the entry and call FinishCheck.
func (s *Server) appendEarlierResult(b []byte, e *Entry) []byte {
	switch result, verdict := s.dedupe.BeginCheck(e.ID); verdict {
	case dedupe.Replay:
		s.stats.Replayed.Add(1)
		return frame.AppendReplay(b, result)
	case dedupe.Busy:
		return frame.AppendResult(b, e, &Result{Code: TryAgain})
	}
	return b
}

const (
	// relayedSize is the maximum memory that relaying needs for each byte of a batch: for the
	// entries, their checks and their slots in a stream.
	relayedSize = 20
	// maxRelaying bounds the memory of all batches that are being relayed. Beyond it, entries get
	// TryAgain.
	maxRelaying = 16 << 20
)

// relay passes all entries to Decider.Relay, and appends their results to x.out. They are passed
// together, so that they wait for their holders concurrently. Relaying is rare, so it may allocate.
func (s *Server) relay(x *scratch, entries []byte, count int) {
	size := int64(len(entries) * relayedSize)
	full := s.relaying.Add(size) > maxRelaying
	defer s.relaying.Add(-size)
	if full {
		x.result = Result{Code: TryAgain}
		for range count {
			entries, _ = frame.ReadEntry(entries, &x.entry, &x.limits)
			x.out = frame.AppendResult(x.out, &x.entry, &x.result)
		}
		return
	}
	items := make([]RelayItem, 0, count)
	earlier := make([][]byte, count) // the results of the entries that are not in items
	for i := range count {
		e, r := &Entry{Sender: x.entry.Sender}, new(Result)
		entries, _ = frame.ReadEntry(entries, e, &x.limits)
		if e.ID.Batch != 0 { // this member may be the holder, or may have been
			if earlier[i] = s.appendEarlierResult(nil, e); earlier[i] != nil {
				continue
			}
		}
		e.Limits = slices.Clone(e.Limits)
		if e.AllStates {
			r.Outcome.Each = make([]bucket.State, len(e.Limits))
		}
		items = append(items, RelayItem{e, r})
	}
	s.cfg.Decider.Relay(s.cfg.Decider.Now(), items)
	for _, result := range earlier {
		if result != nil {
			x.out = append(x.out, result...)
			continue
		}
		item, at := items[0], len(x.out)
		items = items[1:]
		x.out = frame.AppendResult(x.out, item.Entry, item.Result)
		if item.ID.Batch != 0 {
			s.dedupe.FinishCheck(item.ID, x.out[at:])
		}
	}
}
