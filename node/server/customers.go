package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/customer"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// openCustomers makes the page for customers, if there is to be one.
func (s *Server) openCustomers() {
	if s.c.CustomerPages != "" {
		s.doors.customers = customer.New(customer.Config{Sealer: s.auth, Revocation: s.records.revocation, Epoch: s.linkEpoch, Limits: s.limitsOf, History: s.History, Log: s.logger("doors")})
	}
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
	l := customer.Link{Key: key, Ends: ends, Revocation: max(s.records.revocation(key), table.LinkEpoch()), InEpoch: true}
	return fmt.Sprintf("%s%s?link=%s", strings.TrimRight(s.c.CustomerPages, "/"), customer.Path, l.Seal(s.auth)), nil
}

// limitsOf returns how the limits of a key stand, and whether an operator has blocked it. Of shadow
// limits it names only the rule.
func (s *Server) limitsOf(key string) (limits []customer.Limit, blocked bool) {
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

func (s *Server) customerLimits(n *policy.Named) (limits []customer.Limit) {
	var peeks []transport.Check
	for _, c := range n.Own {
		l := &c.Limits[0]
		rule := usage.Rule{Policy: l.Policy, Rule: l.Rule}
		switch terms := n.Terms.Of(&c); {
		case l.Shadow:
			limits = append(limits, customer.Limit{Rule: rule, Shadow: true})
		case l.Text == transport.Blocked:
			limits = append(limits, customer.Limit{Rule: rule, Limit: l.Text, Words: l.Text})
		case l.Count > 0:
			c.Hits = terms.Cost
			peeks = append(peeks, c)
		}
	}
	for i, d := range transport.Peek(s.node, peeks, time.Now().Add(transport.DefaultTimeout)) {
		if d.By < 0 {
			continue
		}
		l, terms := &peeks[i].Limits[0], n.Terms.Of(&peeks[i])
		limit := customer.Limit{
			Rule:    usage.Rule{Policy: l.Policy, Rule: l.Rule},
			Limit:   l.Text,
			Words:   policy.LimitWords(l.Limit),
			Most:    d.Limit,
			Used:    d.Current,
			Left:    d.Remaining,
			AtMost:  terms.DependsOn != "",
			RetryMS: int64((d.Retry + time.Millisecond - 1) / time.Millisecond),
		}
		if l.Unit == bucket.Hits && terms.Cost > 1 {
			limit.Cost = terms.Cost
		}
		limits = append(limits, limit)
	}
	return limits
}
