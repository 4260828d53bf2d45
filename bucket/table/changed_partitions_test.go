package table

import (
	"slices"
	"testing"
	"time"
)

func TestTakeChanged(t *testing.T) {
	table := NewTable(Config{Partitions: 130})
	w := request(sliding(100, time.Minute), "k")
	hit := func(i int) { allowed(t, table.Partition(i), noon, 1, w) }
	wantChanged := func(after string, want ...int) {
		t.Helper()
		has := table.HasChanged()
		if got := slices.Collect(table.TakeChanged); !slices.Equal(got, want) || has != (len(want) > 0) {
			t.Errorf("after %s: HasChanged() = %t and TakeChanged yields %v, want %v", after, has, got, want)
		}
	}
	for _, i := range []int{129, 0, 63, 64, 64} {
		table.Partition(i).SetState(Open, 1)
		hit(i)
	}
	wantChanged("the first hits", 0, 63, 64, 129)

	allowed(t, table.Partition(63), noon, 0, w)
	wantChanged("a peek")

	hit(63)
	wantChanged("a hit on an entry whose last change is not exported yet", 63)

	export := table.Partition(64).ExportAll(noon, false)
	wantChanged("an export")
	table.Partition(64).MarkChangedAgain(export)
	wantChanged("a lost export", 64)

	hit(0)
	hit(63)
	for range table.TakeChanged {
		break
	}
	wantChanged("an iteration that ended early", 63)
}
