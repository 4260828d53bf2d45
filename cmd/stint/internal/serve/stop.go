package serve

import (
	"context"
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
	// defaultDrain is the default of --drain. A short --leave-timeout reduces it.
	defaultDrain = 5 * time.Second
	// The drain takes at most --leave-timeout / drainDivisor. The rest is for the handoff of counters.
	drainDivisor = 2
)

// The kernel delivers a signal to the main thread. If that thread were blocked on an unresponsive
// disk, SIGTERM would have no effect. So the main thread is reserved for the main goroutine, and
// other threads do all the work.
func init() { runtime.LockOSThread() }

// runUntilStopped waits for a signal or a fatal error, and then stops the node. SIGHUP reloads the
// policies and the cluster secrets. An error that wraps server.ErrStartAgain means that the node
// must be restarted.
func (f *serveFlags) runUntilStopped(s *server.Server, end chan os.Signal) error {
	var drain time.Duration
	var cause error
	// A reload runs beside this loop, so that a signal does not wait for it. The next one waits for its end.
	var reloaded chan struct{} // nil unless one is running
	reload := func() {
		f.reloadSecrets(s)
		done := make(chan struct{})
		reloaded = done
		go func() {
			defer close(done)
			s.Reload()
			f.rememberProject(s)
		}()
	}
	for running := true; running; {
		hangups, filesChanged := hangup.C, f.filesChanged
		if reloaded != nil {
			hangups, filesChanged = nil, nil
		}
		select {
		case <-hangups:
			reload()
		case files := <-filesChanged:
			f.Log.Info("files changed, reloading", "files", files)
			reload()
		case <-reloaded:
			reloaded = nil
		case sig := <-end:
			drain = f.drainAfter(sig, s.Alone())
			f.Log.Info("shutting down", "answers_for", drain.String(), "hint", "send a second signal to exit immediately")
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

// untilSignal lets a second signal end the wait for requests in flight, so that they are still billed. A third one
// ends the process.
func untilSignal() (context.Context, context.CancelFunc) {
	ctx, release := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	context.AfterFunc(ctx, release)
	return ctx, release
}

// resolveDrain validates --drain. If the flag is not given, it picks a value that fits --leave-timeout.
func (f *serveFlags) resolveDrain(given bool) error {
	maxDrain := f.LeaveTimeout / drainDivisor
	switch {
	case f.drain < 0:
		return fmt.Errorf("--drain %v: want 0 or more", f.drain)
	case f.LeaveTimeout == 0: // the default grows with the drain
	case !given:
		f.drain = min(defaultDrain, maxDrain)
	case f.drain > maxDrain:
		return fmt.Errorf("--drain %v: want at most half of --leave-timeout %v, "+
			"to leave time for the handoff of counters; lower it, or set --leave-timeout %v",
			f.drain, f.LeaveTimeout, f.drain*drainDivisor)
	}
	return nil
}

// drainAfter returns how long to drain after a signal. Ctrl-C comes from a person who is waiting,
// so it skips the drain on a terminal, where there is no load balancer, and on a standalone node,
// whose traffic has nowhere else to go.
func (f *serveFlags) drainAfter(sig os.Signal, standalone bool) time.Duration {
	if sig == syscall.SIGINT && (standalone || term.IsTerminal(int(os.Stdin.Fd())) || term.IsTerminal(int(os.Stderr.Fd()))) {
		return 0
	}
	return f.drain
}
