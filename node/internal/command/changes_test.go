package command

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// A racedStore loses every change to a newer one.
type racedStore struct {
	Writer
	newer overrides.Record
}

func (s racedStore) Put(overrides.Record) (state.Receipt, error) {
	return state.Receipt{Newer: &s.newer}, nil
}

func TestOnlyADifferentConcurrentChangeSupersedes(t *testing.T) {
	override := func(limit string) overrides.Record {
		return overrides.Record{Kind: overrides.Override, Key: "user=42", Limits: []string{limit}}
	}
	for newer, want := range map[string]bool{"5/1m": false, "9/1m": true} {
		x := Executor{State: &State{}, Writer: racedStore{newer: override(newer)}}
		got, err := x.store([]overrides.Record{override("5/1m")})
		if err != nil || got.Superseded != want || strings.Contains(got.Note, newer) != want {
			t.Errorf("5/1m against %s = %+v, %v; want superseded: %v", newer, got, err, want)
		}
	}
}
