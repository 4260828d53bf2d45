package hold_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A disputedHolder holds all partitions and was paused. A member has disputed them, so each needs a round.
type disputedHolder struct {
	*hold.Machine
	now      time.Duration
	members  map[string]uint64 // start IDs
	replies  func(member string) bool
	requests int // the ClaimRequests so far
}

func nobody(string) bool    { return false }
func everybody(string) bool { return true }

func newDisputedHolder(others int, replies func(member string) bool) *disputedHolder {
	h := &disputedHolder{
		Machine: hold.New(hold.Config{Name: "a", StartID: 1, Partitions: 4093, Timers: hold.Patience(1)}),
		now:     time.Hour, members: map[string]uint64{}, replies: replies,
	}
	view := hold.ViewChanged{Home: func(int) string { return "a" }, MayHold: true}
	h.step(hold.Tick{})
	h.step(view)
	for i := range others {
		member := hold.Peer{Name: fmt.Sprint("b", i), StartID: uint64(i + 2), Serving: true}
		view.Members = append(view.Members, member)
		h.members[member.Name] = member.StartID
	}
	h.step(view)
	h.now += time.Second
	h.step(hold.Tick{})
	return h
}

// step passes an event to the machine, and then the replies of the members. b0 disputes every hold.
func (h *disputedHolder) step(e hold.Event) {
	var replies []*hold.Received
	for _, e := range h.Step(h.now, e) {
		s, ok := e.(*hold.Send)
		if !ok {
			continue
		}
		reply := func(m hold.Message) {
			replies = append(replies, &hold.Received{From: s.To, StartID: h.members[s.To], Message: m})
		}
		switch m := s.Message.(type) {
		case *hold.Confirm:
			if s.To == "b0" {
				confirmed := &hold.Confirmed{Round: m.Round}
				for _, held := range m.Holds {
					confirmed.Disputed = append(confirmed.Disputed, held.PartitionID)
				}
				reply(confirmed)
			}
		case *hold.ClaimRequest:
			h.requests++
			if h.replies(s.To) {
				reply(&hold.ClaimReply{PartitionID: m.PartitionID, Round: m.Round, Verdict: hold.VerdictPromise})
			}
		}
	}
	for _, r := range replies {
		h.step(r)
	}
}

// run lets time pass. The packets of all members arrive, and all but unreached accept this node's.
func (h *disputedHolder) run(d time.Duration, unreached string) (requests int) {
	before := h.requests
	for end := h.now + d; h.now < end; h.now += 20 * time.Millisecond {
		for name := range h.members {
			h.PacketArrived(name, h.now)
			if name != unreached {
				h.PacketAccepted(name, h.now)
			}
		}
		h.step(hold.Tick{})
	}
	return h.requests - before
}

// If one step took as long as a pause, the node would stay paused forever.
func TestClaimRequestsAreLimitedPerStep(t *testing.T) {
	if h := newDisputedHolder(99, nobody); h.requests == 0 || h.requests > 13_000 {
		t.Errorf("%d requests in one step, want 1 to 13,000", h.requests)
	}
}

// All members are starved of CPU: they send heartbeats, but reply to no request. The node backs off.
// Once they reply, it soon holds all its partitions again.
func TestClaimRequestsBackOff(t *testing.T) {
	h := newDisputedHolder(23, nobody)
	h.run(time.Second, "")
	if upperBound, n := 5_000, h.run(10*time.Second, ""); n == 0 || n > upperBound {
		t.Errorf("%d requests in 10 s without replies, want 1 to %d", n, upperBound)
	}
	h.replies = everybody
	h.run(2*time.Second, "")
	if unsure := h.Counts().Unsure; unsure > 0 {
		t.Errorf("%d unsure partitions 2 s after the replies resume, want 0", unsure)
	}
}

// With one round at a time, the turn of the last partition would come long after the check's deadline.
func TestAWaitingCheckStartsItsRoundDuringABackoff(t *testing.T) {
	const last = 4092
	h := newDisputedHolder(23, nobody)
	h.run(time.Second, "")
	if kind := h.Route(last).Kind; kind != hold.RouteWait {
		t.Fatalf("route before the check = %v, want wait", kind)
	}
	h.replies = everybody
	own, _ := h.Hold(last)
	h.step(hold.CheckFailed{Partition: last, Epoch: own.Epoch})
	if kind := h.Route(last).Kind; kind != hold.RouteLocal {
		t.Errorf("route after the check = %v, want here", kind)
	}
	own, _ = h.Hold(last)
	before := h.requests
	if h.step(hold.CheckFailed{Partition: last, Epoch: own.Epoch}); h.requests != before {
		t.Errorf("a late report has caused %d requests, want none", h.requests-before)
	}
}

// The packets of one member arrive, but it accepts none, so it never gets a request. That is a failed
// link and no overload. With one round at a time, the partitions would have no holder for minutes.
func TestClaimRequestsDoNotBackOffForAFailedLink(t *testing.T) {
	h := newDisputedHolder(2, func(member string) bool { return member == "b0" })
	h.run(time.Second, "b1")
	if unsure := h.Counts().Unsure; unsure > 0 {
		t.Errorf("%d unsure partitions 1 s after a pause, want 0", unsure)
	}
}
