package regions

import (
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
)

// This file takes operators' changes and reports to the other regions.

// callRecords sends one step of a comparison of records.
func (l *link) callRecords(q replica.Request) (r replica.Response, err error) {
	timeout := largeCallTimeout
	if q.Sum != nil { // the first step, which must find out soon whether the region responds
		timeout = callTimeout
	}
	return r, l.callJSON(l.service.running, recordsRoute, q, &r, timeout)
}

// eachLink calls f for all links in parallel, and returns the texts that are not empty.
func (s *Service) eachLink(f func(*link) string) []string {
	texts := make([]string, len(s.links))
	wait.All(len(s.links), len(s.links), func(i int) { texts[i] = f(s.links[i]) })
	return slices.DeleteFunc(texts, func(text string) bool { return text == "" })
}

// Push implements manage.Regions.
func (s *Service) Push(q replica.Request) (missed []string) {
	size := 0
	for _, raw := range q.Records {
		size += len(raw)
	}
	timeout := min(callTimeout/2+time.Duration(size)*time.Microsecond, largeCallTimeout) // a megabyte a second
	return s.eachLink(func(l *link) string {
		if l.isCut() || !l.mayMerge.Load() || l.callJSON(s.running, recordsRoute, q, new(replica.Response), timeout) != nil {
			return "region " + l.Name
		}
		return ""
	})
}

type preflightResponse struct {
	Rejection string `json:"rejection,omitempty"`
	// KeepsOwnFiles is always true. Without it, release 0.12.0 refuses some pushes.
	KeepsOwnFiles bool `json:"keeps_own_files,omitempty"`
	// ReadsVersions is false in the response of release 0.12.0.
	ReadsVersions bool `json:"reads_versions,omitempty"`
}

// Try implements manage.Regions.
func (s *Service) Try(ctx context.Context, t *pushes.Preflight) (rejections []string) {
	return s.eachLink(func(l *link) string {
		var response preflightResponse
		if l.isCut() || l.callJSON(ctx, preflightRoute, t, &response, largeCallTimeout) != nil {
			return ""
		}
		if !response.ReadsVersions {
			return pushes.RejectionByOlder("region " + l.Name)
		}
		if response.Rejection == "" {
			return ""
		}
		return "region " + l.Name + ": " + response.Rejection
	})
}

func (s *Service) handlePreflight(t *pushes.Preflight) (preflightResponse, error) {
	return preflightResponse{Rejection: s.config.Manager.TryInRegion(s.running, t), KeepsOwnFiles: true, ReadsVersions: true}, nil
}

// Usage returns the other regions as sources of a usage report.
func (s *Service) Usage(ctx context.Context) []historyservice.Region {
	list := make([]historyservice.Region, len(s.links))
	wait.All(len(s.links), len(s.links), func(i int) {
		l, r := s.links[i], &list[i]
		r.Name = l.Name
		r.Query = func(ctx context.Context, node string, request []byte) ([]byte, error) {
			return l.call(ctx, l.queries, usageRoute+"?node="+url.QueryEscape(node), request, callTimeout)
		}
		if l.isCut() || l.callJSON(ctx, membersRoute, nil, &r.Members, callTimeout) != nil {
			r.Members = historyservice.Members{}
		}
	})
	return list
}
