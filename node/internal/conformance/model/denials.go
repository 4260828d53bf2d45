package model

import "time"

// A Denial is a denied request, as explain must report it for each of its keys.
type Denial struct {
	At time.Time
	// Callers are the keys by which its rules count it, the parts of those, and its tenants.
	Callers []Caller
	// Causes are the limits that may have denied it. At least one is reported.
	Causes []DenialCause
	// IsUnspecified is set for a block and for the failure mode, which can deny before the request's keys are known.
	// The other fields are then empty.
	IsUnspecified bool
}

// A DenialCause is a limit of one key.
type DenialCause struct {
	Rule   *Rule
	Caller Caller
	Limit  Limit
	// IsRefusal is set if the rule cannot read the request's cost.
	IsRefusal bool
}

// Denials returns the denied requests so far.
func (m *Model) Denials() []Denial { return m.denials }

func (m *Model) logDenial(all, denying []limitRequest, now time.Time) {
	denial := Denial{At: now}
	for _, d := range all {
		denial.Callers = append(denial.Callers, d.callers()...)
	}
	for _, d := range denying {
		denial.Causes = append(denial.Causes, DenialCause{Rule: d.rule, Caller: d.caller, Limit: d.limit, IsRefusal: d.isRefusal})
	}
	m.denials = append(m.denials, denial)
}

// addUnlimitedToDenial adds the keys under which the request that was just denied is unlimited.
func (m *Model) addUnlimitedToDenial(unlimited []charge) {
	denial := &m.denials[len(m.denials)-1]
	for _, c := range unlimited {
		denial.Callers = append(denial.Callers, c.callers()...)
	}
}

func (c charge) callers() []Caller {
	callers := []Caller{c.caller}
	for _, part := range c.caller {
		callers = append(callers, Caller{part})
	}
	if c.tenant != "" {
		callers = append(callers, Caller{{Name: c.rule.Fair.By, Value: c.tenant}})
	}
	return callers
}
