package hold_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A node that holds everything in a cluster of 100 was paused. The others are unlisted, so each
// partition needs a round. The node must spread them out: if one step took as long as a pause, it
// would stay paused forever.
func TestClaimRequestsAreLimitedPerStep(t *testing.T) {
	m := hold.New(hold.Config{Name: "a", StartID: 1, Partitions: 4093, Timers: hold.Patience(1)})
	now := time.Hour
	view := hold.ViewChanged{Home: func(int) string { return "a" }, MayHold: true}
	m.Step(now, hold.Tick{})
	m.Step(now, view)
	if held := m.Counts().Held; held != 4093 {
		t.Fatalf("alone, it holds %d partitions, want 4093", held)
	}
	for i := range 99 {
		view.Members = append(view.Members, hold.Peer{Name: fmt.Sprint("b", i), StartID: uint64(i + 2), Serving: true, Unlisted: true})
	}
	m.Step(now, view)
	requested := 0
	for _, e := range m.Step(now+time.Second, hold.Tick{}) {
		if s, ok := e.(*hold.Send); ok {
			if _, ok := s.Message.(*hold.ClaimRequest); ok {
				requested++
			}
		}
	}
	if requested == 0 || requested > 13_000 {
		t.Errorf("%d requests in one step, want 1 to 13,000", requested)
	}
}

// All members are starved of CPU: they send heartbeats, but reply to nothing. A node that was
// paused backs off. Once they reply, it soon holds all its partitions again.
func TestClaimRequestsBackOff(t *testing.T) {
	const others = 23
	m := hold.New(hold.Config{Name: "a", StartID: 1, Partitions: 4093, Timers: hold.Patience(1)})
	now := time.Hour
	view := hold.ViewChanged{Home: func(int) string { return "a" }, MayHold: true}
	m.Step(now, hold.Tick{})
	m.Step(now, view)
	for i := range others {
		view.Members = append(view.Members, hold.Peer{Name: fmt.Sprint("b", i), StartID: uint64(i + 2), Serving: true, Unlisted: true})
	}
	m.Step(now, view)
	now += time.Second

	requested, reply := 0, false
	step := func(e hold.Event) {
		var replies []*hold.Received
		for _, e := range m.Step(now, e) {
			s, _ := e.(*hold.Send)
			if s == nil {
				continue
			}
			if q, ok := s.Message.(*hold.ClaimRequest); ok {
				requested++
				i := slices.IndexFunc(view.Members, func(p hold.Peer) bool { return p.Name == s.To })
				replies = append(replies, &hold.Received{From: s.To, StartID: view.Members[i].StartID,
					Message: &hold.ClaimReply{PartitionID: q.PartitionID, Round: q.Round, Verdict: hold.VerdictPromise}})
			}
		}
		for _, r := range replies {
			if reply {
				m.Step(now, r)
			}
		}
	}
	run := func(d time.Duration) (questions int) {
		requested = 0
		for end := now + d; now < end; now += 20 * time.Millisecond {
			for _, x := range view.Members {
				m.PacketArrived(x.Name, now)
				m.PacketAccepted(x.Name, now)
			}
			step(hold.Tick{})
		}
		return requested
	}
	run(time.Second)
	if upperBound, n := 5_000, run(10*time.Second); n == 0 || n > upperBound {
		t.Errorf("%d requests in 10 s without replies, want 1 to %d", n, upperBound)
	}
	reply = true
	run(2 * time.Second)
	if unsure := m.Counts().Unsure; unsure > 0 {
		t.Errorf("%d unsure partitions 2 s after the replies resume, want 0", unsure)
	}
}

// The packets of one member arrive, but it accepts none, so it never gets a request. That is a failed
// link and no overload. With one round at a time, the partitions would have no holder for minutes.
func TestClaimRequestsDoNotBackOffForAFailedLink(t *testing.T) {
	m := hold.New(hold.Config{Name: "a", StartID: 1, Partitions: 4093, Timers: hold.Patience(1)})
	now := time.Hour
	view := hold.ViewChanged{Home: func(int) string { return "a" }, MayHold: true}
	m.Step(now, hold.Tick{})
	m.Step(now, view)
	view.Members = []hold.Peer{{Name: "b", StartID: 2, Serving: true, Unlisted: true}, {Name: "c", StartID: 3, Serving: true}}
	m.Step(now, view)
	now += time.Second

	for end := now + time.Second; now < end; now += 20 * time.Millisecond {
		m.PacketArrived("b", now)
		m.PacketAccepted("b", now)
		m.PacketArrived("c", now)
		var replies []*hold.ClaimReply
		for _, e := range m.Step(now, hold.Tick{}) {
			if s, ok := e.(*hold.Send); ok && s.To == "b" {
				if q, ok := s.Message.(*hold.ClaimRequest); ok {
					replies = append(replies, &hold.ClaimReply{PartitionID: q.PartitionID, Round: q.Round, Verdict: hold.VerdictPromise})
				}
			}
		}
		for _, reply := range replies {
			m.Step(now, &hold.Received{From: "b", StartID: 2, Message: reply})
		}
	}
	if unsure := m.Counts().Unsure; unsure > 0 {
		t.Errorf("%d unsure partitions 1 s after a pause, want 0", unsure)
	}
}
