package node

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
)

// This file finds out that counters have restarted at zero, for health.LostCounters.

// maxFoundingTime is how long a new cluster may take to claim all partitions, in Timers.AnnounceEvery.
const maxFoundingTime = 10

// lostCounters has the recent losses that this node has seen.
type lostCounters struct {
	// restored has the version of each partition in the snapshot that the node has started from.
	restored   map[int]hold.Version
	snapshotAt time.Time
	// emptied has the partitions that this node has claimed without a current copy of their counters.
	emptied map[int]emptyClaim
	// dropped says in a sentence which counters this node has had, and could not use. It may be "".
	dropped   string
	droppedAt time.Time
	// lostSecretKeyAt is when the node has replaced a hash key that was in use by the public one, or zero.
	lostSecretKeyAt time.Time
}

type emptyClaim struct {
	at         time.Time
	previous   hold.Hold // the zero value: no running member has known the holder
	isOutdated bool      // the counters are those of a snapshot
	// awaitsSnapshots says that members were still missing after a restart of the cluster. They return their counters to
	// the holder, which may be another node by then.
	awaitsSnapshots bool
}

// noteDropped records that this node has discarded counters.
func (l *lostCounters) noteDropped(sentence string) {
	l.dropped = sentence
	l.droppedAt = time.Now()
}

// noteOtherHolder records that another holder has had the partition's counters all along, as the other side of a
// network partition does. The two merge what they have.
func (l *lostCounters) noteOtherHolder(partition int) { delete(l.emptied, partition) }

// quickRestart is how long before a claim the run may have started that follows a crashed holder or replica.
const quickRestart = 10 * time.Second

// noteReturn records that a run has returned its counters of a partition. If it has started after the crash that
// has led to the claim, it has only those of its snapshot.
func (l *lostCounters) noteReturn(partition int, startID uint64) {
	c := l.emptied[partition]
	hasRestarted := startID != c.previous.StartID && startID > uint64(c.at.Add(-quickRestart).UnixNano())
	if c.previous.Known() && hasRestarted {
		c.isOutdated = true
		l.emptied[partition] = c
		return
	}
	l.noteOtherHolder(partition)
}

// noteIfEmptied records a claim that lacks the counters which the partition has had.
func (lp *loop) noteIfEmptied(e hold.StartHolding) {
	isForgotten := e.Reason == hold.ReasonInitial && lp.hasClusterRunBefore()
	isOutdated := lp.lostCounters.isOutdated(e)
	if e.Reason != hold.ReasonClaimedWithoutReplica && !isForgotten && !isOutdated {
		return
	}
	if lp.lostCounters.emptied == nil {
		lp.lostCounters.emptied = map[int]emptyClaim{}
	}
	lp.lostCounters.emptied[e.Partition] = emptyClaim{
		at: time.Now(), previous: e.Previous, isOutdated: isOutdated, awaitsSnapshots: isForgotten && !lp.side.AreSnapshotsBack(lp.view),
	}
}

// isOutdated reports whether a claim has only the snapshot, although the cluster has kept running. So the holder and its
// replicas have all crashed since. A member that has run since before the snapshot has a replica that is current.
func (l *lostCounters) isOutdated(e hold.StartHolding) bool {
	restored, isRestored := l.restored[e.Partition]
	isFromSnapshot := isRestored && e.OwnEntries == restored
	hasCurrentReplica := e.OldestReplica != 0 && e.OldestReplica < uint64(l.snapshotAt.UnixNano())
	return isFromSnapshot && e.Previous.Known() && !hasCurrentReplica
}

// hasClusterRunBefore reports whether every partition must have had a holder. If all members that knew the holder are
// gone, nothing else tells a claim from the first one of a new cluster.
func (lp *loop) hasClusterRunBefore() bool {
	if len(lp.lostCounters.restored) > 0 {
		return true
	}
	if lp.view.Cluster == 0 {
		return false
	}
	age := time.Since(time.Unix(0, int64(lp.view.Cluster))) // the ID is the time of its founding
	isOlderThanThisRun := age > lp.watchdog.Now()
	return isOlderThanThisRun && age > maxFoundingTime*lp.cfg.Timers.AnnounceEvery
}

// isHolderBack reports whether the process that has held a partition was only unreachable, so that it has the counters.
func (lp *loop) isHolderBack(c emptyClaim) bool {
	m, isListed := lp.view.Get(c.previous.Holder)
	if !isListed || m.StartID != c.previous.StartID {
		return false
	}
	contact := lp.contacts.get(m.Name)
	link := contact.link.Load() // it follows a restart sooner than gossip does
	hasResponded := lp.lastResponse(contact).After(c.at.Add(lp.maxSilence))
	isRelayed := lp.side.HasFailedLinkTo(m.Name) && time.Since(c.at) > 3*lp.maxSilence
	return link != nil && link.StartID == m.StartID && (hasResponded || isRelayed)
}

func (lp *loop) lostCountersWarning() string {
	l := &lp.lostCounters
	areSnapshotsBack := len(l.emptied) > 0 && lp.side.AreSnapshotsBack(lp.view)
	maps.DeleteFunc(l.emptied, func(_ int, c emptyClaim) bool {
		return time.Since(c.at) > health.LostCounters.ClearsAfter || lp.isHolderBack(c) || (c.awaitsSnapshots && areSnapshotsBack)
	})
	var sentences []string
	if l.dropped != "" && time.Since(l.droppedAt) <= health.LostCounters.ClearsAfter {
		sentences = append(sentences, l.dropped)
	}
	outdated := 0
	for _, c := range l.emptied {
		if c.isOutdated {
			outdated++
		}
	}
	if empty := len(l.emptied) - outdated; empty > 0 {
		sentences = append(sentences, fmt.Sprintf("%d of %d partitions restarted empty on this node, because no reachable node had a copy.",
			empty, ring.Partitions))
	}
	if outdated > 0 {
		sentences = append(sentences, fmt.Sprintf("%d of %d partitions restarted on this node from a snapshot, and lack the hits since then, "+
			"because no reachable node had a later copy.", outdated, ring.Partitions))
	}
	if len(sentences) > 0 {
		sentences = append(sentences, "Counters that no other node has are back at zero, so their callers can spend their limits again. "+
			"To see what they had spent, run stint usage.")
	}
	if lp.cfg.MissingFiles != "" && lp.lastTick <= health.LostCounters.ClearsAfter {
		sentences = append(sentences, lp.cfg.MissingFiles)
	}
	if len(sentences) == 0 {
		return ""
	}
	return strings.Join(sentences, " ") + " This warning ends an hour after the loss, or when this node restarts."
}
