package denialservice

import (
	"context"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
)

// searchTimeout is how long a search waits for a member.
const searchTimeout = time.Second

// Search returns the denials that all members have for the keys of some records.
func (s *Service) Search(ctx context.Context, of []overrides.Record) *denials.Report {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	var q request
	var keys []string
	for i := range of {
		q.Callers, keys = append(q.Callers, caller{Key: of[i].Key, IsGroup: of[i].Group}), append(keys, of[i].Key)
	}

	var asked, silent []string
	for _, m := range s.config.View().Members {
		switch {
		case m.Name == s.config.Name:
		case m.Live():
			asked = append(asked, m.Name)
		case m.State == members.Dead:
			silent = append(silent, m.Name)
		}
	}
	responses, errs := peerjson.QueryAll[denials.Batch](ctx, s.config.Query, asked, peer.QueryDenials, q, peerjson.MaxValues)
	var batches []*denials.Batch
	for i, member := range asked {
		if errs[i] != nil {
			silent = append(silent, member)
		} else {
			batches = append(batches, &responses[i])
		}
	}
	if own, err := s.handle(peer.Member{}, &q); err != nil {
		silent = append(silent, s.config.Name)
	} else {
		batches = append(batches, own)
	}

	report := denials.NewReport(keys, batches, time.Now())
	if len(silent) > 0 {
		report.Lacks = append(report.Lacks, "denials at nodes that did not respond may be missing: "+strings.Join(silent, ", "))
	}
	return report
}
