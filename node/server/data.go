package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/datadir/datawatch"
	"github.com/stint-limiter/stint/node/internal/enforce/lateends"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const (
	// exitGrace is how long a node's process may take to exit after LeaveTimeout.
	exitGrace = time.Second
	// signalDelay is how long a process may take to say that it is stopping.
	signalDelay = time.Second
	// slowDiskWarning is when the log first warns that the disk under Config.Data has not
	// responded. The interval doubles after each warning.
	slowDiskWarning = 2 * time.Second
)

// PrepareData creates a directory for Config.Data, and returns an error if a node could not use it.
func PrepareData(dir string, log *slog.Logger) error {
	return awaitDisk(dir, log, func() error {
		if _, err := os.ReadDir(dir); errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w, so any state in that directory stays unread", err)
		}
		return snapshot.PrepareDir(dir)
	})
}

// awaitDisk waits for as long as the disk takes to do the work, and logs that.
func awaitDisk[T any](dir string, log *slog.Logger, work func() T) T {
	return awaitDiskOrLock(dir, log, new(atomic.Bool), work)
}

// awaitDiskOrLock does not warn while isLocked says that the work waits for another process, as in any deploy.
func awaitDiskOrLock[T any](dir string, log *slog.Logger, isLocked *atomic.Bool, work func() T) T {
	done := make(chan T, 1)
	go func() { done <- work() }()
	began := time.Now()
	for pause := slowDiskWarning; ; pause *= 2 {
		select {
		case result := <-done:
			return result
		case <-time.After(pause):
			write := log.Warn
			if isLocked.Load() {
				write = log.Info
			}
			write("waiting for the data directory", "dir", dir, "for", time.Since(began).Round(time.Second).String())
		}
	}
}

// openData creates and locks the data directory, and fails if starting would lose the counters
// stored there.
func (c *Config) openData(stores lifecycle.Stores) (dir datadir.Dir, err error) {
	self := datadir.Node{Name: c.Name, IsNamed: !c.hasDefaultName, Port: c.Port, DefaultPort: DefaultPort, Join: c.joinEntries(), HasData: stores.HasData}
	var isLocked atomic.Bool
	err = awaitDiskOrLock(c.Data, c.Log, &isLocked, func() (err error) {
		if err := snapshot.PrepareDir(c.Data); err != nil {
			return configError("data: %w", err)
		}
		dir, err = datadir.Open(c.Data, self, c.Log, func() error { return c.reserveSnapshot(&isLocked) })
		return err
	})
	return dir, err
}

// inspectData finds what other nodes and earlier merges have left under Config.Data. The operator's state must be loaded.
func (s *Server) inspectData() {
	c, started := &s.c, time.Unix(0, int64(s.startID))
	s.sides = &sideMerger{manager: s.manager, policies: s.policies, dataDir: s.dataDir, started: started, tasks: s.tasks, log: s.log}
	s.dataWatch = datawatch.New(datawatch.Config{
		Name:              c.Name,
		Data:              c.Data,
		Dir:               s.dataDir,
		Stores:            s.parts.Stores(),
		UnreadData:        c.UnreadData,
		Started:           started,
		IsReady:           func() bool { return s.node.Ready() },
		IsAlone:           s.Alone,
		Founded:           s.founded,
		SetOverruledAside: s.sides.setOverruledAside,
		Log:               s.log,
	})
	for _, name := range s.dataDir.OverlappedAtStart {
		s.log.Info("another container of this node is running", "name", name, "hint", "its counters and usage are taken over when it stops")
		// Blocks and pushed policies must apply from the first request.
		if err := s.manager.MergeFile(datafile.Overrides.Path(c.Data, name)); err != nil {
			s.log.Error("cannot read its overrides and blocks", "name", name, "error", err)
		}
	}
}

// rememberFiles gives up on a disk that hangs, because the next start can do without the update.
func (s *Server) rememberFiles(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	done := make(chan struct{})
	s.tasks.Go(func() {
		defer close(done)
		s.recordPlace()
		_ = s.sides.setOverruledAside() // the log has them too
		s.dataDir.Remember()
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// founded returns when the node's cluster was, or the zero time if it has none.
func (s *Server) founded() time.Time {
	if id := s.node.Gossip().View().Cluster; id != 0 {
		return time.Unix(0, int64(id))
	}
	return time.Time{}
}

// isMember reports whether gossip lists a node, in any state.
func (s *Server) isMember(name string) bool {
	_, isListed := s.node.Gossip().View().Get(name)
	return isListed
}

// saveCounters brings the snapshot up to date, if there is one.
func (s *Server) saveCounters() {
	if s.c.Data != "" {
		_ = s.node.SaveSnapshot() // it logs a failure
	}
}

// openLateEnds connects this run with the one before it and the one after it.
func (s *Server) openLateEnds() {
	run := lateends.Run{Name: s.c.Name, StartID: s.startID, Data: s.c.Data, Log: s.logger("doors")}
	s.outbox = lateends.NewOutbox(s.checker, run)
	s.inbox = &lateends.Inbox{Run: run, Node: s.checker, Succeeds: s.dataDir.Succeeds, Complete: s.history.Resume}
}

// reserveSnapshot waits for a process of the same name that is stopping, or may be about to. It sets isLocked meanwhile.
func (c *Config) reserveSnapshot(isLocked *atomic.Bool) error {
	defer isLocked.Store(false)
	done := func() {}
	defer func() { done() }()
	onWait := func(used *snapshot.InUseError) {
		isLocked.Store(true)
		done = datadir.Waiting.Give(c.Data, c.Name)
		c.Log.Info("waiting for snapshot lock", "pid", used.PID, "file", used.Path,
			"hint", "another process holds it, and gives way if it is stopping")
	}
	began := time.Now()
	for lastHope := began; ; onWait = nil {
		err := snapshot.Reserve(c.Data, c.Name, signalDelay, onWait)
		if err == nil {
			return nil
		}
		_, isInUse := errors.AsType[*snapshot.InUseError](err)
		switch {
		case !isInUse:
		case datadir.Stopping.IsGiven(c.Data, c.Name):
			lastHope = time.Now()
		case c.Proxy != nil:
			if err := c.tryProxyPort(); err != nil {
				return err
			}
			if c.hasDefaultLeaveTimeout { // a proxy that has closed its port is stopping, also if it gives no notice
				lastHope = time.Now()
			}
		}
		patience := c.LeaveTimeout + exitGrace
		if !isInUse || time.Since(lastHope) >= patience || time.Since(began) >= maxOvertime+patience {
			return fmt.Errorf("--data: %w", err)
		}
	}
}
