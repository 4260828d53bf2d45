package server

import (
	"context"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

// loneGossip is the membership of a node without a network. Its view has only that node, and never
// changes.
type loneGossip struct{ view members.View }

func newLoneGossip(self peer.Member) *loneGossip {
	return &loneGossip{members.View{Seq: 1, Self: self.Name, Members: []members.Member{{Name: self.Name, StartID: self.StartID}}}}
}

func (g *loneGossip) View() *members.View       { return &g.view }
func (g *loneGossip) Changed() <-chan struct{}  { return nil }
func (g *loneGossip) SetLocal(members.Local)    {}
func (g *loneGossip) Alone() bool               { return true }
func (g *loneGossip) Leave(time.Duration) error { return nil }
func (g *loneGossip) Close() error              { return nil }

// loneStartTimeout bounds how long Start waits for a node without a network.
const loneStartTimeout = 10 * time.Second

// awaitLoneStart waits until the node decides. A program calls Allow right after Start, and on a
// busy machine those first checks would otherwise fail open.
func (s *Server) awaitLoneStart() {
	s.startTables(s.tasks.Running)
	ctx, cancel := context.WithTimeout(context.Background(), loneStartTimeout)
	defer cancel()
	if err := s.WaitReady(ctx); err != nil {
		s.log.Warn("node is not ready yet", "error", err, "hint", "checks get the failure mode until it is; see WaitReady")
	}
}
