package adminapi

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// An Effect is what a change does, or would do. Commands, their dry runs and the dashboard all show it.
type Effect struct {
	// Limits has the rules whose limits change. A push has Differences instead.
	Limits []LimitChange `json:"limits,omitempty"`
	// Replaces has the records that end with the change.
	Replaces []Record `json:"replaces,omitempty"`
	// Earlier has the records as they were before the change, with all their layers.
	Earlier []Record `json:"earlier,omitempty"`
	// Wins has the overrides and blocks that decide for the caller despite the change.
	Wins []Record `json:"wins,omitempty"`
	// Overruled says that a new override does not apply under one of its rules, because another wins.
	Overruled bool `json:"overruled,omitempty"`

	Differences []inspect.Difference `json:"differences,omitempty"`
	Restarts    []inspect.Restart    `json:"restarts,omitempty"`
	// Unmatched has the first records that match nothing after a push, and UnmatchedTotal counts all.
	Unmatched      []Record `json:"unmatched,omitempty"`
	UnmatchedTotal int      `json:"unmatched_total,omitempty"`

	// Notes say what an operator may not expect, one statement each.
	Notes []string `json:"notes,omitempty"`
}

// A LimitChange has the limits of one rule, such as "20/1h", "blocked" or "20/1h (shadow mode)".
type LimitChange struct {
	Policy string `json:"policy,omitempty"`
	Rule   string `json:"rule"`
	Before string `json:"before"`
	After  string `json:"after"`
}

// Add adds the notes that are new and not empty.
func (e *Effect) Add(notes ...string) {
	for _, note := range notes {
		if note != "" && !slices.Contains(e.Notes, note) {
			e.Notes = append(e.Notes, note)
		}
	}
}

// Note returns all notes in one text, for the field note of a response.
func (e *Effect) Note() string { return strings.Join(e.Notes, "; ") }
