package embed

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

var most = flag.Int("keys", 1_000_000, "how many keys the limiters have")

// keyBytes is how long all keys are.
const keyBytes = 16

func key(i int) string { return fmt.Sprintf("account:%08d", i) }

// keys returns n keys in random order, contiguous in memory. Reading them sequentially keeps each
// in the CPU cache, like the key of a request that was just parsed.
func keys(n int) string {
	var all strings.Builder
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
		all.WriteString(key(i))
	}
	return all.String()
}

// BenchmarkHit takes hits in random order from one key, from 10,000 keys and from all keys.
func BenchmarkHit(b *testing.B) {
	first := true
	for _, name := range Limiters {
		b.Run("limiter="+name, func(b *testing.B) {
			x, memory := filled(b, makers[name], *most)
			// The memory of an earlier limiter is released at any time, which distorts this
			// measurement.
			memoryIsTrue := first
			first = false
			for _, n := range slices.Compact([]int{1, min(10_000, *most), *most}) {
				all := keys(n)
				b.Run("keys="+strconv.Itoa(n), func(b *testing.B) {
					var threads atomic.Int64
					if memoryIsTrue {
						b.ReportMetric(memory, "B/key")
					}
					b.RunParallel(func(pb *testing.PB) {
						at := int(threads.Add(1)-1) * 7919 % n * keyBytes // each thread begins elsewhere
						for pb.Next() {
							if !x.take(all[at : at+keyBytes]) {
								b.Error("a hit far below the limit was denied")
								return
							}
							at += keyBytes
							if at == len(all) {
								at = 0
							}
						}
					})
				})
			}
		})
	}
}

// filled returns a limiter with one hit on each key, and its memory per key in bytes. Each key is
// allocated separately, as it would be by a request.
func filled(t testing.TB, create func(keys int) (*limiter, error), n int) (*limiter, float64) {
	t.Helper()
	before := resident()
	x, err := create(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(x.close)
	passes := []func(key string) bool{x.take}
	if x.before != nil {
		passes = []func(key string) bool{x.before, x.take}
	}
	for _, take := range passes {
		for i := range n {
			if !take(key(i)) {
				t.Fatalf("%s is denied", key(i))
			}
		}
	}
	return x, float64(resident()-before) / float64(n)
}

// resident returns the resident memory of this process without garbage, or 0 if it is unknown.
func resident() int {
	debug.FreeOSMemory()
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "VmRSS:")
	kb, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	n, _ := strconv.Atoi(kb)
	return n << 10
}

// Every limiter counts each key separately, and admits many hits.
func TestLimitersCount(t *testing.T) {
	for _, name := range Limiters {
		x, _ := filled(t, makers[name], 1000)
		for all := keys(1000); all != ""; all = all[keyBytes:] {
			if !x.take(all[:keyBytes]) {
				t.Errorf("%s denies %s", name, all[:keyBytes])
			}
		}
	}
}
