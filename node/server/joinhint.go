package server

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// joinHintEvery is how often a node without --join polls for peers.
const joinHintEvery = time.Second

// warnOfMissingJoin warns once if a peer joins a node that has no --join. After a restart that node
// would start alone, with empty counters.
func (s *Server) warnOfMissingJoin() {
	if len(s.seeds) > 0 || !wait.Until(s.tasks.Running, joinHintEvery, s.hasPeers) {
		return
	}
	for _, m := range s.members.View().Members {
		if m.Name != s.c.Name && m.Live() {
			s.log.Warn("peer joined, but this node has no --join",
				"member", m.Name, "next_time", "--join "+m.Addr,
				"hint", "add --join before the next restart, or this node starts alone with empty counters")
			return
		}
	}
}
