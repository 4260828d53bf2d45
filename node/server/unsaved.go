package server

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// This file tells the next process what this one could not save.

// markTimeout is how long a stopping node waits for its disk to take that note.
const markTimeout = 100 * time.Millisecond

// markFailingFiles is for a node that may be killed.
func (s *Server) markFailingFiles() {
	var files []datafile.Kind
	for _, failure := range s.parts.Stores().Failures() {
		files = append(files, failure.File)
	}
	s.marking.Lock()
	defer s.marking.Unlock()
	if s.tasks.Running.Err() == nil { // otherwise the shutdown has the last word
		s.dataDir.MarkUnsaved(files)
	}
}

// markUnsavedFiles runs after the last saves. A member that serves on has what they lack.
func (s *Server) markUnsavedFiles(stop *lifecycle.Shutdown) {
	if s.health == nil { // the start has failed, so the next one must still report the previous run
		return
	}
	_ = stop.Wait() // List.Stop returns the errors
	var files []datafile.Kind
	if !s.overtime.leftToPeer {
		files = s.parts.Stores().Outdated()
	}
	done := make(chan struct{})
	s.tasks.Go(func() {
		defer close(done)
		s.marking.Lock()
		defer s.marking.Unlock()
		s.dataDir.MarkUnsaved(files)
	})
	select {
	case <-done:
	case <-time.After(markTimeout):
	}
}
