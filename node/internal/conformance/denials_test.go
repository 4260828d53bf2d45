package conformance

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/conformance/model"
	"github.com/stint-limiter/stint/transport"
)

// checkDenials compares each denial that a caller has received with what explain reports for every key of its request.
func (r *run) checkDenials() error {
	if r.model.Undetermined != "" {
		return nil
	}
	for _, c := range r.clusters {
		if c.isTwin {
			continue
		}
		views := denialViews{cluster: c, policy: r.policy, byKey: map[string]*denialView{}}
		if err := views.check(r.model.Denials()); err != nil {
			return fmt.Errorf("%s: denials: %w", c.name, err)
		}
	}
	return nil
}

type denialViews struct {
	cluster *cluster
	policy  *model.Policy
	byKey   map[string]*denialView
}

// A denialView is what explain reports for one key under the scenario's policy.
type denialView struct {
	key    string // as the nodes spell it
	causes []adminapi.DenialCause
}

// canBeNamed is false for a key with an unreadable value, and for the pattern of a descriptor, which names a group.
func canBeNamed(c model.Caller) bool { return !strings.ContainsAny(c.String(), "?*") }

// of asks each node in turn.
func (v *denialViews) of(c model.Caller) (*denialView, error) {
	key := c.String()
	if len(c) == 0 {
		key = "everyone"
	}
	if view := v.byKey[key]; view != nil {
		return view, nil
	}
	var got adminapi.Explanation
	if err := v.cluster.node(len(v.byKey)).callAdmin(http.MethodGet, "/v1/explain?key="+url.QueryEscape(key), nil, &got); err != nil {
		return nil, err
	}
	view := &denialView{key: got.Caller}
	isOfEarlierScenario := func(cause adminapi.DenialCause) bool { return cause.Policy != v.policy.Name }
	for _, reported := range got.Denials.Callers {
		causes := slices.DeleteFunc(reported.Causes, isOfEarlierScenario)
		// The entries of a descriptor may also be read as another caller, so the exact key wins.
		if len(causes) > 0 && (reported.Key == key || reported.Key == view.key) {
			view.key, view.causes = reported.Key, causes
		}
	}
	v.byKey[key] = view
	return view, nil
}

func (v *denialViews) check(denials []model.Denial) error {
	received := map[*denialView]int64{}
	var unspecified int64
	for _, denial := range denials {
		if denial.IsUnspecified {
			unspecified++
		}
		var ofRequest []*denialView
		for _, c := range denial.Callers {
			if !canBeNamed(c) {
				continue
			}
			view, err := v.of(c)
			if err != nil {
				return err
			}
			if slices.Contains(ofRequest, view) {
				continue
			}
			ofRequest = append(ofRequest, view)
			received[view]++
			if err := v.checkReported(view, denial); err != nil {
				return err
			}
		}
	}
	for view, want := range received {
		var got int64
		for _, cause := range view.causes {
			for _, span := range cause.Spans {
				got += span.Denied - span.Repeats
			}
		}
		if got < want || got > want+unspecified {
			return fmt.Errorf("%s has %d denials, want %d and up to %d blocked or undecided: %+v", view.key, got, want, unspecified, view.causes)
		}
	}
	return nil
}

// checkReported returns an error unless a view has the time, the rule, the limit and the key of a denial.
func (v *denialViews) checkReported(view *denialView, denial model.Denial) error {
	at := denial.At.UnixMilli()
	covers := func(s adminapi.DenialSpan) bool { return s.From <= at && at <= s.To }
	for _, want := range denial.Causes {
		isKey := func(string) bool { return true }
		if canBeNamed(want.Caller) {
			denying, err := v.of(want.Caller)
			if err != nil {
				return err
			}
			isKey = func(key string) bool { return key == denying.key }
		}
		isCause := func(got adminapi.DenialCause) bool {
			hasLimit := isLimit(got.Limit, want.Limit) || (want.Limit.Count == 0 && got.Reason == "block")
			if want.IsRefusal {
				hasLimit = got.Limit == transport.UnreadableCost
			}
			return got.Rule.Rule == want.Rule.Name && isKey(got.Key) && hasLimit && slices.ContainsFunc(got.Spans, covers)
		}
		if slices.ContainsFunc(view.causes, isCause) {
			return nil
		}
	}
	var wanted []string
	for _, c := range denial.Causes {
		wanted = append(wanted, fmt.Sprintf("%s under %s by %s", c.Limit, c.Rule.Name, c.Caller))
	}
	return fmt.Errorf("%s has the causes %+v, want one at %d of %q", view.key, view.causes, at, wanted)
}
