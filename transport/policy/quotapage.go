package policy

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file implements `quota_page`: a path at which the integration itself returns the caller's
// usage. Requests for it are not counted.

// ShowsQuota reports whether r is a request for the policy's quota_page.
func (p *Policy) ShowsQuota(r *request.Request) bool {
	page := p.QuotaPath()
	if page == "" || (r.Method != http.MethodGet && r.Method != http.MethodHead) {
		return false
	}
	path, _, _ := strings.Cut(r.URI, "?")
	alias, _, _ := strings.Cut(request.AliasOf(r), "?")
	return path == page || alias == page
}

// maxQuotaRules bounds the work per request, because requests for the page are not rate limited.
const maxQuotaRules = 64

// ReadQuota returns the JSON body of the quota page for the caller of r, and spends nothing. It
// returns nil if the state of a limit is unavailable.
func (p *Policy) ReadQuota(c transport.Checker, r *request.Request, now bucket.Instant, deadline time.Time) []byte {
	checks, terms, blocked := p.quota(r, now)
	peeks := transport.Request{Checks: checks, Deadline: deadline}
	if len(checks) > 0 {
		c.Check(&peeks)
	}
	return p.renderQuota(checks, peeks.Decisions, terms, blocked)
}

// quota returns one peek for each rule that counts the caller of r, regardless of path. It omits
// shadow rules, and rules whose key is absent from r.
func (p *Policy) quota(r *request.Request, now bucket.Instant) (checks []transport.Check, terms RuleTerms, blocked bool) {
	var plan Plan
	plan.Begin(p, r, 1)
	defer plan.Lookup().End()
	plan.Lookup().Now = now
	plan.Lookup().KeepCallerOnly()
	for _, v := range plan.Views(now) {
		isUnlimited := len(v.Check.Limits) == 0 || v.Check.Limits[0].IsUnlimited()
		if v.Rule.Shadow || isUnlimited || len(checks) == maxQuotaRules {
			continue
		}
		peek := v.Check
		peek.Hits = 0
		peek.Value = 0
		peek.Each = true
		checks, terms = append(checks, peek), append(terms, v.Terms)
	}
	return checks, terms, plan.BlockedKey() != nil
}

// A quotaEntry is the state of one limit, with the field names of /v1/check.
type quotaEntry struct {
	Rule        string   `json:"rule"`
	Match       []string `json:"match,omitempty"` // omitted if the rule matches every request
	Per         string   `json:"per,omitempty"`   // omitted if the rule counts requests
	Conditional bool     `json:"conditional,omitempty"`
	By          string   `json:"by"`
	Limit       uint32   `json:"limit"`
	Remaining   uint32   `json:"remaining"`
	Current     uint64   `json:"current"`
	ResetMs     int64    `json:"reset_ms"`
	Cost        int64    `json:"cost,omitempty"` // omitted if it is 1
}

func (p *Policy) renderQuota(checks []transport.Check, decisions []transport.Decision, terms RuleTerms, blocked bool) []byte {
	entries := []quotaEntry{}
	for i := range checks {
		states := decisions[i].Each
		if len(states) != len(checks[i].Limits) {
			return nil
		}
		of := terms.Of(&checks[i])
		for k, l := range checks[i].Limits {
			s := states[k]
			line := quotaEntry{
				Rule:        l.Rule,
				Match:       yamlfile.TextsOf(p.RuleNamed(l.Rule).Patterns, (*pattern.Pattern).Public),
				Conditional: of.Conditional || of.DependsOn != "",
				By:          l.Text,
				Limit:       s.Limit,
				Remaining:   s.Remaining,
				Current:     s.Current,
				ResetMs:     s.Reset.Milliseconds(),
			}
			switch {
			case l.IsBlock():
				line.Limit, line.Remaining = 0, 0
			case l.Unit == bucket.Hits && of.Cost > 1:
				line.Cost = of.Cost
			}
			if per := p.RuleNamed(l.Rule).Per; per != spec.PerRequest {
				line.Per = per.String()
			}
			if blocked {
				line.Remaining = 0
			}
			entries = append(entries, line)
		}
	}
	page, _ := json.Marshal(struct {
		Blocked bool         `json:"blocked,omitempty"`
		Limits  []quotaEntry `json:"limits"`
	}{blocked, entries})
	return append(page, '\n')
}
