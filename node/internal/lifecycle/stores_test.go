package lifecycle

import (
	"errors"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

var errFull = errors.New("no space left")

// stores returns three stores, of which that of the overrides fails, and one without functions.
func (c *calls) stores() Stores {
	store := func(file datafile.Kind, err error) Store {
		return Store{
			File:      file,
			Failure:   func() error { return err },
			Unsaved:   func() error { return err },
			Flush:     func() error { c.add("flush " + file.Suffix); return err },
			Merge:     func(node string) error { c.add("merge " + node + file.Suffix); return err },
			MergeOnce: func(node string) { c.add("merge once " + node + file.Suffix) },
			Apply:     func(dir, node string) error { c.add("apply " + dir + "/" + node + file.Suffix); return err },
		}
	}
	return NewList(
		Part{Stores: []Store{store(datafile.Snapshot, nil), {File: datafile.Roster}}},
		Part{Stores: []Store{store(datafile.Overrides, errFull)}},
		Part{Stores: []Store{store(datafile.Regions, errFull)}, IsOff: true},
		Part{Stores: []Store{store(datafile.Usage, nil)}},
	).Stores()
}

func TestFailuresNameTheirFiles(t *testing.T) {
	stores := new(calls).stores()
	if got, want := stores.Failures(), []Failure{{datafile.Overrides, errFull}}; !slices.Equal(got, want) {
		t.Errorf("Failures() = %v, want %v", got, want)
	}
	if err := stores.Unsaved(); !errors.Is(err, errFull) {
		t.Errorf("Unsaved() = %v, want %v", err, errFull)
	}
}

func TestFlushEndsAtAFailure(t *testing.T) {
	var c calls
	if err := c.stores().Flush(); err != errFull {
		t.Errorf("Flush() = %v, want %v", err, errFull)
	}
	c.want(t, "flush .usage", "flush .steering")
}

func TestMergeGoesOnAfterAFailure(t *testing.T) {
	var c calls
	if err := c.stores().Merge("old"); !errors.Is(err, errFull) {
		t.Errorf("Merge() = %v, want %v", err, errFull)
	}
	c.want(t, "merge old.snapshot", "merge old.steering", "merge old.usage")
	c = nil
	c.stores().MergeOnce("old")
	c.want(t, "merge once old.snapshot", "merge once old.steering", "merge once old.usage")
}

func TestApplyTakesTheFilesOfEachNameUntilOneFails(t *testing.T) {
	var c calls
	if err := c.stores().Apply("apply", func(datafile.Kind) []string { return []string{"a", "b"} }); err != errFull {
		t.Errorf("Apply() = %v, want %v", err, errFull)
	}
	c.want(t, "apply apply/a.usage", "apply apply/b.usage", "apply apply/a.steering")
}

func TestOneFileWithDataIsEnough(t *testing.T) {
	onlyOf := func(name string) Store { return Store{HasData: func(node string) bool { return node == name }} }
	stores := Stores{onlyOf("a"), {}, onlyOf("b")}
	for node, want := range map[string]bool{"a": true, "b": true, "c": false} {
		if got := stores.HasData(node); got != want {
			t.Errorf("HasData(%q) = %v, want %v", node, got, want)
		}
	}
}
