package node

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// An eventSummary counts what happened to partitions in one second, so that the log gets a few
// messages instead of one per partition.
type eventSummary struct {
	claims  map[claimKey]int // partitions that this node began to hold
	ended   map[endKey]int   // partitions that it no longer holds
	merges  int              // messages with returned entries that were merged
	refused map[string]error // why replicas could not be stored, by sender
}

type claimKey struct {
	why    hold.Reason
	holder string // the previous holder; "": unknown
}

type endKey struct {
	handedOver bool   // otherwise another member has claimed the partition
	to         string // the new holder
}

func newEventSummary() eventSummary {
	return eventSummary{claims: map[claimKey]int{}, ended: map[endKey]int{}, refused: map[string]error{}}
}

// claimTexts has the log message for each reason to start holding partitions.
var claimTexts = [...]struct {
	level slog.Level
	text  string
}{
	hold.ReasonInitial:               {slog.LevelInfo, "initialized new partitions"},
	hold.ReasonHandedOver:            {slog.LevelInfo, "received partitions by handoff"},
	hold.ReasonClaimedWithReplica:    {slog.LevelWarn, "failover: restored partitions from replicas"},
	hold.ReasonClaimedWithoutReplica: {slog.LevelWarn, "failover: no replica, counters lost"},
	hold.ReasonResumed:               {slog.LevelInfo, "resumed partitions"},
}

// logEvents logs the summary, and starts a new one.
func (lp *loop) logEvents() {
	s, holds := lp.events, lp.loopStats.Held
	lp.events = newEventSummary()
	if m := lp.loopStats.LastMove.next(s.claims, time.Now()); m != nil {
		lp.loopStats.LastMove = *m
	}
	for _, c := range slices.SortedFunc(maps.Keys(s.claims), func(a, b claimKey) int { return cmp.Compare(a.why, b.why) }) {
		t := claimTexts[c.why]
		if c.why == hold.ReasonClaimedWithReplica && c.holder == "" {
			t.level, t.text = slog.LevelInfo, "restored partitions after a full cluster restart"
		}
		args := []any{"partitions", s.claims[c], "holds", holds}
		if c.holder != "" {
			args = append(args, "holder", c.holder)
		}
		lp.log.Log(context.Background(), t.level, t.text, args...)
	}
	for m, count := range s.ended {
		if m.handedOver {
			lp.log.Info("handed off partitions", "partitions", count, "to", m.to, "holds", holds)
		} else {
			lp.log.Warn("partitions claimed by a peer", "partitions", count, "to", m.to, "holds", holds,
				"hint", "the hits counted here are sent to the new holder")
		}
	}
	if s.merges > 0 {
		lp.log.Info("merged counters from peers", "returns", s.merges)
	}
	for from, err := range s.refused {
		lp.log.Warn("cannot store replicas", "from", from, "error", err)
	}
}

// maxWarned bounds the keys that mayWarn remembers. They contain member names, which come and go.
const maxWarned = 1000

// mayWarn rate-limits the log. It returns true at most once per interval for each key.
func (lp *loop) mayWarn(key string, interval time.Duration) bool {
	at, warned := lp.warned[key]
	if warned && lp.lastTick-at < interval {
		return false
	}
	if len(lp.warned) >= maxWarned {
		clear(lp.warned)
	}
	lp.warned[key] = lp.lastTick
	return true
}
