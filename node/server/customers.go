package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/portal"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// openCustomers makes the page for customers, if there is to be one.
func (s *Server) openCustomers() {
	if s.c.CustomerPages != "" {
		s.doors.customers = portal.New(portal.Config{Sealer: s.auth, Revocation: s.records.revocation, Epoch: s.linkEpoch, Limits: s.limitsOf, Labels: s.labelsOf, History: s.History, Log: s.logger("doors")})
	}
}

func (s *Server) labelsOf(policyName, key string) policy.Labels {
	for _, p := range s.policies.All() {
		if p.Name == policyName {
			return p.LabelsFor(key)
		}
	}
	return policy.Labels{}
}

func (s *Server) linkEpoch() (stamp int64, synchronized bool) {
	synchronized = s.c.NoNetwork || s.steerer.synchronized.Load()
	return s.steerer.table.LinkEpoch(), synchronized
}

// customerLink returns a link to the page of a customer's key.
func (s *Server) customerLink(key string, ends time.Time) (string, error) {
	if s.doors.customers == nil {
		return "", errors.New("customer pages are disabled: start the nodes with --customer-pages URL")
	}
	table := s.steerer.table
	var err error
	s.linkEpochOnce.Do(func() {
		if table.LinkEpoch() == 0 {
			_, err = s.steerer.Put(table.NewLinkEpoch())
		}
	})
	if err != nil {
		return "", err
	}
	l := portal.Link{Key: key, Ends: ends, Revocation: max(s.records.revocation(key), table.LinkEpoch()), InEpoch: true}
	return fmt.Sprintf("%s%s?link=%s", strings.TrimRight(s.c.CustomerPages, "/"), portal.Path, l.Seal(s.auth)), nil
}

// limitsOf returns how the limits of a key stand, and whether an operator has blocked it. Of shadow
// limits it names only the rule.
func (s *Server) limitsOf(key string) (limits []portal.Limit, blocked bool) {
	_, block := s.steerer.Find(key)
	blocked = block != nil
	for _, n := range s.doors.callers(key) {
		if slices.Contains(n.Keys, key) {
			limits = append(limits, s.customerLimits(&n)...)
			blocked = blocked || n.BlockedBy != ""
		}
	}
	for i := range limits {
		if blocked {
			limits[i].Left = 0
		}
	}
	return limits, blocked
}

func (s *Server) customerLimits(n *policy.Named) (limits []portal.Limit) {
	var peeks []transport.Check
	for _, c := range n.Own {
		l := &c.Limits[0]
		rule := usage.Rule{Policy: l.Policy, Rule: l.Rule}
		switch terms := n.Terms.Of(&c); {
		case l.Shadow:
			limits = append(limits, portal.Limit{Rule: rule, Shadow: true})
		case l.Text == transport.Blocked:
			limits = append(limits, portal.Limit{Rule: rule, Limit: l.Text, Conditional: terms.Conditional})
		case l.Count > 0:
			c.Hits = terms.Cost
			peeks = append(peeks, c)
		}
	}
	decisions := transport.Peek(s.node, peeks, time.Now().Add(transport.DefaultTimeout))
	now := time.Now()
	for i, d := range decisions {
		if d.By < 0 {
			continue
		}
		l, terms := &peeks[i].Limits[0], n.Terms.Of(&peeks[i])
		limit := portal.Limit{
			Rule:        usage.Rule{Policy: l.Policy, Rule: l.Rule},
			Limit:       l.Text,
			Parsed:      l.Limit,
			ResetsAt:    resetTime(l, &d, terms.UnknownRenewal, now),
			Conditional: terms.Conditional,
			Most:        d.Limit,
			Used:        d.Current,
			Left:        d.Remaining,
			AtMost:      terms.DependsOn != "",
			RetryMS:     int64((d.Retry + time.Millisecond - 1) / time.Millisecond),
		}
		if l.Unit == bucket.Hits && terms.Cost > 1 {
			limit.Cost = terms.Cost
		}
		limits = append(limits, limit)
	}
	return limits
}

// resetTime returns when the count of a limit returns to zero, or the zero time if that is not
// known. Sliding windows and token buckets recover gradually, so they have no such time.
func resetTime(l *transport.Limit, d *transport.Decision, unknownRenewal bool, now time.Time) time.Time {
	// The counter knows its end, which stays when the billing day or the time zone changes.
	isCounting := d.Reset > 0 && !d.LockedOut && !d.Blocked
	switch {
	case l.Algorithm == bucket.FixedWindow && isCounting && l.Window.Longest()%time.Minute == 0:
		return now.Add(d.Reset).UTC().Round(time.Minute) // removes the round trip to the holder
	case isCounting && (l.Algorithm == bucket.FixedWindow || l.Algorithm == bucket.FirstHitWindow):
		return now.Add(d.Reset).UTC().Round(time.Second)
	case l.Algorithm == bucket.FixedWindow && !(unknownRenewal && l.IsMonthly()):
		_, end := l.Aligned(now)
		return end.UTC()
	}
	return time.Time{}
}
