package server

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// How a node stops:
//
//	Stop ──── drain ──────────────── finish ─────── hand over ───── goodbye ── end
//	/readyz   new connections are    the port       the others      0.2 s at
//	is red    accepted and answered  is closed      take over       least
//	          └──── drain ─────────┘
//	└──────────────────────── LeaveTimeout ──────────────────────────────────────┘
//
// Load balancers go on sending callers for seconds after /readyz is red. So the port stays open
// meanwhile, and each answer tells its caller to close the connection. The node keeps its
// partitions until the drain is over. If it handed them over before, all nodes that are stopped at
// the same time would hand them to each other, and the callers of the last drain could find no
// holder.

// lastResponseWait is how long kept connections get for a last answer when there is no drain. Without it
// a caller that sends a request just as its idle connection is closed would not know whether the
// request was counted.
const lastResponseWait = 500 * time.Millisecond

// Close stops the node without draining. Use it when no load balancer sends requests to the node.
func (s *Server) Close() error { return s.Stop(0) }

// Stop shuts the node down gracefully, within Config.LeaveTimeout. It keeps serving for the drain
// period, finishes in-flight requests, hands off its partitions, leaves the cluster and closes all
// listeners. The error says what did not finish in time. Call Stop only once.
func (s *Server) Stop(drain time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), s.c.LeaveTimeout)
	defer cancel()
	s.end()
	var errs []error
	var mu sync.Mutex // protects errs
	keep := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			errs = append(errs, err)
		}
	}
	s.node.Drain()
	if !s.c.NoNetwork {
		s.finishDoors(ctx, drain, keep)
	}
	s.history.HandOver(ctx, s.c.LeaveTimeout/5)
	s.saving.Go(s.history.Stop)
	s.notifier.Stop(ctx)
	keep(s.node.Leave(ctx))
	if !s.c.NoNetwork {
		keep(s.peers.Shutdown(ctx))
	}
	// until here this node has heard operators and members. The next process may read the files
	// once the node is closed
	s.manager.Stop()
	keep(s.node.Close())
	if !s.c.NoNetwork {
		keep(s.admin.Shutdown(ctx))
	}
	s.saving.Wait()
	return errors.Join(errs...)
}

// finishDoors answers callers until the drain is over, and finishes what is in flight. Until it
// returns this node decides what it holds, so that every check is answered as ever. Then the others
// hear that the node leaves, and take its partitions over; what they ask is answered `moved` until
// they have. The pipes and gossip go last.
func (s *Server) finishDoors(ctx context.Context, drain time.Duration, keep func(error)) {
	// The doors get no more than a part of the time: a slow caller must not cost the goodbye.
	ctx, cancel := context.WithTimeout(ctx, s.c.LeaveTimeout*6/10)
	defer cancel()
	var others sync.WaitGroup
	others.Go(func() { keep(s.stopProxy(ctx, drain)) })
	s.drainDoors(ctx, drain)
	if s.grpc != nil {
		others.Go(func() { keep(s.grpc.Shutdown(ctx)) })
	}
	if s.resp != nil {
		others.Go(func() { keep(s.resp.Shutdown(ctx)) })
	}
	keep(s.checks.Shutdown(ctx))
	others.Wait()
}

// Unsaved reports, after Stop has returned, why the final snapshot under Config.Data failed and
// which hits are lost. It returns nil if the snapshot was saved or none was needed.
func (s *Server) Unsaved() error { return s.node.Unsaved() }

// drainDoors serves callers for so long, and tells each to close its connection. Where that is no
// time at all, only callers with an open connection are waited for, for a moment.
func (s *Server) drainDoors(ctx context.Context, drain time.Duration) {
	if drain > 0 {
		ctx, cancel := context.WithTimeout(ctx, drain)
		defer cancel()
		s.checks.Drain(ctx)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(lastResponseWait, s.c.LeaveTimeout/5))
	defer cancel()
	go func() {
		wait.Until(ctx, 10*time.Millisecond, func() bool { return s.checks.Stats().Connections == 0 })
		cancel()
	}()
	s.checks.Drain(ctx)
}
