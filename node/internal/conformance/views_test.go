package conformance

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/conformance/model"
	"github.com/stint-limiter/stint/node/internal/conformance/scenario"
	"github.com/stint-limiter/stint/node/internal/portal"
	"github.com/stint-limiter/stint/node/server"
)

// checkViews compares what the views show for a caller with the model's state for its next request.
func (r *run) checkViews(send *scenario.Send, nodeIndex int) error {
	if len(send.Request.Descriptors) > 0 {
		return nil
	}
	states, isBlocked := r.model.Peek(send.Request, model.Middleware, time.Now())
	for _, c := range r.clusters {
		if c.isTwin {
			continue
		}
		n := c.node(nodeIndex)
		if err := r.checkQuotaPage(n, send); err != nil {
			return fmt.Errorf("%s: quota page: %w", c.name, err)
		}
		for _, state := range states {
			// Neither a blocked rule nor an unclear key has a counter that a command can name.
			if isBlocked || state.Limit.Count == 0 || strings.Contains(state.Caller.String(), "?") || len(state.Caller) == 0 {
				continue
			}
			if !isKnownFromKey(state) && state.Limit.Algorithm == model.TokenBucket {
				continue // without the rate, not even what is spent is known
			}
			r.totals.views++
			if err := n.checkExplain(r.policy, state); err != nil {
				return fmt.Errorf("%s: explain %s: %w", c.name, state.Caller, err)
			}
			if state.Used == 0 || len(c.nodes) == 1 {
				continue // the page is costly, because it has a month of usage
			}
			if err := n.checkCustomerPage(r.policy, state); err != nil {
				return fmt.Errorf("%s: customer page of %s: %w", c.name, state.Caller, err)
			}
		}
	}
	return nil
}

// isLimit reports whether a view's text is about the counter of a limit.
func isLimit(text string, limit model.Limit) bool {
	if limit.Unit == model.Concurrent {
		return strings.Contains(text, "concurrent")
	}
	rate, rest, _ := strings.Cut(text, " ")
	_, window, _ := strings.Cut(rate, "/")
	isNamed := func(word string) bool { return word == "" || strings.Contains(rest, word) }
	return window == limit.WindowName() && isNamed(string(limit.Algorithm)) && isNamed(string(limit.Unit))
}

// isUsed reports whether a view shows what is spent. With count_denied, it adds the denied requests.
func isUsed(p *model.Policy, shown uint64, state model.State) bool {
	return int64(shown) == state.Used || (p.CountDenied && int64(shown) > state.Used)
}

// isKnownFromKey reports whether the limit is the same for all requests of a caller.
func isKnownFromKey(state model.State) bool { return state.Rule.Quota == nil }

// explainedKey returns the key that asks explain about a state. Under a distinct limit it has the
// request's value too, unless that is unreadable.
func explainedKey(state model.State) (key string, knowsValue bool) {
	switch {
	case state.Limit.Unit != model.Distinct || model.Fields(state.Caller).Get(state.Limit.Of) != "":
		return state.Caller.String(), true
	case state.Value == "?":
		return state.Caller.String(), false
	}
	return append(slices.Clone(state.Caller), model.Field{Name: state.Limit.Of, Value: state.Value}).String(), true
}

func (n *node) checkExplain(p *model.Policy, want model.State) error {
	key, knowsValue := explainedKey(want)
	var got adminapi.Explanation
	if err := n.callAdmin(http.MethodGet, "/v1/explain?key="+url.QueryEscape(key), nil, &got); err != nil {
		return err
	}
	for _, row := range got.Limits {
		if row.Rule != want.Rule.Name || !isLimit(row.Limit, want.Limit) || !isUsed(p, row.Spent, want) {
			continue
		}
		knowsVerdict := (want.Rule.Cost == nil || want.Rule.Cost.Hits > 0) && knowsValue // the cost may depend on the request
		if !isKnownFromKey(want) || (int64(row.Remaining) == want.Remaining && (!knowsVerdict || row.Allowed != want.Denies)) {
			return nil
		}
	}
	if want.Used == 0 && (!want.Denies || want.Never || !isKnownFromKey(want)) {
		return nil // it omits limits under which nothing is spent
	}
	return fmt.Errorf("the rows are %+v, want one with %s", got.Limits, describeState(want))
}

func (n *node) checkCustomerPage(p *model.Policy, want model.State) error {
	var link struct{ URL string }
	if err := n.callAdmin(http.MethodPut, "/v1/links", map[string]any{"key": want.Caller.String()}, &link); err != nil {
		return err
	}
	var got portal.Page
	target := strings.TrimPrefix(link.URL, customerPages) + "&format=json"
	if err := n.call(server.DefaultPort, http.MethodGet, target, nil, &got); err != nil {
		return err
	}
	for _, rule := range got.Rules {
		for _, row := range rule.Limits {
			isRow := rule.Name == want.Rule.Name && isLimit(row.Limit, want.Limit) && isUsed(p, row.Used, want)
			if isRow && (!isKnownFromKey(want) || int64(row.Left) == want.Remaining) {
				return nil
			}
		}
	}
	for i := range got.Rules {
		got.Rules[i].Hours, got.Rules[i].Days = nil, nil
	}
	return fmt.Errorf("the rules are %+v, want a limit with %s", got.Rules, describeState(want))
}

type quotaRow struct {
	Rule, By         string
	Limit, Remaining int64
}

func (r *run) checkQuotaPage(n *node, send *scenario.Send) error {
	if r.policy.QuotaPage == "" || (send.Via != model.Proxy && send.Via != model.Middleware && send.Via != model.BeginEnd) {
		return nil
	}
	next := r.policy.KnownToQuotaPage(send.Request, send.Via)
	states, isBlocked := r.model.Peek(next, send.Via, time.Now())
	page := model.Request{Method: "GET", Host: next.Host, Path: r.policy.QuotaPage, Peer: next.Peer, Headers: send.Request.Headers, Cookies: next.Cookies}
	page.Certificate = next.Certificate
	page.HasCallback, page.Supplied, page.Undefined, page.LeftOut = next.HasCallback, next.Supplied, next.Undefined, next.LeftOut
	response, err := n.send(r.policy, page, send.Via, "", delivery{})
	var got struct {
		Limits  []quotaRow
		Blocked bool
	}
	if err := cmp.Or(err, json.Unmarshal([]byte(response.Body), &got)); err != nil {
		return fmt.Errorf("%w in %+v", err, response)
	}
	if got.Blocked != isBlocked {
		return fmt.Errorf("blocked is %v, want %v", got.Blocked, isBlocked)
	}
	for _, want := range states {
		if isBlocked {
			want.Remaining = 0
		}
		isShown := slices.ContainsFunc(got.Limits, func(row quotaRow) bool {
			isFairRow := want.Rule.Fair != nil && row.Remaining <= want.Remaining
			return row.Rule == want.Rule.Name && row.Limit == want.Limit.Size() && (row.Remaining == want.Remaining || isFairRow)
		})
		isKeyedByPath := model.Fields(want.Caller).Get("item") != ""
		if !isShown && !isKeyedByPath {
			return fmt.Errorf("the rows are %+v, want one with %s", got.Limits, describeState(want))
		}
		r.totals.views++
	}
	return nil
}

func describeState(s model.State) string {
	return fmt.Sprintf("rule %s, limit %s, %d spent, %d remaining, denies: %v", s.Rule.Name, s.Limit, s.Used, s.Remaining, s.Denies)
}
