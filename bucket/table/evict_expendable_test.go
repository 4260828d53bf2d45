package table

import (
	"strconv"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

const expendablePartitions, expendableCapacity = 4093, 10_000

// spendAutomatic checks a caller's key with an expendable record.
func spendAutomatic(t *testing.T, tab *Table, caller, job int) bucket.Outcome {
	w := scoped(sliding(1e6, time.Hour), strconv.Itoa(caller))
	w.Refundable = ExpendableRecord
	return do(t, tab.Partition(w.ID.Partition(expendablePartitions)), noon, Job{bucket.Once, jobNumber(job)}, 1, w)
}

// withAutomaticIDs returns a table with 100 counters and 5,000 records.
func withAutomaticIDs(t *testing.T) *Table {
	tab := openTable(expendablePartitions, expendableCapacity)
	for job := range 5000 {
		spendAutomatic(t, tab, job%100, job)
	}
	if out := spendAutomatic(t, tab, 0, 0); !out.Repeat {
		t.Fatalf("with free capacity, a retry got %+v, want a repeat", out)
	}
	return tab
}

func expectOnlyCounters(t *testing.T, tab *Table, counters int64) {
	t.Helper()
	if s := tab.Stats(); s.Entries != counters || s.Evicted+s.Skipped+s.Full > 0 {
		t.Errorf("Stats() = %+v, want %d entries, and none evicted, skipped or refused", s, counters)
	}
}

func TestAutomaticIDsGiveWayToCounters(t *testing.T) {
	tab := withAutomaticIDs(t)
	for caller := 100; caller < expendableCapacity; caller++ {
		spendAutomatic(t, tab, caller, 5000+caller)
	}
	for caller := range expendableCapacity { // the table is full, so these write no record
		if out := spendAutomatic(t, tab, caller, 20_000+caller); !out.Allowed || out.Current < 2 {
			t.Fatalf("the next check of caller %d got %+v, want it added to the earlier ones", caller, out)
		}
	}
	expectOnlyCounters(t, tab, expendableCapacity)
}

func TestAutomaticIDsGiveWayToALowerCapacity(t *testing.T) {
	tab := withAutomaticIDs(t)
	tab.SetMaxEntries(100)
	tab.Trim(noon, expendablePartitions)
	expectOnlyCounters(t, tab, 100)
}

func TestAutomaticIDsGiveWayInAReplica(t *testing.T) {
	holder := withAutomaticIDs(t)
	replica := NewTable(Config{Partitions: expendablePartitions, MaxEntries: 100})
	for i := range expendablePartitions {
		var pr Prepared
		if err := replica.Partition(i).PrepareWhatFits(&pr, noon, holder.Partition(i).ExportAll(noon, false)); err != nil {
			t.Fatalf("PrepareWhatFits of partition %d = %v", i, err)
		}
		replica.Partition(i).Replace(&pr)
	}
	expectOnlyCounters(t, replica, 100)
}
