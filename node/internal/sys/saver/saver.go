// Package saver writes the files of --data that change while a node runs.
package saver

import (
	"log/slog"
	"time"
)

// LastWait is how long a node that stops waits for its disk.
const LastWait = time.Second

// A Saver writes a file of --data again and again, at most a twentieth of the time. It has a
// goroutine of its own, because a disk may hang.
type Saver struct {
	what  string // what is in the file, for the log
	every time.Duration
	// save writes what is new, if there is something. last says that it is the last time.
	save func(now time.Time, last bool) error
	log  *slog.Logger

	stopping chan struct{} // closed by Stop
	saved    chan struct{} // closed when the file was written for the last time
}

// Start saves at once, and then after each pause, until Stop.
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

// Stop has the last changes written, and waits for that, but not for long. s may be nil.
func (s *Saver) Stop(most time.Duration) {
	if s == nil {
		return
	}
	close(s.stopping)
	select {
	case <-s.saved:
	case <-time.After(most):
		s.log.Warn("timed out saving "+s.what, "hint", "check the disk; the latest changes may be lost")
	}
}
