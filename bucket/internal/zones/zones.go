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
	// Latest caches the caller's most recent results for this zone: one element each for the day,
	// the week, the calendar month, and the months that start on the days 1 to 31.
	Latest [3 + 31]atomic.Uint64
}

var known = sync.OnceValue(func() *registry {
	names := strings.Fields(nameList)
	return &registry{names, make([]atomic.Pointer[Zone], len(names))}
})

// Find returns the number of the time zone with this name. Numbers are valid only within this program.
func Find(name string) (number int, found bool) { return slices.BinarySearch(known().names, name) }

// Name returns the name of a zone.
func Name(number int) string { return known().names[number] }

// Near returns a name that differs from text in a few adjacent letters, or "". text may omit the area.
func Near(text string) (nearest string) {
	text = strings.ToLower(strings.ReplaceAll(text, " ", "_"))
	fewest := 3
	for _, name := range known().names {
		if !strings.Contains(name, "/") || strings.HasPrefix(name, "Etc/") {
			continue // CST is no typo of CET, and Etc/GMT+8 is eight hours behind UTC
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

// differing returns the length of the longer text without the common prefix and suffix.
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
