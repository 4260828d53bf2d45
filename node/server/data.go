package server

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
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
func (c *Config) reserveData() error {
	reserved := make(chan error, 1)
	go func() { reserved <- c.reserve() }()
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

func (c *Config) reserve() error {
	if err := snapshot.PrepareDir(c.Data); err != nil {
		return configError("data: %w", err)
	}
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
