package usagehistory

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// An incident is known only afterward, when the blocks of its time are closed. So it is kept with the run of the
// node that has learned of it.

// An IncidentKind says why requests have passed uncounted. It is stored, and begins the ID of their gap.
type IncidentKind string

const (
	// Undecided means that a client has reached no node.
	Undecided IncidentKind = "undecided"
	// TimedOut means that the checks of a client or a gateway have timed out for at most MaxHiccup (hiccups.go).
	TimedOut IncidentKind = "timed-out"
	// GivenUp means that a gateway has given up on requests that had waited for longer than that.
	GivenUp IncidentKind = "given-up"
	// Frozen means that a node has stalled with checks that have an ID, and that their callers may have repeated elsewhere.
	Frozen IncidentKind = "frozen"
	// NoTable means that rules were skipped, because their table had never been loaded.
	NoTable IncidentKind = "no-table"
	// RefusedTable means that a table was out of date, because its new version had lost many rows. The number of
	// requests is unknown, so Requests only counts the reports.
	RefusedTable IncidentKind = "refused-table"
)

var incidentReasons = map[IncidentKind]string{
	Undecided:    reasonUndecided,
	TimedOut:     reasonTimedOut,
	GivenUp:      reasonGivenUp,
	Frozen:       reasonFrozen,
	NoTable:      reasonNoTable,
	RefusedTable: reasonRefusedTable,
}

// An Incident is a number of requests that have passed without being counted.
type Incident struct {
	Kind IncidentKind
	// ID makes a repeated report count once. Reports without one are joined if they are within a minute.
	ID string
	// From and To are the times of the first and the last request.
	From, To time.Time
	Requests int64
	// Policy, Rule and Key are empty unless all the requests share them.
	Policy, Rule, Key string
}

// An incident is an Incident as a run has it. Its times are Unix seconds, and To is exclusive.
type incident struct {
	Scope    incidentScope `json:"scope"`
	ID       string        `json:"id,omitempty"`
	From     int64         `json:"from"`
	To       int64         `json:"to"`
	Requests int64         `json:"requests"`
	// FirstMs and LastMs are the times of the requests in Unix milliseconds. A stored incident may lack them.
	FirstMs int64 `json:"first_ms,omitempty"`
	LastMs  int64 `json:"last_ms,omitempty"`
	// IsSummary says that the incident stands for several hiccups that were apart.
	IsSummary bool `json:"summary,omitempty"`
}

type incidentScope struct {
	Kind   IncidentKind `json:"kind"`
	Policy string       `json:"policy,omitempty"`
	Rule   string       `json:"rule,omitempty"`
	Key    string       `json:"key,omitempty"`
}

const (
	// separateIncidents is how many of a kind a run keeps as they were reported, so that a report to two
	// nodes counts once. Further ones are joined with those that they overlap.
	separateIncidents = 32
	// maxIncidents bounds those of a kind in a run. Beyond it, the nearest one grows.
	maxIncidents = 128
	// maxScopeBytes bounds the names in an incident. With longer ones, it is about all customers.
	maxScopeBytes = 200
	// maxIncidentIDs bounds the reports that a node recognizes when they are repeated.
	maxIncidentIDs = 4096
)

// RecordIncident gives reports a gap. It returns false for a repeat.
func (h *History) RecordIncident(reported Incident) (isNew bool) {
	in := incident{
		Scope:    incidentScope{reported.Kind, reported.Policy, reported.Rule, reported.Key},
		From:     reported.From.Unix(),
		To:       reported.To.Unix() + 1,
		Requests: max(reported.Requests, 1),
		FirstMs:  reported.From.UnixMilli(),
		LastMs:   reported.To.UnixMilli(),
	}
	if reported.Kind == TimedOut || len(reported.Policy)+len(reported.Rule)+len(reported.Key) > maxScopeBytes {
		in.Scope = incidentScope{Kind: reported.Kind}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if reported.ID != "" {
		in.ID = shortHash(reported.ID)
		if slices.Contains(h.incidentIDs, in.ID) {
			return false
		}
		h.incidentIDs = append(h.incidentIDs[max(len(h.incidentIDs)+1-maxIncidentIDs, 0):], in.ID)
	}
	self := h.runs[h.Self]
	if reported.Kind == GivenUp { // a gateway soon stops calling a node that does not respond
		in.Requests = max(in.Requests, self.PeakRequests*slicesIn(in.From, in.To))
	}
	self.addIncident(in)
	h.saving.dirty = true
	return true
}

func (r *run) addIncident(in incident) {
	r.summarizeHiccups()
	var ofKind []*incident
	for i := range r.Incidents {
		if r.Incidents[i].Scope.Kind == in.Scope.Kind && !r.Incidents[i].IsSummary {
			ofKind = append(ofKind, &r.Incidents[i])
		}
	}
	slices.SortStableFunc(ofKind, func(a, b *incident) int { return cmp.Compare(a.pauseTo(&in), b.pauseTo(&in)) })
	continued := slices.IndexFunc(ofKind, func(own *incident) bool {
		switch {
		case own.Scope != in.Scope:
			return false
		case in.Scope.Kind == TimedOut:
			return own.joins(&in)
		case in.ID == "":
			return own.pauseTo(&in) <= time.Minute
		}
		return len(ofKind) >= separateIncidents && own.pauseTo(&in) < 0
	})
	switch {
	case continued >= 0:
		ofKind[continued].absorb(&in)
	case len(ofKind) >= maxIncidents:
		ofKind[0].absorb(&in)
	default:
		r.Incidents = append(r.Incidents, in)
	}
}

// pauseTo returns the time between two incidents. It is negative if they overlap.
func (in *incident) pauseTo(other *incident) time.Duration {
	return time.Duration(max(in.From, other.From)-min(in.To, other.To)) * time.Second
}

// joins reports whether two incidents of one scope are one gap.
func (in *incident) joins(other *incident) bool {
	if in.Scope.Kind == TimedOut {
		return in.pauseTo(other) < hiccupPause
	}
	return in.pauseTo(other) < 0
}

func (in *incident) absorb(other *incident) {
	if in.Scope != other.Scope {
		in.Scope = incidentScope{Kind: in.Scope.Kind}
	}
	in.ID = "" // it no longer equals the same report at another node
	in.FirstMs = min(in.FirstMs, other.FirstMs)
	in.LastMs = max(in.LastMs, other.LastMs)
	in.From = min(in.From, other.From)
	in.To = max(in.To, other.To)
	in.Requests += other.Requests
}

// incidentRequests grows with each change of a run's incidents, so it tells the newer of two records.
func (r *run) incidentRequests() (n int64) {
	for i := range r.Incidents {
		n += r.Incidents[i].Requests
	}
	return n
}

// incidentGaps returns a gap for each incident. The reports of several clients about the same time are one.
func (p *plan) incidentGaps() (gaps []Gap) {
	var all []incident
	for _, r := range p.runs {
		all = append(all, r.Incidents...)
	}
	slices.SortFunc(all, func(a, b incident) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	isCounted := map[string]bool{}
	latest := map[incidentScope]*incident{}
	for i := range all {
		in := &all[i]
		if in.ID != "" && isCounted[in.ID] {
			continue
		}
		isCounted[in.ID] = true
		if in.IsSummary {
			gaps = append(gaps, in.gap())
			continue
		}
		previous := latest[in.Scope]
		if previous != nil && previous.joins(in) {
			previous.absorb(in)
			continue
		}
		if previous != nil {
			gaps = append(gaps, previous.gap())
		}
		latest[in.Scope] = in
	}
	for _, in := range latest {
		gaps = append(gaps, in.gap())
	}
	return gaps
}

func (in *incident) gap() Gap {
	s := in.Scope
	size := &GapSize{Rules: []string{}, Requests: in.Requests, IsEstimate: s.Kind == GivenUp}
	if s.Rule != "" {
		size.Rules = append(size.Rules, ruleName(usage.Rule{Policy: s.Policy, Rule: s.Rule}))
	}
	if s.Kind == RefusedTable {
		size = nil
	}
	from, to := window{in.From, in.To}.times()
	reason := cmp.Or(incidentReasons[s.Kind], string(s.Kind)) // a later release may have more kinds
	if in.IsSummary || in.isHiccup() {
		reason = reasonHiccup
	}
	return Gap{
		Policy: s.Policy, Key: s.Key, From: from, To: to, Size: size,
		Reason:    reason,
		about:     lossName(string(s.Kind), s.Policy, s.Rule, s.Key, in.Requests),
		isOneLoss: true,
	}
}
