package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/datadir/datawatch"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const (
	// exitGrace is how long a node's process may take to exit after LeaveTimeout.
	exitGrace = time.Second
	// slowDiskWarning is when the log first warns that the disk under Config.Data has not
	// responded. The interval doubles after each warning.
	slowDiskWarning = 2 * time.Second
)

// DataWritten returns when a node last saved state in a directory. It returns the zero time if the directory has
// none, or cannot be listed.
func DataWritten(dir string, log *slog.Logger) time.Time {
	return awaitDisk(dir, log, func() time.Time { return datadir.LastWritten(dir) })
}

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
	done := make(chan T, 1)
	go func() { done <- work() }()
	began := time.Now()
	for pause := slowDiskWarning; ; pause *= 2 {
		select {
		case result := <-done:
			return result
		case <-time.After(pause):
			log.Warn("waiting for the data directory", "dir", dir, "for", time.Since(began).Round(time.Second).String())
		}
	}
}

// openData creates and locks the data directory, and fails if starting would lose the counters
// stored there.
func (c *Config) openData(stores lifecycle.Stores) (dir datadir.Dir, err error) {
	self := datadir.Node{Name: c.Name, IsNamed: !c.hasDefaultName, Port: c.Port, DefaultPort: DefaultPort, Join: c.joinEntries(), HasData: stores.HasData}
	err = awaitDisk(c.Data, c.Log, func() (err error) {
		if err := snapshot.PrepareDir(c.Data); err != nil {
			return configError("data: %w", err)
		}
		dir, err = datadir.Open(c.Data, self, c.Log, c.reserveSnapshot)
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

// isMember reports whether gossip lists a node, in any state.
func (s *Server) isMember(name string) bool {
	_, isListed := s.node.Gossip().View().Get(name)
	return isListed
}

func (c *Config) reserveSnapshot() error {
	maxWait := c.LeaveTimeout + exitGrace
	if c.Proxy != nil && c.hasDefaultLeaveTimeout { // its port was free, so the other process is likely in overtime
		maxWait += maxOvertime
	}
	err := snapshot.Reserve(c.Data, c.Name, maxWait, func(used *snapshot.InUseError) {
		c.Log.Warn("waiting for snapshot lock", "pid", used.PID, "file", used.Path, "at_most", maxWait.String(),
			"hint", "another process holds it and may be about to exit")
	})
	if err != nil {
		return fmt.Errorf("--data: %w", err)
	}
	return nil
}
