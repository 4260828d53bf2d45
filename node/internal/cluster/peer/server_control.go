package peer

import (
	"net/http"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/frame"
)

// serveControl passes a control packet to the node.
func (s *Server) serveControl(x *scratch, c *serverConn, payload []byte, stale bool, now time.Time) (status int) {
	var h frame.Header
	packet, err := frame.ReadControlHeader(payload, &h)
	if err != nil {
		return http.StatusBadRequest
	}
	st, text := s.checkHeader(&h, stale), ""
	if st == frame.StatusOK && s.cfg.HandlePacket == nil {
		st, text = frame.StatusRefused, "this node does not accept control messages"
	}
	if st == frame.StatusOK {
		st = s.dedupe.AcceptControl(&h, now)
	}
	if st == frame.StatusOK {
		if err := s.cfg.HandlePacket(Member{string(h.Name), h.SenderStart}, packet); err != nil {
			st, text = frame.StatusRefused, err.Error()
		}
	}
	if st == frame.StatusAgain && ControlStream(h.Stream) == ControlUrgent && s.cfg.HandleStalePacket != nil {
		s.cfg.HandleStalePacket(Member{string(h.Name), h.SenderStart}, packet)
	}
	if st != frame.StatusOK {
		s.stats.ControlRefused.Add(1)
	} else if c.from.Name == "" {
		s.addControlConn(c, Member{string(h.Name), h.SenderStart})
	}
	x.out = append(s.appendHeader(x.out, &h, st, 0), text[:min(len(text), maxText)]...)
	return http.StatusOK
}

// addControlConn records that a connection carries a member's control packets.
func (s *Server) addControlConn(c *serverConn, from Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.from = from
	s.controlConns[from]++
}

// removeControlConn records that a connection has closed, and notifies the node if it was the
// member's last one. A close after a stale request is not reported: the member may have timed out
// while this node was stalled.
func (s *Server) removeControlConn(c *serverConn) {
	if c.from.Name == "" {
		return
	}
	s.mu.Lock()
	s.controlConns[c.from]--
	last := s.controlConns[c.from] == 0
	if last {
		delete(s.controlConns, c.from)
	}
	s.mu.Unlock()
	if last && !c.retryRequested && s.cfg.Disconnected != nil {
		s.cfg.Disconnected(c.from, c.cleanClose)
	}
}
