package admin

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

func (a *api) compareRegions(r *http.Request) (any, error) {
	all := adminapi.RegionComparisons{Regions: []adminapi.RegionComparison{}}
	if a.Regions() != nil {
		all.Regions = a.CompareRegions(r.Context())
	}
	return all, nil
}

// consentLife is short, so that the consent does not cover a later cluster of the same name.
const consentLife = 10 * time.Minute

// admitRegion consents to the first join with the region that is the request's key.
func (a *api) admitRegion(r *http.Request) (any, error) {
	o, err := readChangeRequest(r)
	if err != nil {
		return nil, err
	}
	if a.Regions().Link(o.Key) == nil {
		return nil, problem(http.StatusConflict, fmt.Sprintf("%.64q is not another region in the --regions of this node", o.Key))
	}
	result, err := a.Store.Write(facts.NewAdmission(o.Key, facts.Order{Author: o.Author, Reason: o.Reason}, time.Now().Add(consentLife)))
	return adminapi.Revoked{Key: o.Key, Missed: withoutRegion(result.Missed, o.Key)}, err
}

// retireRegion returns the handler that retires the region that is the request's key, or takes that back.
func (a *api) retireRegion(undo bool) jsonHandler {
	return func(r *http.Request) (any, error) {
		o, err := readChangeRequest(r)
		if err == nil && !undo {
			err = a.checkRetirement(o.Key)
		}
		if err != nil {
			return nil, err
		}
		result, err := a.Store.Write(facts.NewRetirement(o.Key, facts.Order{Author: o.Author, Reason: o.Reason, IsUndo: undo}))
		if errors.Is(err, replica.ErrNone) {
			err = problem(http.StatusConflict, fmt.Sprintf("region %.64q is not retired", o.Key))
		}
		if result.Newer != nil && result.Newer.Meta().Removed != undo {
			err = problem(http.StatusConflict, "not applied: another operator made the opposite change at the same time")
		}
		response := adminapi.Revoked{Key: o.Key, Missed: withoutRegion(result.Missed, o.Key)}
		if !undo && a.Regions().Link(o.Key) != nil {
			response.Note = "remove it from --regions on all nodes, which still queue their hits for it"
		}
		return response, err
	}
}

func (a *api) checkRetirement(name string) error {
	var known map[string]facts.Membership
	if a.Memberships != nil {
		known = a.Memberships()
	}
	why := ""
	m, isKnown := known[name]
	switch link := a.Regions().Link(name); {
	case len(known) == 0:
		why = "this cluster has never been joined with other regions"
	case !isKnown:
		why = "the regions that have joined are " + strings.Join(slices.Sorted(maps.Keys(known)), ", ")
	case name == a.Regions().Name():
		why = "it is the region of this node; use a node of another one"
	case !m.Retired.IsZero():
		why = "it has been retired since " + m.Retired.UTC().Format(time.RFC3339)
	case link != nil && link.State != adminapi.RegionUnreachable:
		why = "it still responds; report its usage, and then stop it"
	default:
		return nil
	}
	return problem(http.StatusConflict, fmt.Sprintf("cannot retire region %.64q: %s", name, why))
}

// withoutRegion leaves out a region that the change is about, and that nobody expects it to reach.
func withoutRegion(missed []string, region string) []string {
	return slices.DeleteFunc(append([]string{}, missed...), func(name string) bool { return name == "region "+region })
}
