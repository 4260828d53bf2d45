package manage

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/peerjson"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/peer"
)

// Run compares the table with those of others, until the node is stopped.
func (s *Manager) Run(running context.Context) {
	began := time.Now()
	hearing, cancel := context.WithTimeout(running, hearMost)
	defer cancel()
	heard := wait.Until(hearing, compareEvery/10, s.hear)
	if running.Err() != nil {
		return
	}
	s.begin(began)
	s.node.SetObstacle(node.CauseSteering, "")
	if heard {
		s.renewFile()
	}
	idle, pause := 0, compareEvery
	next, forget := time.NewTimer(pause), time.NewTicker(time.Minute)
	defer next.Stop()
	defer forget.Stop()
	for {
		select {
		case <-running.Done():
			return
		case now := <-forget.C:
			s.table.Forget(now)
			continue
		case <-next.C:
		}
		switch changed, differed, err := s.compare(); {
		case err != nil:
			s.log.Debug("cannot synchronize overrides and blocks", "error", err)
		case differed && !changed:
			idle++
		default:
			idle, pause = 0, compareEvery
		}
		if idle > calmAfter {
			pause = min(2*pause, calmest)
		}
		next.Reset(pause)
	}
}

// hear reports whether this node knows what operators have said: it has compared its table with
// that of another member, or is alone.
func (s *Manager) hear() bool {
	if len(s.LivePeers()) == 0 {
		return s.node.Phase() != node.Starting
	}
	changed, differed, err := s.compare()
	return err == nil && (changed || !differed)
}

// compare makes the table equal to that of one other member, unless all say that theirs are equal
// already. One comparison moves what fits some messages, so there are more until nothing moves.
func (s *Manager) compare() (changed, differed bool, err error) {
	others := slices.DeleteFunc(s.LivePeers(), s.node.SaysTheSame)
	if len(others) == 0 {
		return false, false, nil
	}
	with := others[rand.IntN(len(others))]
	for {
		taken := 0 // by the other member
		news, differs, err := s.table.Compare(time.Now(), func(q overrides.Question) (overrides.Reply, error) {
			r, err := s.ask(with, q)
			taken += r.News
			return r, err
		})
		s.tell(news, with)
		moved := len(news) > 0 || taken > 0
		changed, differed = changed || moved, differed || differs
		if err != nil || !moved {
			return changed, differed, err
		}
	}
}

func (s *Manager) ask(member string, q overrides.Question) (r overrides.Reply, err error) {
	return r, s.query.Ask(context.Background(), member, peer.QuerySteering, q, &r, peerjson.MaxValues)
}

// answer answers another member.
func (s *Manager) answer(from peer.Member, q *overrides.Question) (overrides.Reply, error) {
	r, news, err := s.table.Answer(time.Now(), q)
	s.tell(news, from.Name)
	return r, err
}

// HandleQueries makes the node respond to its peers' queries about overrides and pushed policies.
func (s *Manager) HandleQueries(server *peer.Server) {
	server.HandleQuery(peer.QuerySteering, peerjson.Answers(peerjson.MaxValues, s.answer))
	server.HandleQuery(peer.QueryTrial, peerjson.Answers(maxTrialValues, s.answerTrial))
}

// Synchronized reports whether the node has compared its table with a peer's, or has given up.
func (s *Manager) Synchronized() bool { return s.synchronized.Load() }
