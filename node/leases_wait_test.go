package node

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/lease"
	"github.com/stint-limiter/stint/transport"
)

// Two callers at two nodes take one hit each, until one is denied.
func TestFirstDenialOfTwoCallers(t *testing.T) {
	inSim(t, func(s *sim) {
		l := limit(t, "1000/1h")
		borrower, holder := s.otherAndHolder("k")
		for i := 0; ; i++ {
			if d := s.request(borrower, check("k", 1, l))[0]; !d.Allowed {
				break
			}
			d := s.request(holder, check("k", 1, l))[0]
			if p := borrower.Explain([]byte("k"), nil).Leases; !d.Allowed && len(p) > 0 && p[0].Left > 0 && d.Retry > lease.Term {
				t.Fatalf("check %d: %d are leased: %+v; want a delay of at most one lease term", i, p[0].Left, d)
			}
			time.Sleep(100 * time.Microsecond)
		}
	})
}

// A caller that stays with one node sees `remaining` go down by one with each request. It does not
// matter whether a lease or the holder answers.
func TestRemainingIsSteadyAtOneNode(t *testing.T) {
	inSim(t, func(s *sim) {
		l := limit(t, "5000/1h")
		x, _ := s.otherAndHolder("k")
		via := map[transport.Via]int{}
		for i := range uint32(1000) {
			d := s.request(x, check("k", 1, l))[0]
			via[d.Via]++
			if d.Remaining != 5000-1-i || d.Current != uint64(i)+1 {
				t.Fatalf("request %d, via %v: %d left and %d spent; want one hit more than before", i+1, d.Via, d.Remaining, d.Current)
			}
			time.Sleep(3 * time.Millisecond)
		}
		if via[transport.ViaLease] < 500 || via[transport.ViaHolder] < 10 {
			t.Errorf("decisions by via: %v; want at least 500 from leases and 10 from the holder", via)
		}
	})
}
