package admission

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// SavedChecks are checks for another process, in the form of a [SavedCall].
type SavedChecks []savedCheck

// SaveChecks is for checks that have no decisions. The result shares memory with them.
func SaveChecks(checks []transport.Check) SavedChecks {
	return saveChecks(checks, make([]transport.Decision, len(checks)))
}

// Restore returns the checks.
func (s SavedChecks) Restore() ([]transport.Check, error) {
	checks, _, err := restoreChecks(s)
	return checks, err
}

// A SavedRecord is a [lifetime.Record] for another process, without its routes. Nodes store it as JSON, so its names
// are fixed.
type SavedRecord struct {
	Scope        lifetime.Scope       `json:"scope,omitempty"`
	WasAnnounced bool                 `json:"announced,omitempty"`
	Ending       lifetime.Ending      `json:"ending"`
	DecidedAt    time.Time            `json:"decided_at"`
	Status       int                  `json:"status,omitempty"`
	Checks       SavedChecks          `json:"checks,omitempty"`
	Costs        []int64              `json:"costs,omitempty"`
	IsEstimate   []bool               `json:"estimates,omitempty"`
	Reported     []int64              `json:"reported,omitempty"`
	Assumptions  lifetime.Assumptions `json:"assumptions,omitempty"`
	Unlimited    []lifetime.Unlimited `json:"unlimited,omitempty"`
	Settlements  SavedChecks          `json:"settlements,omitempty"`
}

// SaveRecord is for the record of an integration in a node's process. The result shares memory with it.
func SaveRecord(r *lifetime.Record) *SavedRecord {
	s := &SavedRecord{
		Scope: r.Scope, WasAnnounced: r.WasAnnounced, Ending: r.Ending, DecidedAt: r.DecidedAt, Status: r.Status,
		Costs: r.Costs, IsEstimate: r.IsEstimate, Reported: r.Reported, Assumptions: r.Assumptions, Unlimited: r.Unlimited,
		Settlements: saveChecks(r.Settlements, r.Settled),
	}
	if r.Scope == lifetime.Lost {
		s.Checks = SaveChecks(r.Checks)
	} else {
		s.Checks = saveChecks(r.Checks, r.Decisions)
	}
	return s
}

// Restore returns the record.
func (s *SavedRecord) Restore() (r *lifetime.Record, err error) {
	isMisfit := func(length int) bool { return length != 0 && length != len(s.Checks) }
	if slices.ContainsFunc([]int{len(s.Costs), len(s.Reported)}, isMisfit) || len(s.IsEstimate) != len(s.Costs) || int(s.Ending) >= lifetime.Endings {
		return nil, errSavedCall
	}
	r = &lifetime.Record{
		Scope: s.Scope, WasAnnounced: s.WasAnnounced, Ending: s.Ending, DecidedAt: s.DecidedAt, Status: s.Status,
		Costs: s.Costs, IsEstimate: s.IsEstimate, Reported: s.Reported, Assumptions: s.Assumptions, Unlimited: s.Unlimited,
	}
	if r.Checks, r.Decisions, err = restoreChecks(s.Checks); err != nil {
		return nil, err
	}
	r.Settlements, r.Settled, err = restoreChecks(s.Settlements)
	return r, err
}
