package table

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// In an import into a full table, denying entries evict others. The rest are kept as far as they fit.
func TestWhatDeniesFindsCapacity(t *testing.T) {
	const maxCount, spent, begun = 20, 6, 8
	for _, way := range []struct {
		name string
		free int // free capacity of the table
		use  func(t *testing.T, from, to *Partition) error
	}{
		{"a whole copy", 0, func(t *testing.T, from, to *Partition) error {
			to.SetState(Closed, 0)
			var pr Prepared
			err := to.PrepareWhatFits(&pr, noon, from.ExportAll(noon, false))
			to.Replace(&pr)
			return err
		}},
		{"changes", 3, func(t *testing.T, from, to *Partition) error {
			to.SetState(Closed, 0)
			to.SetGeneration(GenerationName{Epoch: 1})
			var pr Prepared
			err := to.PrepareWhatFits(&pr, noon, from.ExportChanges(noon, false))
			to.Apply(&pr)
			return err
		}},
		{"what another node had spent", 1, func(t *testing.T, from, to *Partition) error {
			to.SetGeneration(GenerationName{Epoch: 2})
			var pr Prepared
			err := to.PrepareWhatFits(&pr, noon, from.ExportAll(noon, false))
			to.Merge(&pr)
			return err
		}},
	} {
		t.Run(way.name, func(t *testing.T) {
			from := openPartition(100)
			from.SetGeneration(GenerationName{Epoch: 1})
			from.exportAllNext = false
			for i := range begun {
				allowed(t, from, noon, 1, request(sliding(5, time.Hour), fmt.Sprint("begun", i)))
			}
			for i := range spent {
				allowed(t, from, noon, 5, request(sliding(5, time.Hour), fmt.Sprint("spent", i)))
			}
			tab := openTable(3, maxCount)
			for i := range maxCount - way.free {
				allowed(t, tab.Partition(1+i%2), noon, 1, request(sliding(5, time.Hour), fmt.Sprint("here", i)))
			}
			to := tab.Partition(0)
			if err := way.use(t, from, to); err != nil {
				t.Fatal(err)
			}
			to.SetState(Open, 1)
			for i := range spent {
				denied(t, to, noon, 1, request(sliding(5, time.Hour), fmt.Sprint("spent", i)))
			}
			s := tab.Stats()
			if s.Entries != maxCount || to.Len() < spent || s.Skipped != uint64(begun+spent-to.Len()) || s.Evicted != uint64(to.Len()-way.free) {
				t.Errorf("imported %d entries, Stats() = %+v; want a full table with all denying entries, and the rest skipped or evicted", to.Len(), s)
			}
		})
	}
}

// A table full of entries that deny has no capacity, and keeps them all.
func TestNothingFitsBesideWhatDenies(t *testing.T) {
	tab := openTable(2, 5)
	for i := range 5 {
		allowed(t, tab.Partition(1), noon, 1, request(sliding(1, time.Hour), fmt.Sprint("here", i)))
	}
	from := openPartition(10)
	allowed(t, from, noon, 1, request(sliding(1, time.Hour), "spent"))
	var pr Prepared
	if err := tab.Partition(0).PrepareWhatFits(&pr, noon, from.ExportAll(noon, false)); !errors.Is(err, ErrFull) {
		t.Errorf("PrepareWhatFits() = %v, want ErrFull", err)
	}
	if s := tab.Stats(); s.Entries != 5 || s.Evicted != 0 {
		t.Errorf("Stats() = %+v, want 5 entries and none evicted", s)
	}
}

// Only denying entries recall lent capacity, and only after all others are evicted.
func TestWhatDeniesRecallsLentCapacity(t *testing.T) {
	const spentHere, begunHere, spent, begun = 3, 2, 6, 4
	for _, unlent := range []int64{spentHere + spent, spentHere + spent - 1} {
		tab, from := openTable(2, spentHere+begunHere), openPartition(100)
		tab.SetRecall(func(entries int64) bool {
			if entries <= unlent {
				tab.SetMaxEntries(int(entries))
			}
			return entries <= unlent
		})
		spend := func(p *Partition, name string, keys int, hits uint32) {
			for i := range keys {
				allowed(t, p, noon, hits, request(sliding(5, time.Hour), fmt.Sprint(name, i)))
			}
		}
		spend(tab.Partition(1), "spent here", spentHere, 5)
		spend(tab.Partition(1), "begun here", begunHere, 1)
		spend(from, "spent", spent, 5)
		spend(from, "begun", begun, 1)
		to := tab.Partition(0)
		to.SetState(Closed, 0)
		var pr Prepared
		err := to.PrepareWhatFits(&pr, noon, from.ExportAll(noon, false))
		if unlent < spentHere+spent {
			if !errors.Is(err, ErrFull) {
				t.Errorf("with too little to recall, PrepareWhatFits() = %v, want ErrFull", err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		to.Replace(&pr)
		to.SetState(Open, 1)
		for i := range spent {
			denied(t, to, noon, 1, request(sliding(5, time.Hour), fmt.Sprint("spent", i)))
		}
		if s := tab.Stats(); s.Entries != unlent || s.Max != unlent || s.Evicted != begunHere {
			t.Errorf("Stats() = %+v, want %d entries, room for no more, and %d evicted", s, unlent, begunHere)
		}
	}
}
