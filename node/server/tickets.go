package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/transport/protocol/ticket"
)

// openTickets creates the door for middleware in other processes.
func (s *Server) openTickets() {
	c := ticket.Config{Config: s.doors.instrument("begin", s.doors.Config), Name: s.c.Name, StartID: s.startID, Query: s.queryOwner}
	c.Bodies = s.budgets.Of(resources.Checks, resources.Messages)
	c.Peers = s.manager.LivePeers
	s.requests = &requestFiles{c: &s.c, startID: s.startID, doors: s.doors, history: s.history, inbox: s.inbox, log: s.logger("doors")}
	if s.c.Data != "" {
		c.Save = s.requests.save
	}
	s.doors.begin = ticket.New(c)
	s.requests.resume()
}

// queryOwner relays reports and requests to another member.
func (s *Server) queryOwner(ctx context.Context, member string, query []byte) ([]byte, error) {
	response, err := s.node.Query(ctx, member, peer.QueryTickets, query)
	if err != nil && (errors.Is(err, peer.ErrRestarted) || !slices.Contains(s.manager.LivePeers(), member)) {
		return nil, ticket.ErrGone
	}
	return response, err
}

// finishTickets lets the requests that run in middleware end. Their reports need the check port, whose
// own shutdown gets the last quarter of the time. Those that outlast half of it are handed over.
func (d *doorSet) finishTickets(ctx context.Context) {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)*3/4)
	defer cancel()
	var clients sync.WaitGroup
	clients.Go(func() { d.check.AwaitClients(ctx) })
	half, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	d.begin.Shutdown(half)
	clients.Wait()
}
