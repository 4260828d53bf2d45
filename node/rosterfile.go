package node

import (
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
)

// retryRosterSave is the time until a failed save of the roster is repeated.
const retryRosterSave = 10 * time.Second

// A rosterFile keeps the roster under Config.Data. It may be nil.
type rosterFile struct {
	unsaved  atomic.Pointer[roster.Stored]
	saver    *saver.Saver
	stopOnce sync.Once // for savePlannedStop

	// Only the loop uses these. They describe the last call of saveRoster.
	last   roster.Stored
	digest uint64
	view   *members.View
}

// StoredIdentity returns the identity that a node has stored under Config.Data, or the zero value. Its gossip
// must start with it.
func StoredIdentity(dir, name string) members.Identity {
	if dir == "" {
		return members.Identity{}
	}
	stored, _ := roster.Load(filepath.Join(dir, name+roster.FileSuffix)) // openRosterFile reports the error
	return members.Identity{Cluster: stored.Cluster, Node: stored.Node}
}

// openRosterFile also returns the stored roster, if there is one that can be read.
func openRosterFile(dir, name string, log *slog.Logger) (*rosterFile, roster.Stored) {
	path := filepath.Join(dir, name+roster.FileSuffix)
	stored, err := roster.Load(path)
	if err != nil {
		aside, _ := datafile.SetAside(path, "damaged", time.Now()) // if that fails, the next save reports the disk
		log.Warn("cannot read the roster", "error", err, "renamed_to", aside, "hint", "the node takes the roster from the other members")
	}
	f := &rosterFile{}
	f.saver = saver.Start("the roster", retryRosterSave, func(time.Time, bool) error {
		r := f.unsaved.Load()
		if r == nil {
			return nil
		}
		err := roster.Save(path, *r)
		if err == nil {
			f.unsaved.CompareAndSwap(r, nil)
		}
		return err
	}, log)
	return f, stored
}

// saveRoster stores what has changed, and does not wait for the disk. A leaving node keeps the roster from
// before it gave its seats away: see roster.Start.
func (lp *loop) saveRoster() {
	f := lp.roster.file
	current, digest := lp.roster.Roster()
	if f == nil || !current.Exists() {
		return
	}
	if lp.Phase() == Leaving {
		f.stopOnce.Do(lp.savePlannedStop)
		return
	}
	if digest == f.digest && lp.view == f.view {
		return
	}
	self, _ := lp.view.Get(lp.cfg.Name)
	next := roster.Stored{Roster: current, Cluster: lp.view.Cluster, Node: self.ID, Peers: lp.peersWithCounters()}
	if digest != f.digest || next.Cluster != f.last.Cluster || !slices.Equal(next.Peers, f.last.Peers) {
		f.unsaved.Store(&next)
		f.saver.SaveNow()
	}
	f.last = next
	f.digest = digest
	f.view = lp.view
}

// savePlannedStop adds roster.Stored.JoinAddresses to the file of a node that begins to leave.
func (lp *loop) savePlannedStop() {
	f := lp.roster.file
	hasCountedSide := lp.side.Whole > 0
	if !hasCountedSide || !lp.side.IsWhole() {
		return
	}
	final := f.last
	final.JoinAddresses = lp.describeJoin().Addresses
	f.unsaved.Store(&final)
	f.saver.SaveNow()
}

// peersWithCounters returns roster.Stored.Peers.
func (lp *loop) peersWithCounters() (names []string) {
	if lp.Phase() == Starting {
		return slices.Clone(lp.roster.formerPeers)
	}
	for _, m := range lp.view.Members {
		if m.Name != lp.cfg.Name && m.Live() {
			names = append(names, m.Name)
		}
	}
	return names
}

func (f *rosterFile) close() {
	if f != nil {
		f.saver.Stop(saver.StopTimeout)
	}
}
