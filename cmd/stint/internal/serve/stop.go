package serve

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/hangup"
	"github.com/stint-limiter/stint/node/server"
)

const (
	// usualDrain is the default of --drain. It is less if --leave-timeout is short.
	usualDrain = 5 * time.Second
	// The drain takes at most one part in drainPart of --leave-timeout. The rest is for handing
	// over the counts.
	drainPart = 2
)

// The system gives a signal to the first thread of a process. If that thread waited for a disk that
// does not answer, SIGTERM would have no effect. So the first thread only runs the main goroutine,
// and other threads do all work.
func init() { runtime.LockOSThread() }

// runUntilStopped waits for the end of a node that runs: a signal, or a failure that the node
// cannot recover from. Then it stops the node. SIGHUP reloads the policies and the cluster's
// secrets. An error that wraps server.ErrStartAgain says that the node has to be started again.
func (f *serveFlags) runUntilStopped(s *server.Server, end chan os.Signal) error {
	var drain time.Duration
	var cause error
	for running := true; running; {
		select {
		case <-hangup.C:
			f.reloadSecrets(s)
			s.Reload()
		case sig := <-end:
			drain = f.drainAfter(sig, s.Alone())
			f.Log.Info("shutting down", "answers_for", drain.String(), "leave_timeout", f.LeaveTimeout.String(),
				"hint", "send a second signal to exit immediately")
			running = false
		case cause = <-s.Failed():
			if errors.Is(cause, server.ErrStartAgain) {
				f.Log.Warn("restarting node", "because", cause)
				if err := s.Close(); err != nil {
					f.Log.Warn("stopped with incomplete shutdown", "error", err)
				}
				return cause
			}
			f.Log.Error("shutting down after a fatal error", "error", cause)
			running = false
		}
	}
	signal.Stop(end) // a second signal ends the process
	if err := s.Stop(drain); err != nil {
		f.Log.Warn("stopped with incomplete shutdown", "error", err)
	} else {
		f.Log.Info("stopped")
	}
	if cause != nil || s.Unsaved() != nil {
		return exit.Failed.With(nil) // the log has the cause
	}
	return nil
}

// settleDrain checks --drain. If the operator has not set it (given is false), settleDrain makes it
// fit into --leave-timeout.
func (f *serveFlags) settleDrain(given bool) error {
	most := f.LeaveTimeout / drainPart
	switch {
	case !given:
		f.drain = min(usualDrain, most)
	case f.drain < 0:
		return fmt.Errorf("--drain %v: want 0 or more", f.drain)
	case f.drain > most:
		return fmt.Errorf("--drain %v: want at most half of --leave-timeout %v, to leave time for the handoff of counters; lower it, or set --leave-timeout %v",
			f.drain, f.LeaveTimeout, f.drain*drainPart)
	}
	return nil
}

// drainAfter returns how long to drain after a signal. Ctrl-C comes from a person who waits. At a
// terminal no load balancer sends callers there, and a node that is alone has nobody to send them
// to.
func (f *serveFlags) drainAfter(sig os.Signal, alone bool) time.Duration {
	if sig == syscall.SIGINT && (alone || term.IsTerminal(int(os.Stdin.Fd())) || term.IsTerminal(int(os.Stderr.Fd()))) {
		return 0
	}
	return f.drain
}
