// Package zones has the time zones of the tz database.
package zones

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// nameList has the names of the built-in database, sorted.
//
//go:embed zones.txt
var nameList string

type registry struct {
	names []string
	zones []atomic.Pointer[Zone] // nil: not needed yet
}

// A Zone has the rules of a time zone.
type Zone struct {
	*time.Location
	// Latest is memory for what a caller has last computed from the rules: one entry each for the
	// day, the week, the calendar month, and the months that start on the days 1 to 31.
	Latest [3 + 31]atomic.Uint64
}

var known = sync.OnceValue(func() *registry {
	names := strings.Fields(nameList)
	return &registry{names, make([]atomic.Pointer[Zone], len(names))}
})

// Find returns the number of the time zone with this name. Numbers are only good within this program.
func Find(name string) (number int, found bool) { return slices.BinarySearch(known().names, name) }

// Name returns the name of a zone.
func Name(number int) string { return known().names[number] }

// Near returns the name that differs from text in a few letters at one place, or "". The area may
// be missing.
func Near(text string) (nearest string) {
	text = strings.ToLower(strings.ReplaceAll(text, " ", "_"))
	fewest := 3
	for _, name := range known().names {
		if !strings.Contains(name, "/") || strings.HasPrefix(name, "Etc/") {
			continue // nobody who writes CST means CET, and Etc/GMT+8 is eight hours behind
		}
		whole := strings.ToLower(name)
		for _, as := range []string{whole, whole[strings.LastIndex(whole, "/")+1:]} {
			if n := differing(text, as); n < fewest && 2*n < len(text) {
				nearest, fewest = name, n
			}
		}
	}
	return nearest
}

// differing returns how many bytes of the longer text are between what both have at the beginning
// and at the end.
func differing(a, b string) int {
	if len(a) > len(b) {
		a, b = b, a
	}
	begin, end := 0, 0
	for begin < len(a) && a[begin] == b[begin] {
		begin++
	}
	for end < len(a)-begin && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}
	return len(b) - begin - end
}

// Get returns the rules of a zone. They are read once.
func Get(number int) *Zone {
	zone := &known().zones[number]
	if is := zone.Load(); is != nil {
		return is
	}
	zone.CompareAndSwap(nil, &Zone{Location: active().load(Name(number))})
	return zone.Load()
}
