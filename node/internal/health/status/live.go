package status

import (
	"context"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/senders"
	"github.com/stint-limiter/stint/node/internal/usage/targets"
)

// A liveReport is the response to peer.QueryLive.
type liveReport struct {
	usage.Live
	Senders []senders.Sender `json:"senders"`
	Targets targets.Report   `json:"targets"`
}

func (s *Reporter) handleLiveRequest(_ peer.Member, of *[]overrides.Record) (liveReport, error) {
	return s.localLive(*of), nil
}

func (s *Reporter) localLive(of []overrides.Record) liveReport {
	now, applies := time.Now(), overrides.Applies(of)
	return liveReport{s.Recorder.Live(now, applies), s.Senders.Report(now, applies), s.Targets.Report(now)}
}

// Live returns the cluster's current rates, and the senders behind its keys. With records, it covers
// only keys that match one.
func (s *Reporter) Live(ctx context.Context, of []overrides.Record) adminapi.Live {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	others := s.LivePeers()
	reports, errs := peerjson.QueryAll[liveReport](ctx, s.Node.Query, others, peer.QueryLive, of, peerjson.MaxValues)
	here := s.localLive(of)
	rates, sampled := []usage.Live{here.Live}, here.Senders
	hit := []targets.Report{here.Targets}
	var missing []string
	for i, report := range reports {
		if errs[i] != nil {
			missing = append(missing, others[i])
			continue
		}
		rates = append(rates, report.Live)
		sampled = append(sampled, report.Senders...)
		hit = append(hit, report.Targets)
	}
	return adminapi.Live{
		Now:     time.Now().UnixMilli(),
		Nodes:   len(rates),
		Missing: missing,
		Targets: targets.Merge(hit),
		Live:    usage.MergeLive(rates),
		Senders: senders.Merge(sampled),
	}
}
