package replay

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket/table"
)

// A caller is one key of one rule.
type caller struct {
	name     string // the key, if a request of it was denied
	requests uint64
	denied   uint64
	deniedBy limitSet
	other    bool // an override gave it other limits, so it says nothing about the rule's own
	sampled  bool
	spent    hits // only of sampled callers
}

// A limitSet has bit i for limit i of a rule.
type limitSet uint64

const (
	// maxMemory bounds what a replay remembers of callers. The garbage collector needs up to as
	// much again.
	maxMemory = 384 << 20
	// callerSize is what a caller takes without its hits: the struct, its place in the map, and a
	// key of ordinary length.
	callerSize = 240
	// keptDenied is how many callers a rule keeps outside of the sample, because they were denied most.
	keptDenied = 10_000
)

// A sampling says of which callers a replay remembers the hits: at first of all, and of half as
// many each time the memory is used up. The hash of the key decides, so a caller is in the sample
// with all its requests or with none.
type sampling struct {
	room, used int
	halvings   uint // the sample is one caller in 2^halvings
}

// part returns which part of the callers is in the sample: one in so many.
func (s *sampling) part() uint64 { return 1 << s.halvings }

func (s *sampling) has(key table.KeyHash) bool { return key.Key>>32&(s.part()-1) == 0 }

// find returns the rule's record of a caller, and makes it if there is none. A caller outside of
// the sample has one only if it was denied. find returns nil if there is none.
func (s *sampling) find(of *rule, key table.KeyHash, denied bool) *caller {
	c := of.callers[key]
	if c == nil && (denied || s.has(key)) {
		c = &caller{sampled: s.has(key)}
		of.callers[key] = c
		s.used += callerSize
	}
	return c
}

// halve drops half of the sample, and all others but those that were denied most.
func (s *sampling) halve(rules []*rule) {
	s.halvings++
	s.used = 0
	for _, of := range rules {
		var others []uint64
		for key, c := range of.callers {
			c.sampled = s.has(key)
			if !c.sampled && c.denied > 0 {
				others = append(others, c.denied)
			}
		}
		least := uint64(1)
		if len(others) > keptDenied {
			slices.SortFunc(others, func(a, b uint64) int { return cmp.Compare(b, a) })
			least = others[keptDenied] + 1
		}
		kept := make(map[table.KeyHash]*caller, len(of.callers)/2)
		for key, c := range of.callers {
			if !c.sampled {
				if c.denied < least {
					continue
				}
				c.spent = hits{}
			}
			kept[key] = c
			s.used += callerSize + c.spent.size()
		}
		of.callers = kept
	}
}
