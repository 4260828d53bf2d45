package knownrules

import (
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

func add(s *DirectSet, count uint32, window bucket.Window) transport.Limit {
	l := transport.NewLimit("", transport.Inline, bucket.Limit{Count: count, Window: window})
	s.Add(&l)
	return l
}

func TestManyCountsDisplaceNoOtherWindow(t *testing.T) {
	var s DirectSet
	daily := add(&s, 5, 86_400_000)
	for i := range uint32(5000) {
		add(&s, i/2+1, 60_000)
	}
	got := ParseDirect(append(s.List(), s.List()...))
	if len(got) != 1+maxDirectVariants || !slices.Contains(got, daily) {
		t.Errorf("the set has %v, want %s and %d others", got, daily.Text, maxDirectVariants)
	}
}

func TestAFullSetTakesANewLimit(t *testing.T) {
	var s DirectSet
	var last transport.Limit
	for i := range bucket.Window(5000) {
		last = add(&s, 1, 1000+i)
	}
	if got := ParseDirect(s.List()); len(got) != sets*ways || !slices.Contains(got, last) {
		t.Errorf("the set has %d limits, want %d including %s", len(got), sets*ways, last.Text)
	}
}
