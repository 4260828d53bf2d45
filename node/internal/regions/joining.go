package regions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// The first merge of two tables of records could change a running region: the other one may have been tried out
// with pushes and blocks. So before a link comes up, it compares both regions' profiles. It sends nothing until the
// verdict (group.go) allows that.

// A profile is what another region must know of this one.
type profile struct {
	Outline
	Region string `json:"region,omitempty"`
	// Since is when the first member of the region's group began to serve, in Unix seconds, if that was asked for.
	Since int64 `json:"since,omitempty"`
	// Rules has the limits of each rule that regions count together, by POLICY/RULE.
	Rules map[string]string `json:"rules,omitempty"`
	// Parts has all else in the policies that decides shared limits.
	Parts map[string]inspect.Part `json:"parts,omitempty"`
	// Others has the third regions that respond to this one, if that was asked for.
	Others []profile `json:"others,omitempty"`
	// Admits says that an operator has consented to a first join with the region that asks.
	Admits bool `json:"admits,omitempty"`
	// HasRetired says that the region that asks is retired here, so that its return is a first join.
	HasRetired bool `json:"has_retired,omitempty"`
}

type profileRequest struct {
	// Changes is how many of them to list.
	Changes int `json:"changes,omitempty"`
	// RulesOnly leaves out the rest, which takes a pass over all records.
	RulesOnly bool `json:"rules_only,omitempty"`
	// Since asks for profile.Since, which takes a query to all nodes.
	Since bool `json:"since,omitempty"`
	// Others asks for profile.Others, which takes a call to each of them.
	Others bool `json:"others,omitempty"`
	// FetchedRows asks for the content of tables from URLs in profile.Parts.
	FetchedRows bool `json:"fetched_rows,omitempty"`
}

// maxListedChanges bounds the records that a comparison shows.
const maxListedChanges = 1000

// profileFor returns this region's profile for another one.
func (s *Service) profileFor(region string, q *profileRequest) (profile, error) {
	p := profile{Rules: s.config.SharedRules(), Parts: s.config.Parts(q.FetchedRows)}
	known := s.config.Manager.State()
	if q.RulesOnly {
		return p, nil
	}
	p.Outline = outlineOf(known, min(max(q.Changes, 0), maxListedChanges))
	p.Admits = known.Facts.IsAdmitted(region, time.Now())
	group := known.Facts.Memberships()
	p.HasRetired = !group[region].Retired.IsZero()
	if !q.Since {
		return p, nil
	}
	since, isKnown := s.history.Since(s.running)
	if !isKnown {
		return p, fmt.Errorf("the age of region %s is not known until all its nodes respond with their usage history", s.config.Region)
	}
	p.Since = since
	for name, member := range group {
		if name != s.config.Region {
			p.Since = min(p.Since, member.Joined.Unix())
		}
	}
	if q.Others {
		p.Others = s.survey(region)
	}
	return p, nil
}

// survey returns the groups of the other regions that respond, except for one region.
func (s *Service) survey(except string) []profile {
	all := make([]profile, len(s.links))
	wait.All(len(s.links), len(s.links), func(i int) {
		var p profile
		if l := s.links[i]; l.Name != except && l.callJSON(s.running, profileRoute, &profileRequest{Since: true}, &p, surveyTimeout) == nil {
			all[i] = profile{Region: l.Name, Outline: p.Outline, Since: p.Since}
		}
	})
	return slices.DeleteFunc(all, func(p profile) bool { return p.Region == "" })
}

// profiles returns that of this region and of the link's.
func (l *link) profiles(ctx context.Context, q profileRequest) (here, there profile, err error) {
	var ownErr error
	var own sync.WaitGroup
	own.Go(func() { here, ownErr = l.service.profileFor(l.Name, &q) })
	err = l.callJSON(ctx, profileRoute, &q, &there, callTimeout)
	own.Wait()
	return here, there, cmp.Or(err, ownErr)
}

// profilesToJudge is profiles, with the costly fields if the verdict may depend on them.
func (l *link) profilesToJudge(ctx context.Context, q profileRequest) (here, there profile, err error) {
	here, there, err = l.profiles(ctx, q)
	mayBringChanges := here.hasChanges() || there.hasChanges() || len(l.service.links) > 1
	if err != nil || !isFirstJoin(&here, &there) || !mayBringChanges {
		return here, there, err
	}
	q.Since = true
	q.Others = true
	return l.profiles(ctx, q)
}

// checkJoin returns an error unless the tables of both regions may be merged.
func (l *link) checkJoin() error {
	for isSecondLook := false; ; isSecondLook = true {
		here, there, err := l.profilesToJudge(l.service.running, profileRequest{})
		if err != nil {
			return err
		}
		v, third := judge(&here, &there)
		isAllowed := v == mayMerge || (v == mayMergeSoon && isSecondLook)
		l.mayMerge.Store(isAllowed)
		if since, isKnown := there.StartOf(l.Name); isKnown && !isAllowed {
			l.service.history.SeeRegion(l.Name, since)
		}
		switch {
		case isAllowed:
			return nil
		case v == needsConsent:
			return fmt.Errorf("the first join would change the overrides, blocks or pushed policies of a running region: "+
				"see stint region compare, and consent with stint region join %s", l.Name)
		case v == awaitsOlder:
			return errors.New(describeWait(third))
		case !l.service.sleep(secondLookAfter):
			return l.service.running.Err()
		}
	}
}

func describeWait(older string) string {
	return fmt.Sprintf("the first join waits until one of both regions has joined %.64s, which is older: see stint region compare there", older)
}
