package hold_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A starvedStart is a new cluster whose other members are in contact, but too busy to reply.
type starvedStart struct {
	*hold.Machine
	others []hold.Peer
	now    time.Duration
	waves  []int // the requests to one member in each step that had any
}

func newStarvedStart(members int) *starvedStart {
	s := &starvedStart{Machine: hold.New(hold.Config{Name: "a", StartID: 1, Partitions: 85, Timers: hold.Patience(1)}), now: time.Hour}
	for i := range members - 1 {
		s.others = append(s.others, hold.Peer{Name: fmt.Sprint("b", i), StartID: uint64(i + 2), Serving: true})
	}
	s.step(hold.Tick{})
	s.step(hold.ViewChanged{Home: func(int) string { return "a" }, MayHold: true, Members: s.others})
	return s
}

func (s *starvedStart) step(e hold.Event) (requests int) {
	for _, effect := range s.Step(s.now, e) {
		if send, ok := effect.(*hold.Send); ok && send.To == "b0" {
			if _, ok := send.Message.(*hold.ClaimRequest); ok {
				requests++
			}
		}
	}
	if requests > 0 {
		s.waves = append(s.waves, requests)
	}
	return requests
}

func (s *starvedStart) run(d time.Duration) {
	for end := s.now + d; s.now < end; s.now += 20 * time.Millisecond {
		for _, member := range s.others {
			s.PacketArrived(member.Name, s.now)
			s.PacketAccepted(member.Name, s.now)
		}
		s.step(hold.Tick{})
	}
}

func TestFirstClaimsBackOffOnlyInALargeCluster(t *testing.T) {
	small, large := newStarvedStart(7), newStarvedStart(48)
	small.run(time.Minute)
	large.run(time.Minute)
	if n := len(small.waves); n < 300 {
		t.Errorf("7 members: %d waves in a minute without replies, want at least five a second", n)
	}
	if n := len(large.waves); n < 40 || n > 70 {
		t.Errorf("48 members: %d waves in a minute without replies, want about one a second", n)
	}
}

func TestFirstClaimsGoInWavesAfterLateReplies(t *testing.T) {
	s := newStarvedStart(48)
	s.run(5 * time.Second)
	if len(s.waves) < 2 || s.waves[0] != 32 || s.waves[1] != 32 {
		t.Errorf("the waves have %v rounds, want 32 in the first two", s.waves)
	}
}

func TestACheckDoesNotWaitForTheNextWave(t *testing.T) {
	s := newStarvedStart(48)
	s.run(300 * time.Millisecond)
	if requests := s.step(hold.CheckFailed{Partition: 84}); requests != 1 {
		t.Errorf("a check without a holder has started %d rounds, want 1", requests)
	}
}
