package admission

import (
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/machine"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// A SavedCall is a running call for another process: see [Call.Save] and [Driver.Resume]. It has all that
// the settlement and the record need, and no policy. Nodes send and store it as JSON, so its names are fixed.
type SavedCall struct {
	Progress    machine.Progress `json:"progress"`
	Status      int              `json:"status,omitempty"`
	DecidedAt   time.Time        `json:"decided_at"`
	IsAnnounced bool             `json:"announced,omitempty"`
	Checks      []savedCheck     `json:"checks"`
	// Settlements are those that were made when the response started.
	Settlements  []savedCheck         `json:"settlements,omitempty"`
	Unlimited    []lifetime.Unlimited `json:"unlimited,omitempty"`
	Reservations []savedReservation   `json:"reservations"`
	Body         work.Body            `json:"body"`
	Assumptions  lifetime.Assumptions `json:"assumptions,omitempty"`
}

type savedCheck struct {
	Key         []byte             `json:"key"`
	Columns     []byte             `json:"columns,omitempty"`
	Caller      uint16             `json:"caller,omitempty"`
	Limits      []savedLimit       `json:"limits"`
	Hits        int64              `json:"hits"`
	Op          bucket.Op          `json:"op"`
	Job         bucket.JobID       `json:"job,omitempty"`
	Value       bucket.JobID       `json:"value,omitempty"`
	Refundable  bucket.Refundable  `json:"refundable,omitempty"`
	Renewer     bucket.Renewer     `json:"renewer,omitempty"`
	Unavailable transport.Mode     `json:"unavailable,omitempty"`
	OnSplit     transport.OnSplit  `json:"on_split,omitempty"`
	Tenant      *transport.Tenant  `json:"tenant,omitempty"`
	Decision    transport.Decision `json:"decision"`
}

type savedLimit struct {
	Limit       string `json:"limit"`
	Text        string `json:"text"`
	Policy      string `json:"policy"`
	Rule        string `json:"rule"`
	Scope       uint64 `json:"scope"`
	PolicyZone  string `json:"policy_zone,omitempty"`
	BillingDay  uint8  `json:"billing_day,omitempty"`
	Shadow      bool   `json:"shadow,omitempty"`
	CountDenied bool   `json:"count_denied,omitempty"`
	Shared      bool   `json:"shared,omitempty"`
}

type savedReservation struct {
	Check    int               `json:"check"` // its index
	Estimate int64             `json:"estimate"`
	Decided  bool              `json:"decided,omitempty"`
	Shadowed uint64            `json:"shadowed,omitempty"`
	Outcomes *cost.Outcomes    `json:"outcomes"`
	Meter    *cost.SavedReader `json:"meter,omitempty"`
	Upload   *cost.SavedUpload `json:"upload,omitempty"`
	Spelling *work.Spelling    `json:"spelling,omitempty"`
	Result   work.Result       `json:"result,omitzero"`
}

// Save returns the state of a running call that has Work. It is valid until the call changes.
func (c *Call) Save() *SavedCall {
	o := &c.outcome
	s := &SavedCall{
		Progress: c.life.machine.Progress(), Status: o.status, DecidedAt: c.life.triedAt, IsAnnounced: o.isAnnounced, Body: *c.Work.Body(),
		Checks: saveChecks(c.round.Checks, c.round.Decisions), Settlements: saveChecks(o.settlements, o.settled),
		Assumptions: c.round.assumptions,
	}
	for _, plan := range c.round.unlimited {
		s.Unlimited = append(s.Unlimited, plan.uses...)
	}
	for _, r := range c.Work.Reservations() {
		saved := savedReservation{Check: r.Index, Estimate: r.Estimate, Decided: r.Decided, Shadowed: r.Shadowed, Result: r.Result}
		saved.Outcomes, saved.Spelling = r.Outcomes.(*cost.Outcomes), r.Spelling
		if r.Meter != nil {
			saved.Meter = r.Meter.(*cost.Reader).Save()
		}
		if r.Upload != nil {
			saved.Upload = r.Upload.(*cost.Upload).Save()
		}
		s.Reservations = append(s.Reservations, saved)
	}
	return s
}

func saveChecks(checks []transport.Check, decisions []transport.Decision) (saved []savedCheck) {
	for i := range checks {
		k := &checks[i]
		s := savedCheck{
			Key: k.Key, Caller: k.Caller, Hits: k.Hits, Op: k.Op, Job: k.Job, Value: k.Value, Refundable: k.Refundable,
			Renewer: k.Renewer, Unavailable: k.Unavailable, OnSplit: k.OnSplit, Tenant: k.Tenant, Columns: k.Columns, Decision: decisions[i],
		}
		for _, l := range k.Limits {
			s.Limits = append(s.Limits, savedLimit{
				Limit: l.Limit.String(), Text: l.Text, Policy: l.Policy, Rule: l.Rule, Scope: l.Scope, PolicyZone: l.PolicyZone.String(),
				BillingDay: l.BillingDay, Shadow: l.Shadow, CountDenied: l.CountDenied, Shared: l.Shared,
			})
		}
		saved = append(saved, s)
	}
	return saved
}

// Moved reports that another process has the saved call, and will end it. Release the call afterward.
func (c *Call) Moved() { c.life.run(c.life.machine.Moved()) }

// letGo performs machine.LetGo.
func (c *Call) letGo() {
	c.Work.Close()
	if c.outcome.isCounted {
		c.Tally() // only this process has the rules
		c.booking().Running(-1)
	}
}

var errSavedCall = errors.New("the saved request is inconsistent")

// Restore returns a call that has the state of a saved one. It does nothing until [Driver.Resume].
func (d *Driver) Restore(s *SavedCall) (c *Call, err error) {
	if !s.Progress.IsValid() || len(s.Reservations) == 0 {
		return nil, errSavedCall
	}
	c = NewCall()
	r, o := &c.round, &c.outcome
	if r.Checks, r.Decisions, err = restoreChecks(s.Checks); err != nil {
		return nil, err
	}
	if o.settlements, o.settled, err = restoreChecks(s.Settlements); err != nil {
		return nil, err
	}
	for i := range s.Reservations {
		reservation, err := d.restoreReservation(&s.Reservations[i], r.Checks)
		if err != nil {
			return nil, err
		}
		c.Work = c.Work.Add(reservation)
	}
	*c.Work.Body() = s.Body
	r.assumptions = append(r.assumptions, s.Assumptions...)
	r.booking.OneRequest = true
	r.AllOrNothing(0)
	if len(s.Unlimited) > 0 {
		r.unlimited = append(r.unlimited, unlimitedPlan{r.groups[0], s.Unlimited})
	}
	c.Allowed, c.isRendered = true, true
	o.status, o.hasResponse, o.isAnnounced = s.Status, s.Progress.HasResponse, s.IsAnnounced
	l := &c.life
	l.driver, l.subject, l.round, l.timeout = d, c, r, c.Timeout
	l.of, l.groups, l.triedAt = r.groups[0], r.groups, s.DecidedAt
	return c, nil
}

// Resume lets a restored call run on. The integration must then call [Call.End] or [Call.Moved].
func (d *Driver) Resume(c *Call, s *SavedCall) { c.life.run(c.life.machine.Resumed(s.Progress)) }

func (d *Driver) restoreReservation(s *savedReservation, checks []transport.Check) (r work.Reservation, err error) {
	if s.Check < 0 || s.Check >= len(checks) || s.Outcomes == nil {
		return r, errSavedCall
	}
	r = work.Reservation{
		Check: checks[s.Check], Index: s.Check, Estimate: s.Estimate, Decided: s.Decided, Shadowed: s.Shadowed,
		Outcomes: s.Outcomes, Spelling: s.Spelling, Result: s.Result,
	}
	if s.Meter != nil {
		r.Meter, err = d.meters.Restore(s.Meter)
	}
	if s.Upload != nil && err == nil {
		r.Upload, err = d.meters.RestoreUpload(s.Upload)
	}
	return r, err
}

func restoreChecks(saved []savedCheck) (checks []transport.Check, decisions []transport.Decision, err error) {
	for i := range saved {
		s := &saved[i]
		k := transport.Check{
			Key: s.Key, Caller: s.Caller, Hits: s.Hits, Op: s.Op, Job: s.Job, Value: s.Value, Refundable: s.Refundable,
			Renewer: s.Renewer, Unavailable: s.Unavailable, OnSplit: s.OnSplit, Tenant: s.Tenant, Columns: s.Columns,
		}
		for _, l := range s.Limits {
			limit, err := l.restore()
			if err != nil {
				return nil, nil, err
			}
			k.Limits = append(k.Limits, limit)
		}
		if err := k.Valid(); err != nil {
			return nil, nil, fmt.Errorf("a saved check is invalid: %w", err)
		}
		if int(k.Caller) > len(k.Key) || s.Decision.By >= len(k.Limits) {
			return nil, nil, errSavedCall
		}
		checks, decisions = append(checks, k), append(decisions, s.Decision)
	}
	return checks, decisions, nil
}

func (s *savedLimit) restore() (l transport.Limit, err error) {
	l = transport.Limit{
		Text: s.Text, Policy: s.Policy, Rule: s.Rule, Scope: s.Scope,
		BillingDay: s.BillingDay, Shadow: s.Shadow, CountDenied: s.CountDenied, Shared: s.Shared,
	}
	l.Role = transport.RoleOfText(s.Text)
	l.Limit, err = bucket.Parse(s.Limit)
	if err == nil && s.PolicyZone != "" {
		l.PolicyZone, err = bucket.ParseTimeZone(s.PolicyZone)
	}
	return l, err
}
