package node

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
)

// retryRosterSave is the time until a failed save of the roster is repeated.
const retryRosterSave = 10 * time.Second

// A rosterFile keeps the roster under Config.Data. It may be nil.
type rosterFile struct {
	unsaved atomic.Pointer[roster.Stored]
	saver   *saver.Saver
}

// openRosterFile also returns the stored roster, if there is one that can be read.
func openRosterFile(dir, name string, log *slog.Logger) (*rosterFile, roster.Stored) {
	path := datafile.Roster.Path(dir, name)
	stored, err := roster.Load(path)
	if err != nil {
		aside, _ := datafile.SetAside(path, "damaged", time.Now()) // if that fails, the next save reports the disk
		log.Warn("cannot read the roster", "error", err, "renamed_to", aside, "hint", "the node takes the roster from the other members")
	}
	f := &rosterFile{}
	save := func(time.Time, bool) error {
		r := f.unsaved.Load()
		if r == nil {
			return nil
		}
		err := roster.Save(path, *r)
		if err == nil {
			f.unsaved.CompareAndSwap(r, nil)
		}
		return err
	}
	f.saver = saver.Start(saver.Config{What: "the roster", Every: retryRosterSave, Save: save, Log: log})
	return f, stored
}

// save does not wait for the disk.
func (f *rosterFile) save(r roster.Stored) {
	if f != nil {
		f.unsaved.Store(&r)
		f.saver.SaveNow()
	}
}

func (f *rosterFile) close() {
	if f != nil {
		_ = f.saver.Stop(saver.StopTimeout) // it logs a failure
	}
}

// RosterSaveFailure returns why the latest save of the roster has failed, or nil.
func (n *Node) RosterSaveFailure() error {
	if n.rosterFile == nil {
		return nil
	}
	return n.rosterFile.saver.Failure()
}
