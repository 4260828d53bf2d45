package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/transport/peer"
	"github.com/stint-limiter/stint/transport/ticket"
)

// openTickets creates the door for middleware in other processes.
func (s *Server) openTickets() {
	c := ticket.Config{Config: s.doors.instrument("begin", s.doors.Config), Name: s.c.Name, StartID: s.startID, Query: s.queryOwner}
	c.Bodies = s.budgets.Of(resources.Checks, resources.Messages)
	s.doors.begin = ticket.New(c)
}

// queryOwner relays reports to the member that issued their tickets.
func (s *Server) queryOwner(ctx context.Context, member string, query []byte) ([]byte, error) {
	response, err := s.node.Query(ctx, member, peer.QueryTickets, query)
	if err != nil && (errors.Is(err, peer.ErrRestarted) || !slices.Contains(s.manager.LivePeers(), member)) {
		return nil, ticket.ErrGone
	}
	return response, err
}

// stopTickets lets the requests that run in middleware end. Their reports need the check port, whose
// own shutdown gets the last quarter of the time.
func (s *Server) stopTickets(ctx context.Context) {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)*3/4)
	defer cancel()
	var clients sync.WaitGroup
	clients.Go(func() { s.doors.check.AwaitClients(ctx) })
	s.doors.begin.Shutdown(ctx)
	clients.Wait()
}
