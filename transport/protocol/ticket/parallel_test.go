package ticket

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

func TestBlockedItemsHoldUpNoOthers(t *testing.T) {
	for _, blockEvery := range []int{1, 3, MaxBatch} {
		synctest.Test(t, func(t *testing.T) { // it reports a deadlock
			var begun sync.WaitGroup
			begun.Add(MaxBatch)
			calls := make([]int, MaxBatch)
			inParallel(MaxBatch, func(i int) {
				calls[i]++
				begun.Done()
				if i%blockEvery == 0 {
					begun.Wait()
				}
			})
			if !slices.Equal(calls, slices.Repeat([]int{1}, MaxBatch)) {
				t.Errorf("the calls of each index are %v, want 1", calls)
			}
		})
	}
}
