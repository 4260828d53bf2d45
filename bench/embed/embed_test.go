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

// keys returns so many keys, one behind the other in memory, in an order of chance. A loop that
// reads them in turn has each key in the processor's cache before it needs it, as a program has the
// key of a request that it has just read.
func keys(n int) string {
	var all strings.Builder
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
		all.WriteString(key(i))
	}
	return all.String()
}

// BenchmarkHit takes one hit after another: of one key, of 10,000 and of all, in an order of chance.
func BenchmarkHit(b *testing.B) {
	first := true
	for _, name := range Limiters {
		b.Run("limiter="+name, func(b *testing.B) {
			x, memory := filled(b, makers[name], *most)
			// The memory of an earlier limiter is released at any time, which falsifies this figure.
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

// filled returns a limiter from which one hit of each key was taken, and how many bytes of memory
// that takes for one key. The keys come in their order, each in memory of its own, as requests
// bring them.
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

// resident returns how much memory this process has, without garbage. 0: this system does not say.
func resident() int {
	debug.FreeOSMemory()
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "VmRSS:")
	kb, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	n, _ := strconv.Atoi(kb)
	return n << 10
}

// Every limiter counts each key by itself, and has room for many hits.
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
