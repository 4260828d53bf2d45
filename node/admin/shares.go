package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node"
)

const (
	// sharesTimeout is how long /v1/shares waits for the other members.
	sharesTimeout = time.Second
	// maxShareSeries bounds the tenants in the metrics, because each is a time series.
	maxShareSeries = 20
)

func (a *api) shares(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), sharesTimeout)
	defer cancel()
	return a.Node.Shares(ctx), nil
}

// cutBackUnder returns the tenants that are cut back under the limits of an explanation.
func (a *api) cutBackUnder(ctx context.Context, e *node.Explanation) []node.CutBackTenant {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	return slices.DeleteFunc(a.Node.Shares(ctx).Tenants, func(t node.CutBackTenant) bool {
		isUnder := func(l node.LimitState) bool {
			return l.Policy == t.Policy && l.Rule == t.Rule && cmp.Or(l.Key, e.Key) == t.Key
		}
		return t.Key != e.Key && t.Tenant != e.Key && !slices.ContainsFunc(e.Limits, isUnder)
	})
}

// collectShares reports the tenants that fair limits cut back most.
func (a *api) collectShares(to scrape) {
	tenants := a.Node.LocalShares()
	for _, t := range tenants[:min(len(tenants), maxShareSeries)] {
		to.withLabels(t.Policy, t.Rule, t.Limit, t.Key, t.Tenant).metric("fair_share",
			"How much of a fair limit a tenant may use, in hits per window or concurrency slots. Each node reports the 20 tenants "+
				"that it denied most in the last minute for exceeding their share.",
			t.Share, "policy", "rule", "limit", "key", "tenant")
	}
}
