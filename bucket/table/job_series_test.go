package table

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

func inSeries(series, number int) Job {
	return Job{InSeries, JobInSeries(uint64(series), uint16(number))}
}

// Jobs arrive in any order and any number of times, while their numbers wrap around and the partition
// is handed off and claimed.
func TestASeriesCountsEachJobOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	p, w := openPartition(100), scoped(sliding(1e9, time.Hour), "k")
	counted, now := map[int]bool{}, noon
	first := 70_001 - max(randomRuns(70_000), 6000) // the numbers wrap around at 65,536
	for newest := first + SeriesWindow - 1; newest < 70_000; newest++ {
		now += second / 1000
		oldest := newest - SeriesWindow + 1
		for _, number := range []int{oldest + random.IntN(SeriesWindow), oldest, max(oldest-random.IntN(1000), first)} {
			if out := do(t, p, now, inSeries(7, number), 1, w); out.Repeat != counted[number] {
				t.Fatalf("job %d of %d: Repeat = %v, want %v", number, newest, out.Repeat, counted[number])
			}
			counted[number] = true
		}
		switch random.IntN(1000) {
		case 0:
			p.SetGeneration(GenerationName{Epoch: uint64(newest)})
		case 1:
			next := openPartition(100)
			next.Replace(prepare(t, next, now, p.ExportAll(now, true)))
			p = next
		}
	}
	if got := take(t, p, now, 0, w).Current; got != uint64(len(counted)) || p.Len() > 2*maxGenerations {
		t.Errorf("the counter is %d with %d entries, want %d with a counter and a mark in each generation", got, p.Len(), len(counted))
	}
}

func TestARefundInASeriesCountsOnce(t *testing.T) {
	p, w := openPartition(10), scoped(sliding(10, time.Hour), "k")
	do(t, p, noon, inSeries(1, 1), 30, w)
	for _, job := range []Job{inSeries(1, 2), inSeries(1, 2), inSeries(2, 2)} {
		do(t, p, noon, job, -4, w)
	}
	if got := take(t, p, noon, 0, w).Current; got != 22 {
		t.Errorf("the counter is %d after a charge of 30 and two refunds of 4, want 22", got)
	}
}

// Each side of a network partition has counted another job.
func TestCompactedMarksHaveTheJobsOfBothSides(t *testing.T) {
	const sides = maxGenerations + 3
	p, w := openPartition(100), scoped(sliding(100, time.Hour), "k")
	p.SetGeneration(GenerationName{Epoch: 100})
	for i := 1; i <= sides; i++ {
		side := openPartition(100)
		side.SetGeneration(GenerationName{Epoch: uint64(i)})
		do(t, side, noon, inSeries(1, 2*i), 1, w)
		p.Merge(prepare(t, p, noon, side.ExportAll(noon, true)))
	}
	for number := 1; number <= 2*sides; number++ {
		if out, want := do(t, p, noon+second, inSeries(1, number), 1, w), number%2 == 0; out.Repeat != want {
			t.Errorf("job %d: Repeat = %v, want %v", number, out.Repeat, want)
		}
	}
}

func TestAFloodOfKeysEvictsNoMark(t *testing.T) {
	p, w := openPartition(1000), scoped(sliding(1, time.Hour), "k")
	for series := range 6 {
		do(t, p, noon, inSeries(series, 1), 1, w)
	}
	for i := range 5000 {
		allowed(t, p, noon, 1, request(sliding(10, time.Hour), fmt.Sprint(i)))
	}
	for series := range 6 {
		if !do(t, p, noon, inSeries(series, 1), 1, w).Repeat {
			t.Errorf("the job of series %d counts again", series)
		}
	}
}

// The share of marks varies widely among partitions of 16 entries.
func TestAFloodEvictsNoMarkFromSmallPartitions(t *testing.T) {
	const partitions, senders = 200, 2
	table, random := openTable(partitions, 8*senders*partitions), rand.New(rand.NewPCG(1, 0))
	w := scoped(sliding(1, time.Hour), "k")
	for _, isRetry := range []bool{false, true} {
		for i := range partitions * senders {
			if got := do(t, table.Partition(i/senders), noon, inSeries(i%senders, 1), 1, w).Repeat; got != isRetry {
				t.Fatalf("partition %d: Repeat = %v, want %v", i/senders, got, isRetry)
			}
		}
		for i := range 20_000 {
			allowed(t, table.Partition(random.IntN(partitions)), noon, 1, request(sliding(10, time.Hour), fmt.Sprint(i)))
		}
	}
}

func TestMarksLeaveASmallTableToItsCounters(t *testing.T) {
	const capacity, counters = 64, 30
	p, w := openPartition(capacity), scoped(sliding(1, time.Hour), "k")
	counter := func(i int) LimitRequest { return request(sliding(10, 10*time.Second), fmt.Sprint(i)) }
	for i := range counters {
		allowed(t, p, noon, 1, counter(i))
	}
	for series := range 1000 {
		do(t, p, noon, inSeries(series, 1), 1, w)
	}
	for i := range counters {
		if take(t, p, noon, 0, counter(i)).Current != 1 {
			t.Fatalf("counter %d was evicted", i)
		}
	}
}
