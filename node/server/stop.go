package server

import (
	"log/slog"
	"time"

	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// A graceful shutdown has these phases:
//
//	Stop ──── drain ──────────────── finish ─────── hand off ────── leave ── end
//	/readyz   new connections are    the port       the peers       at least
//	fails     accepted and served    is closed      take over       0.2 s
//	└──────────────────────── LeaveTimeout ────────────────────────────────────┘
//
// Load balancers keep sending requests for seconds after /readyz fails. So the port stays open
// during the drain, and each response tells the client to close its connection. The node keeps its
// partitions until the drain is over. Otherwise nodes that stop together would hand them to each
// other, and requests at the end of the drain could find no holder.
//
// Unless LeaveTimeout is set, a slow handoff and forwarded requests may go on for longer: see overtime.go.
// parts.go has the order of all steps.

// maxHandoffTime, times Config.Patience, bounds handoffTime. A long LeaveTimeout is for long requests.
const maxHandoffTime = 8 * time.Second

// handoffTime returns the last part of LeaveTimeout, which requests in flight cannot use. So a slow
// client cannot prevent the handoff.
func (c *Config) handoffTime() time.Duration {
	return min(c.LeaveTimeout*4/10, time.Duration(float64(maxHandoffTime)*max(c.Patience, 1)))
}

// Close stops the node without draining. Use it when no load balancer sends requests to the node.
func (s *Server) Close() error { return s.Stop(0) }

// Stop shuts the node down gracefully, within Config.LeaveTimeout. It keeps serving for the drain
// period, finishes in-flight requests, hands off its partitions, leaves the cluster and closes all
// listeners. The error says what did not finish in time. Afterward the node runs and writes nothing, unless
// its disk hangs. Call Stop only once.
//
// It takes longer only to save much usage history, to hand over what no other node has, and as the
// default of Config.LeaveTimeout says.
func (s *Server) Stop(drain time.Duration) error { return s.parts.Stop(s.beginShutdown(drain)) }

// beginShutdown tells the background tasks to end, and returns the time that the parts have.
func (s *Server) beginShutdown(drain time.Duration) *lifecycle.Shutdown {
	timeout := s.c.LeaveTimeout
	if s.c.hasDefaultLeaveTimeout {
		timeout += max(drain-timeout/2, 0)
	}
	s.tasks.End()
	return lifecycle.NewShutdown(timeout, drain)
}

// awaitTasks waits until the last saves and the background tasks have ended. The disk may have used up the time of the
// shutdown.
func awaitTasks(stop *lifecycle.Shutdown, tasks *wait.Tasks, log *slog.Logger) {
	_ = stop.Wait() // a task may be waiting for one of those saves; List.Stop returns their errors
	timeout := saver.StopTimeout
	if stop.Context().Err() != nil {
		timeout /= 10
	}
	if !tasks.Wait(timeout) {
		log.Warn("a background task has not ended", "hint", "check whether the disk under --data responds")
	}
}

// Unsaved reports, after Stop has returned, what the shutdown has lost: counters that were not handed off,
// counters or overrides that were not saved under Config.Data, or usage history that was not saved or handed over.
// It returns nil if nothing is lost.
func (s *Server) Unsaved() error { return s.parts.Stores().Unsaved() }
