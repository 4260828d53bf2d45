// Package saver writes the files of --data that change while a node runs.
package saver

import (
	"log/slog"
	"time"
)

// StopTimeout is how long a stopping node waits for its disk.
const StopTimeout = time.Second

// A Saver writes a file under --data periodically, using at most a twentieth of the time. It has
// its own goroutine, because a disk may hang.
type Saver struct {
	what  string // what is in the file, for the log
	every time.Duration
	// save writes any changes. last marks the final call.
	save func(now time.Time, last bool) error
	log  *slog.Logger

	stopping chan struct{} // closed by Stop
	saved    chan struct{} // closed when the file was written for the last time
}

// Start saves immediately, and then periodically until Stop.
func Start(what string, every time.Duration, save func(now time.Time, last bool) error, log *slog.Logger) *Saver {
	s := &Saver{what: what, every: every, save: save, log: log, stopping: make(chan struct{}), saved: make(chan struct{})}
	go s.run()
	return s
}

func (s *Saver) run() {
	defer close(s.saved)
	failing := false
	for last := false; ; {
		began := time.Now()
		err := s.save(began, last)
		switch {
		case err != nil && last:
			s.log.Error("cannot save "+s.what, "error", err, "hint", "the latest changes are lost if all nodes stop")
		case err != nil && !failing:
			s.log.Error("cannot save "+s.what, "error", err, "hint", "the node keeps the data in memory and retries")
		case err == nil && failing:
			s.log.Info("resumed saving " + s.what)
		}
		if last {
			return
		}
		failing = err != nil
		select {
		case <-time.After(max(s.every, 20*time.Since(began))):
		case <-s.stopping:
			last = true
		}
	}
}

// Stop triggers the final save, and waits for it up to timeout. s may be nil.
func (s *Saver) Stop(timeout time.Duration) {
	if s == nil {
		return
	}
	close(s.stopping)
	select {
	case <-s.saved:
	case <-time.After(timeout):
		s.log.Warn("timed out saving "+s.what, "hint", "check the disk; the latest changes may be lost")
	}
}
