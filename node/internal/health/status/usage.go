package status

import (
	"context"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
)

// queryTimeout is how long other nodes may take to report.
const queryTimeout = time.Second

// A nodeReport is the response to peer.QueryUsage.
type nodeReport struct {
	usage.Report
	Condition *adminapi.Condition `json:"condition,omitempty"`
	// Programs are the rules of clients that evaluate policies themselves.
	Programs []adminapi.Program `json:"programs,omitempty"`
	// IsCopyingHistory is set while other members lack replicas of the node's usage history.
	IsCopyingHistory bool `json:"copying_history,omitempty"`
	// SentLimits is nil in a report of all keys.
	SentLimits []knownrules.DirectLimit `json:"sent_limits,omitzero"`
}

// handleRequest reports to a peer. If the request has records, only keys that match one are
// reported.
func (s *Reporter) handleRequest(_ peer.Member, of *[]overrides.Record) (nodeReport, error) {
	return s.localReport(*of), nil
}

func (s *Reporter) localReport(of []overrides.Record) nodeReport {
	r := nodeReport{
		Report:           s.Recorder.Report(time.Now(), overrides.Applies(of)),
		Condition:        s.condition(),
		Programs:         s.Sent.Rules.Sweep(time.Now()),
		IsCopyingHistory: !s.IsHistoryReplicated(),
	}
	if len(of) > 0 {
		r.SentLimits = s.Sent.Direct.List()
	}
	return r
}

// Usage returns the cluster's traffic in the last minute, each node's condition, and the names of
// the nodes that did not respond. With records, it lists only keys that match one.
func (s *Reporter) Usage(ctx context.Context, of []overrides.Record) adminapi.Usage {
	here := s.localReport(of)
	reports, programs := []usage.Report{here.Report}, here.Programs
	conditions, replication := map[string]*adminapi.Condition{s.Name: here.Condition}, map[string]*node.ReplicationReport{s.Name: here.Condition.Replication}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	others := s.LivePeers()
	responses, errs := peerjson.QueryAll[nodeReport](ctx, s.Node.Query, others, peer.QueryUsage, of, peerjson.MaxValues)
	var missing, copying []string
	sent := here.SentLimits
	hasAllSent := true
	if here.IsCopyingHistory {
		copying = append(copying, s.Name)
	}
	for i, r := range responses {
		name := others[i]
		sent = append(sent, r.SentLimits...)
		hasAllSent = hasAllSent && r.SentLimits != nil
		if errs[i] != nil || r.Condition == nil || r.Condition.Replication == nil {
			missing = append(missing, name)
			continue
		}
		reports, programs = append(reports, r.Report), append(programs, r.Programs...)
		if r.IsCopyingHistory {
			copying = append(copying, name)
		}
		conditions[name] = r.Condition
		replication[name] = r.Condition.Replication
	}
	programs, stored := s.Sent.Known(time.Now(), programs)
	if len(of) > 0 {
		sent = append(sent, stored...)
	}
	u := adminapi.Usage{
		Report:     usage.Merge(reports),
		Nodes:      len(reports),
		Missing:    missing,
		Conditions: conditions,
		Unsettled:  s.Node.Unsettled(replication),
		Programs:   programs,

		SentLimits:       knownrules.ParseDirect(sent),
		HasAllSentLimits: hasAllSent,
	}
	for _, name := range copying {
		u.Unsettled = append(u.Unsettled, describeCopying(name, conditions[name]))
	}
	return u
}

// describeCopying says why a node's usage history lacks a replica. Unlike checks, the history is not relayed.
func describeCopying(name string, c *adminapi.Condition) string {
	for _, f := range c.Faults {
		if f.Now && f.Cause == health.Link.Name {
			return name + " cannot replicate its usage history until the network is repaired. " + f.Text
		}
	}
	return name + " has not replicated all its usage history yet"
}
