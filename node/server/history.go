package server

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/transport/peer"
)

const (
	// maxHistoryAnswer is what earlier releases read, less the head of an answer.
	maxHistoryAnswer = 1<<20 - 4096
	// historyTime is how long all nodes together may take to answer a person. The admin port gives
	// up after 30 s.
	historyTime = 25 * time.Second
	// historyAnswerTime is how long this node may take to answer another one, which waits for two
	// seconds.
	historyAnswerTime = 1900 * time.Millisecond
)

// answerHistory answers another member.
func (s *Server) answerHistory(_ peer.Member, question []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), historyAnswerTime)
	defer cancel()
	return s.historian.history.Reply(ctx, question, maxHistoryAnswer)
}

// These are the types of the query and the result of [Server.History].
type (
	HistoryQuery  = usagehistory.Query
	HistoryResult = usagehistory.Result
	HistoryPeriod = usagehistory.ResultPeriod
	HistoryRow    = usagehistory.Row
	HistoryGap    = usagehistory.Gap
	HistoryUnit   = usagehistory.Unit
)

// The units of HistoryQuery.Unit.
const (
	HistoryMinute = usagehistory.Minute
	HistoryHour   = usagehistory.Hour
	HistoryDay    = usagehistory.Day
	HistoryMonth  = usagehistory.Month
)

// History queries the usage history of all members. If the query is invalid, the result's Failed
// field has the error.
func (s *Server) History(ctx context.Context, q *HistoryQuery) HistoryResult {
	if err := q.Check(); err != nil {
		return HistoryResult{From: q.From, To: q.To, Failed: map[string]string{s.c.Name: err.Error()}, Periods: []HistoryPeriod{}}
	}
	q.DayKeys = s.c.UsageKeys
	ctx, cancel := context.WithTimeout(ctx, historyTime)
	defer cancel()
	nodes := map[string]usagehistory.Source{s.c.Name: func(ctx context.Context, q usagehistory.Question) (usagehistory.Answer, error) {
		return s.historian.history.Answer(ctx, q, maxHistoryAnswer)
	}}
	for _, name := range s.steerer.others() {
		nodes[name] = s.historySource(name)
	}
	var absent []string
	for _, m := range s.node.Gossip().View().Members {
		if nodes[m.Name] == nil {
			absent = append(absent, fmt.Sprintf("%s (%s)", m.Name, m.State))
		}
	}
	return q.Ask(ctx, time.Now(), nodes, absent)
}

func (s *Server) historySource(member string) usagehistory.Source {
	return usagehistory.AskBy(func(ctx context.Context, question []byte) ([]byte, error) {
		return s.node.Ask(ctx, member, peer.QueryHistory, question)
	})
}

// historyMembers returns the members that have neither left nor been forgotten.
func (s *Server) historyMembers() []usagehistory.Member {
	var list []usagehistory.Member
	for _, m := range s.node.Gossip().View().Members {
		if m.Live() || m.State == members.Dead {
			list = append(list, usagehistory.Member{
				RunID: usagehistory.RunID{Node: m.Name, Start: m.StartID},
				Zone:  m.Zone, IsLive: m.Live(), IsLeaving: m.Leaving, Source: s.historySource(m.Name),
			})
		}
	}
	return list
}
