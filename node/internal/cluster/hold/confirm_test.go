package hold_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A node that is short of CPU pauses repeatedly. A pause must cost only one request to each member,
// and no new epoch. That also holds while gossip does not list all members, as after a network partition.
func TestPauseCostsOneRequestPerMember(t *testing.T) {
	const others = 23
	m := hold.New(hold.Config{Name: "a", StartID: 1, Partitions: 4093, Timers: hold.Patience(1)})
	now := time.Hour
	view := hold.ViewChanged{Home: func(int) string { return "a" }, MayHold: true}
	m.Step(now, hold.Tick{})
	m.Step(now, view)
	for i := range others {
		view.Members = append(view.Members, hold.Peer{Name: fmt.Sprint("b", i), StartID: uint64(i + 2), Serving: true, Unlisted: i%2 == 0})
	}
	m.Step(now, view)
	before, _ := m.Hold(0)

	now += time.Second
	var round uint64
	sent := 0
	for _, e := range m.Step(now, hold.Tick{}) {
		if s, ok := e.(*hold.Send); ok {
			sent++
			if c, ok := s.Message.(*hold.Confirm); ok {
				round = c.Round
			}
		}
	}
	if sent != others || m.Counts().Unsure != 4093 {
		t.Errorf("after a pause: %d messages, %d unsure partitions; want %d and 4093", sent, m.Counts().Unsure, others)
	}
	sent = 0
	for _, peer := range view.Members {
		for _, e := range m.Step(now, &hold.Received{From: peer.Name, StartID: peer.StartID, Message: &hold.Confirmed{Round: round}}) {
			if _, ok := e.(*hold.Send); ok {
				sent++
			}
		}
	}
	if after, _ := m.Hold(0); sent != 0 || m.Counts().Unsure != 0 || after != before {
		t.Errorf("after the replies: %d messages, %d unsure partitions, hold %v; want 0, 0, %v", sent, m.Counts().Unsure, after, before)
	}
}

// A node that has quit gets no more ticks. That is not a pause.
func TestNodeThatHasQuitWasNotPaused(t *testing.T) {
	m := hold.New(hold.Config{Name: "a", StartID: 1, Partitions: 3, Timers: hold.Patience(1)})
	view := hold.ViewChanged{Home: func(int) string { return "a" }, MayHold: true}
	for _, e := range []hold.Event{hold.Tick{}, view, hold.Quit{}} {
		m.Step(time.Hour, e)
	}
	for _, e := range m.Step(time.Hour+time.Second, view) {
		if p, ok := e.(hold.WasPaused); ok {
			t.Errorf("Step() emitted WasPaused{%v} after Quit, want none", p.For)
		}
	}
}
