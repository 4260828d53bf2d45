package regions

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// The first merge of two tables of records could change a running region: the other one may have been tried out
// with pushes and blocks. So before a link comes up, it compares both regions' profiles. Each side comes to the
// same verdict, and sends nothing while that needs an operator's consent.

// A profile is what another region must know of this one.
type profile struct {
	overrides.Outline
	// Since is when the region began to serve, in Unix seconds, if that was asked for.
	Since int64 `json:"since,omitempty"`
	// Rules has the limits of each rule that regions count together, by POLICY/RULE.
	Rules map[string]string `json:"rules,omitempty"`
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
}

// maxListedChanges bounds the records that a comparison shows.
const maxListedChanges = 1000

// profileFor returns this region's profile for another one.
func (s *Service) profileFor(region string, q *profileRequest) (profile, error) {
	p, table := profile{Rules: s.config.SharedRules()}, s.config.Manager.Table()
	if q.RulesOnly {
		return p, nil
	}
	p.Outline = table.Outline(min(max(q.Changes, 0), maxListedChanges))
	p.Admits = table.IsAdmitted(region, time.Now())
	p.HasRetired = !table.Memberships()[region].Retired.IsZero()
	if !q.Since {
		return p, nil
	}
	since, isKnown := s.history.Since(s.running)
	if !isKnown {
		return p, fmt.Errorf("the age of region %s is not known until all its nodes respond with their usage history", s.config.Region)
	}
	p.Since = since
	return p, nil
}

// profiles returns that of this region and of the link's.
func (l *link) profiles(ctx context.Context, q *profileRequest) (here, there profile, err error) {
	if err := l.callJSON(ctx, profileRoute, q, &there, callTimeout); err != nil {
		return here, there, err
	}
	here, err = l.service.profileFor(l.Name, q)
	if err == nil && !q.Since && needsConsent(&here, &there) { // their ages may say otherwise
		return l.profiles(ctx, &profileRequest{Changes: q.Changes, Since: true})
	}
	return here, there, err
}

// needsConsent reports whether a merge is the first one, and would bring records into the older region.
func needsConsent(a, b *profile) bool {
	wereMerged := slices.ContainsFunc(a.Joins, func(key string) bool { return slices.Contains(b.Joins, key) })
	isReturn := a.HasRetired || b.HasRetired
	changes := func(from, to *profile) bool { return from.Count > 0 && to.Since <= from.Since }
	return (!wereMerged || isReturn) && !a.Admits && !b.Admits && (changes(a, b) || changes(b, a))
}

// checkJoin returns an error unless the tables of both regions may be merged.
func (l *link) checkJoin() error {
	here, there, err := l.profiles(l.service.running, &profileRequest{})
	switch {
	case err != nil:
		return err
	case needsConsent(&here, &there):
		l.mayMerge.Store(false)
		return fmt.Errorf("the first join would change the overrides, blocks or pushed policies of a running region: "+
			"see stint region compare, and consent with stint region join %s", l.Name)
	}
	l.mayMerge.Store(true)
	return nil
}

// recordJoins tells all regions that this one has a usage history from now on: at its first start, and if it
// is connected again after it was retired.
func (s *Service) recordJoins() {
	if !wait.Until(s.running, sendInterval, s.hasStarted) {
		return
	}
	region, table := s.config.Region, s.config.Manager.Table()
	if _, isKnown := table.Memberships()[region]; !isKnown {
		s.recordJoin()
	}
	wait.Until(s.running, heartbeatInterval, func() bool {
		if table.IsRetired(region) && slices.ContainsFunc(s.links, (*link).isConnected) && !table.Memberships()[region].Retired.IsZero() {
			s.recordJoin()
		}
		return false
	})
}

func (s *Service) recordJoin() {
	// The key is new, because a region that has lost everything must not replace its first record.
	key := fmt.Sprintf("%s/%s/%d", s.config.Region, s.ownRun(), time.Now().Unix())
	if _, err := s.config.Manager.Put(overrides.Record{Kind: overrides.RegionJoined, Key: key, Region: s.config.Region}); err != nil {
		s.config.Log.Error("cannot record that the region has joined", "error", err)
	}
}
