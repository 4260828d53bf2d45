package datadir

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// watchEvery is how often Watch looks at the directory.
const watchEvery = 2 * time.Second

// Unread follows the files that a node has not read, although they may be its own.
type Unread struct {
	node      Node
	own       fileSet  // as the node has found it
	present   []string // the other names that had files then
	startedAt time.Time

	mu sync.Mutex // protects writes to suspects
	// suspects has those files as of the last Update, the newest first.
	suspects []fileSet
	// stopped has the suspects that no node uses.
	stopped atomic.Pointer[[]stoppedNode]
}

type stoppedNode struct {
	name string
	// cluster is the ID of the cluster in which it last ran beside other members, or 0 if it ran alone.
	// It is 0 for a backup too, because an operator wants that one whatever the cluster has.
	cluster uint64
}

// Warning says which files are unread and what to do, or returns "". It never waits for the disk. u may be nil.
//
// hasLeft reports whether a former member of a cluster has left the one that this node serves in. The members that
// stayed have taken over its state, so its files are stale. Every deploy under new names leaves such files.
func (u *Unread) Warning(hasLeft func(name string, cluster uint64) bool) string {
	if u == nil {
		return ""
	}
	var names []string
	for _, n := range *u.stopped.Load() {
		if n.cluster == 0 || !hasLeft(n.name, n.cluster) {
			names = append(names, n.name)
		}
	}
	return u.describe(names)
}

// Watch calls Update until ctx ends. u may be nil.
func (u *Unread) Watch(ctx context.Context, isMember func(name string) bool) {
	for u != nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(watchEvery):
			u.Update(isMember)
		}
	}
}

// Update adds the files that were copied back, and drops those that were deleted or are another node's. isMember reports
// whether a node has run in this node's cluster, which then has its state.
// Only one goroutine at a time may call Update.
func (u *Unread) Update(isMember func(name string) bool) {
	sets := listOthers(u.own.dir, "")
	var suspects []fileSet
	var stopped []stoppedNode
	for _, was := range slices.Concat(u.suspects, u.findNewCopies(sets)) {
		i := slices.IndexFunc(sets, func(s fileSet) bool { return s.name == was.name })
		if i < 0 {
			continue
		}
		now := sets[i]
		hasStartedAgain := now.isRunning && !was.isRunning
		wasMember := isMember(now.name) && !now.record.IsBackup
		if hasStartedAgain || now.hasSuccessorIn(sets) || wasMember {
			continue
		}
		suspects = append(suspects, now)
		if !now.isRunning {
			stopped = append(stopped, stoppedNode{now.name, now.sharedCluster()})
		}
	}
	u.mu.Lock()
	u.suspects = suspects
	u.mu.Unlock()
	u.stopped.Store(&stopped)
}

// sharedCluster returns stoppedNode.cluster.
func (s fileSet) sharedCluster() uint64 {
	if stored := roster.Peek(s.dir, s.name); len(stored.Peers) > 0 && !s.record.IsBackup {
		return stored.Cluster
	}
	return 0
}

// names returns the names of the suspects.
func (u *Unread) names() (names []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.suspects {
		names = append(names, s.name)
	}
	return names
}

func (u *Unread) describe(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has files of %s that no running node uses. This node is named %s, and has not read their counters, overrides and blocks. "+
		"To use them instead of its present ones, restart it with --name %[4]s. If they are another node's, start that node. "+
		"If they are obsolete, delete %[4]s.snapshot* and %[4]s.steering.", u.own.dir, textlist.Names(names), u.own.name, names[0])
}

// DescribeReplacedSnapshot reports a snapshot that the node has found in the place of its own while it ran, and has
// renamed. That happens if a backup is unpacked under a running node. It returns "" if there is none.
func DescribeReplacedSnapshot(dir, name string) string {
	path := fileSet{dir: dir, name: name}.path(datafile.Snapshot)
	if !datafile.WasSetAside(path, "unread") {
		return ""
	}
	return fmt.Sprintf("%s.unread-* has counters that this node has not read, for example from a backup that was unpacked while it ran. "+
		"To use them instead of its present ones, stop the node and restore all its files again. Then, or if they are obsolete, delete that file.", path)
}
