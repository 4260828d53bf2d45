package node

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
)

// A node with Config.Data saves its entries to a snapshot, and restores them when it starts.
// Restored entries count only as replicas. They matter if the whole cluster was stopped: the member
// with the newest replica then claims the partition. If the partition has a holder, the replica is
// dropped.

// newSaver returns nil if the node keeps no snapshots.
func (lp *loop) newSaver() *snapshot.Saver {
	if lp.cfg.Data == "" {
		return nil
	}
	return snapshot.NewSaver(snapshot.SaverConfig{
		Dir: lp.cfg.Data, Node: lp.cfg.Name, Table: lp.table, Now: lp.clock.Now, Log: lp.log, Versions: lp.versions,
		Cluster: lp.snapshotCluster(), NamesByHash: func() bool { return !lp.UsesFormerNames() },
	})
}

// FinalSnapshotError returns, after Leave, why the final snapshot was not saved. It is nil if it
// was saved, or if there was nothing to save.
func (n *Node) FinalSnapshotError() error {
	if n.saver == nil {
		return nil
	}
	return n.saver.FinalSaveError()
}

// HasCounters reports whether the node stores any counter. It does not wait for the loop.
func (n *Node) HasCounters() bool { return n.table.Stats().Entries > 0 }

// Decided returns how many checks a holder, a lease or a cached denial has decided for this node. It does not wait for the loop.
func (n *Node) Decided() (checks int64) {
	for shard := range n.stats.decisions {
		for via := range n.stats.decisions[shard].byVia {
			if counts := &n.stats.decisions[shard].byVia[via]; transport.Via(via) != transport.ViaUnavailable {
				checks += int64(counts[0].Load() + counts[1].Load())
			}
		}
	}
	return checks
}

// SaveSnapshot brings the snapshot up to date. It requires Config.Data.
func (n *Node) SaveSnapshot() error { return n.saver.SaveNow() }

// SnapshotSaveFailure returns why the latest snapshot has failed, or nil. It requires Config.Data.
func (n *Node) SnapshotSaveFailure() error { return n.saver.Stats().Failure }

// MergeSnapshot adds the counters that a stopped node has left under Config.Data. This node must be ready, and the only member.
func (n *Node) MergeSnapshot(name string) {
	header, _ := snapshot.ReadHeader(snapshot.Path(n.cfg.Data, name), time.Now()) // Merge reports the error
	n.noteNamesOf(header)
	if loss := n.saver.Merge(name); loss != "" {
		n.queue.runInLoop(func(lp *loop) { lp.lostCounters.noteDropped(loss) })
	}
}

// snapshotCluster identifies the cluster in a snapshot. A node refuses snapshots of other clusters.
func (lp *loop) snapshotCluster() snapshot.Cluster {
	return snapshot.Cluster{
		HashKey:    lp.hashKey.Hasher.Fingerprint(),
		Key:        lp.hashKey.Key,
		Partitions: ring.Partitions,
		Constants:  ring.Constants(),
	}
}

// restore loads the snapshot before the loop starts. It notifies the state machine only after it
// has read everything, because reading is slow and would look like a stall.
func (lp *loop) restore() (hasRestored bool) {
	var got []hold.Restored
	header, _ := snapshot.ReadHeader(snapshot.Path(lp.cfg.Data, lp.cfg.Name), time.Now()) // Restore reports the error
	loss := lp.saver.Restore(func(p int, v hold.Version) { got = append(got, hold.Restored{Partition: p, Version: v}) })
	if lp.HasCounters() {
		lp.noteNamesOf(header)
	}
	lp.lostCounters.noteDropped(loss)
	lp.lostCounters.restored, lp.lostCounters.snapshotAt = map[int]hold.Version{}, header.Written
	now := lp.watchdog.Now()
	for _, e := range got {
		lp.lostCounters.restored[e.Partition] = e.Version
		lp.machine.Step(now, e) // has no effects
	}
	return len(got) > 0
}

// versions asks the loop for the version of each partition's entries. It returns nil if the loop has
// ended.
func (n *Node) versions() (list []hold.Version) {
	n.callInLoop(forever, func(lp *loop) {
		for p := range ring.Partitions {
			list = append(list, lp.machine.ReplicaVersion(p))
		}
	})
	return list
}
