// Package saver writes the files of --data that change while a node runs.
package saver

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// StopTimeout is how long a stopping node waits for its disk.
const StopTimeout = time.Second

// maxFlushes is how many more calls of Flush can share a save.
const maxFlushes = 256

// ErrHangs means that a save has not ended in time.
var ErrHangs = errors.New("the disk does not respond")

// A Config describes one file.
type Config struct {
	What  string // what is in the file, for the log
	Every time.Duration
	// Save writes any changes. last marks the final call.
	Save func(now time.Time, last bool) error
	Log  *slog.Logger
	// IsFresh postpones the first save by Every.
	IsFresh bool
	// OnHang is called once for each save that takes too long. It may be nil.
	OnHang func()
}

// A Saver writes a file under --data periodically, as its schedule says. It has its own goroutine,
// because a disk may hang.
type Saver struct {
	config Config

	due      chan struct{}     // see SaveNow
	flushes  chan chan<- error // see Flush; each gets the result of the next save
	lastErr  error             // of the final save; valid once saved is closed
	stopping chan struct{}     // closed by Stop
	saved    chan struct{}     // closed when the file was written for the last time

	mu       sync.Mutex // protects the following fields
	failure  error      // of the latest save that has ended
	schedule schedule
}

// Start saves immediately, and then periodically until Stop.
func Start(c Config) *Saver {
	s := &Saver{config: c, stopping: make(chan struct{}), saved: make(chan struct{})}
	s.due = make(chan struct{}, 1)
	s.flushes = make(chan chan<- error, maxFlushes)
	s.schedule = schedule{every: c.Every, current: time.Now()}
	go s.run()
	return s
}

func (s *Saver) run() {
	defer close(s.saved)
	var waiting []chan<- error
	last := false
	if s.config.IsFresh {
		waiting, last = s.sleep(s.config.Every)
	}
	for {
		for len(s.flushes) > 0 {
			waiting = append(waiting, <-s.flushes)
		}
		pause, err := s.saveOnce(last)
		for _, result := range waiting {
			result <- err
		}
		if last {
			s.lastErr = err
			return
		}
		waiting, last = s.sleep(pause)
	}
}

// sleep waits until the next save is due. It returns the Flush that has ended the pause, if one has.
func (s *Saver) sleep(pause time.Duration) (waiting []chan<- error, last bool) {
	select {
	case <-time.After(pause):
	case <-s.due:
	case result := <-s.flushes:
		return append(waiting, result), false
	case <-s.stopping:
		return nil, true
	}
	return nil, false
}

// saveOnce saves, records and logs the outcome, and returns the pause before the next save.
func (s *Saver) saveOnce(last bool) (pause time.Duration, err error) {
	what, log, began := s.config.What, s.config.Log, time.Now()
	s.mu.Lock()
	hang := time.AfterFunc(s.schedule.usual()+HangsAfter, s.reportHang)
	s.mu.Unlock()
	err = s.config.Save(began, last)
	hasHung := !hang.Stop()

	s.mu.Lock()
	wasFailing := s.failure != nil
	s.failure = err
	s.schedule.record(began, time.Now(), err)
	pause = s.schedule.pause()
	s.mu.Unlock()
	switch {
	case err != nil && last:
		log.Error("cannot save "+what, "error", err, "hint", "the latest changes are lost if all nodes stop")
	case err != nil && !wasFailing:
		log.Error("cannot save "+what, "error", err, "hint", "the node keeps the data in memory and retries")
	case err == nil && (wasFailing || hasHung):
		log.Info("resumed saving " + what)
	}
	return pause, err
}

func (s *Saver) reportHang() {
	s.config.Log.Error("saving "+s.config.What+" is slow", "hint", "check the disk; the latest changes are lost if all nodes stop")
	if s.config.OnHang != nil {
		s.config.OnHang()
	}
}

// Failure returns why the latest save has failed, or else ErrHangs while the file is too old. s may be nil.
func (s *Saver) Failure() error {
	if s == nil {
		return nil
	}
	select {
	case <-s.saved: // the file no longer gets old
		return s.lastErr
	default:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil && time.Now().After(s.schedule.overdueAt()) {
		return fmt.Errorf("%w, and the file is %v old", ErrHangs, time.Since(s.schedule.current).Round(time.Second))
	}
	return s.failure
}

// SaveNow ends the pause before the next save. It does not wait. s may be nil.
func (s *Saver) SaveNow() {
	if s == nil {
		return
	}
	select {
	case s.due <- struct{}{}:
	default:
	}
}

// Flush saves at once, and returns the result. Concurrent calls share a save.
func (s *Saver) Flush(timeout time.Duration) error {
	result, late := make(chan error, 1), time.After(timeout)
	for flushes := s.flushes; ; flushes = nil {
		select {
		case flushes <- result:
		case err := <-result:
			return err
		case <-s.saved:
			return errors.New("the node is shutting down")
		case <-late:
			return ErrHangs
		}
	}
}

// Abandon is Stop without the wait.
func (s *Saver) Abandon() { close(s.stopping) }

// progressEvery is how often a slow final save is logged.
const progressEvery = 2 * time.Second

// Stop triggers the final save, and waits for it up to timeout. It logs a failure, and returns it. s may be nil.
func (s *Saver) Stop(timeout time.Duration) error {
	if s == nil {
		return nil
	}
	close(s.stopping)
	for late := time.After(timeout); ; {
		select {
		case <-s.saved:
			return s.lastErr
		case <-time.After(progressEvery):
			s.config.Log.Info("still saving " + s.config.What)
		case <-late:
			s.config.Log.Warn("timed out saving "+s.config.What, "hint", "check the disk; the latest changes may be lost")
			return fmt.Errorf("timed out saving %s after %v", s.config.What, timeout.Round(time.Second))
		}
	}
}
