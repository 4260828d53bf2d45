package server

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/datadir"
)

const (
	// exitGrace is how long a node's process may take to exit after LeaveTimeout.
	exitGrace = time.Second
	// slowDiskWarning is when the log first warns that the disk under Config.Data has not
	// responded. The interval doubles after each warning.
	slowDiskWarning = 2 * time.Second
)

// reserveData creates and locks the data directory, and fails if starting would lose the counters
// stored there. It waits for as long as the disk takes, and logs that.
func (s *Server) reserveData() error {
	c := &s.c
	reserved := make(chan error, 1)
	go func() { reserved <- s.openData() }()
	began := time.Now()
	for pause := slowDiskWarning; ; pause *= 2 {
		select {
		case err := <-reserved:
			return err
		case <-time.After(pause):
			c.Log.Warn("waiting for the data directory", "dir", c.Data, "for", time.Since(began).Round(time.Second).String())
		}
	}
}

func (s *Server) openData() (err error) {
	c := &s.c
	if err := snapshot.PrepareDir(c.Data); err != nil {
		return configError("data: %w", err)
	}
	self := datadir.Node{Name: c.Name, IsNamed: !c.hasDefaultName, Port: c.Port, DefaultPort: DefaultPort, Join: c.joinEntries(), HasData: c.hasDataOf}
	s.dataDir, err = datadir.Open(c.Data, self, c.Log, c.reserveSnapshot)
	return err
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
		if s.c.Data != "" {
			_ = s.setOverruledAside() // the log has them too
		}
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
	err := snapshot.Reserve(c.Data, c.Name, maxWait, func(used *snapshot.InUseError) {
		c.Log.Warn("waiting for snapshot lock", "pid", used.PID, "file", used.Path, "at_most", maxWait.String(),
			"hint", "another process holds it and may be about to exit")
	})
	if err != nil {
		return fmt.Errorf("--data: %w", err)
	}
	return nil
}
