package hold_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

const (
	crowdSize = 24
	// Each member of a crowd is the home of this many partitions.
	crowdShare      = 100
	crowdPartitions = crowdSize * crowdShare
)

// A crowd is the machine of n00 in an idle cluster, and counts its work. The test plays the others.
// Partition p has the home p mod 24, and the next two members are its successors.
type crowd struct {
	m      *hold.Machine
	now    time.Duration
	view   hold.ViewChanged
	silent string // this member sends and accepts nothing
	isBusy bool   // checks arrive

	work work
	sent []*hold.Send
}

type work struct{ walks, ringLookups, routes, messages int }

func crowdMember(i int) hold.Peer {
	i %= crowdSize
	return hold.Peer{Name: fmt.Sprintf("n%02d", i), StartID: uint64(i + 1), Serving: true}
}

// startingCrowd returns a machine that has been in contact with all members, but does not serve yet.
func startingCrowd() *crowd {
	c := &crowd{now: time.Hour, m: hold.New(hold.Config{Name: "n00", StartID: 1, Partitions: crowdPartitions, Timers: hold.Patience(1)})}
	c.view.Home = func(p int) string {
		c.work.ringLookups++
		return crowdMember(p).Name
	}
	c.view.Successors = func(p int) [2]string { return [2]string{crowdMember(p + 1).Name, crowdMember(p + 2).Name} }
	for i := 1; i < crowdSize; i++ {
		c.view.Members = append(c.view.Members, crowdMember(i))
	}
	c.step(c.view)
	c.wait(time.Second)
	c.step(c.view)
	return c
}

// servingCrowd returns a machine that knows all holders, except that the members in late have claimed nothing.
func servingCrowd(late ...string) *crowd {
	c := startingCrowd()
	c.serve()
	for p := range crowdPartitions {
		if home := crowdMember(p); home.Name != "n00" && !slices.Contains(late, home.Name) {
			h := hold.Hold{Epoch: 3, StartID: home.StartID, Holder: home.Name}
			c.from(home.Name, &hold.HolderInfo{PartitionID: hold.PartitionID(p), Hold: h, Replica: crowdMember(p + 1).Name})
		}
	}
	c.cooperate(3 * time.Second)
	return c
}

func (c *crowd) serve() {
	c.view.MayHold = true
	c.step(c.view)
}

func (c *crowd) step(e hold.Event) {
	for _, effect := range c.m.Step(c.now, e) {
		switch effect := effect.(type) {
		case hold.RouteChanged:
			c.work.routes++
		case *hold.Send:
			c.work.messages++
			c.sent = append(c.sent, effect)
		}
	}
}

func (c *crowd) from(name string, msg hold.Message) {
	i := slices.IndexFunc(c.view.Members, func(p hold.Peer) bool { return p.Name == name })
	c.step(&hold.Received{From: name, StartID: c.view.Members[i].StartID, Message: msg})
}

// wait lets time pass, in which the members send only heartbeats.
func (c *crowd) wait(d time.Duration) {
	for range d / (20 * ms) {
		c.now += 20 * ms
		for _, member := range c.view.Members {
			if member.Name != c.silent {
				c.m.PacketArrived(member.Name, c.now)
				c.m.PacketAccepted(member.Name, c.now)
				c.from(member.Name, &hold.Heartbeat{Cadence: hold.CadenceSlow})
			}
		}
		c.step(hold.Tick{Idle: !c.isBusy})
		if c.m.NeedsReplication() {
			c.step(hold.ReplicationDue{Seq: func(int) uint64 { return 0 }, Changed: slices.Values([]int{})})
		}
	}
}

// cooperate lets time pass, in which the members agree to everything. It returns what the machine has sent.
func (c *crowd) cooperate(d time.Duration) (all []*hold.Send) {
	for range d / (20 * ms) {
		sent := c.sent
		c.sent = nil
		for _, s := range sent {
			switch msg := s.Message.(type) {
			case *hold.ClaimRequest:
				c.from(s.To, &hold.ClaimReply{PartitionID: msg.PartitionID, Round: msg.Round, Verdict: hold.VerdictPromise})
			case *hold.ReplicaBatch:
				c.from(s.To, &hold.ReplicaBatchReply{Number: msg.Number})
			case *hold.Handoff:
				c.from(s.To, &hold.HandoffReply{PartitionID: msg.PartitionID, Offered: msg.Hold, OK: true, Hold: msg.Hold})
			}
		}
		all = append(all, sent...)
		c.wait(20 * ms)
	}
	return all
}

func (c *crowd) workOf(f func()) work {
	c.work = work{}
	before := c.m.Walks()
	f()
	c.work.walks = c.m.Walks() - before
	return c.work
}

// urgentAnnouncements returns the members that learn at once that a partition has this replica.
func urgentAnnouncements(sent []*hold.Send, partition int, replica string) (urgent []string, all int) {
	for _, s := range sent {
		if info, ok := s.Message.(*hold.HolderInfo); ok && info.Partition() == partition && info.Replica == replica {
			all++
			if !s.MayWait {
				urgent = append(urgent, s.To)
			}
		}
	}
	return urgent, all
}

func TestALateMemberCausesNoWork(t *testing.T) {
	c := servingCrowd("n05")
	expect(t, "work while a member has not claimed its partitions", c.workOf(func() {
		c.wait(2 * time.Second)
		expect(t, "Unheld()", c.m.Unheld(), crowdShare)
		expect(t, "HomeNotHeld()", c.m.HomeNotHeld(), 0)
	}), work{})
	for _, c.silent = range []string{"n07", ""} {
		expect(t, "work while a member is silent, and when it is back", c.workOf(func() { c.wait(2 * time.Second) }), work{})
	}
}

func TestAViewChangesOnlyTheRoutesThatItConcerns(t *testing.T) {
	c := servingCrowd()
	view := func() { c.step(c.view) }
	c.view.Members = append(c.view.Members, hold.Peer{Name: "n99", StartID: 99, Serving: true})
	expect(t, "routes that a new member changes", c.workOf(view).routes, 0)
	c.view.Members[4].Leaving = true
	expect(t, "routes that a leaving member changes, as holder and as replica", c.workOf(view).routes, 2*crowdShare)
	c.view.IsRepeat = true
	expect(t, "work for a repeated view", c.workOf(view), work{})
}

func TestAStartingNodeChangesRoutesOnlyWithItsRelays(t *testing.T) {
	c := startingCrowd()
	c.view.IsRepeat = true
	view := func() { c.step(c.view) }
	expect(t, "work for a repeated view", c.workOf(view), work{})
	c.silent = "n07"
	c.wait(time.Second)
	expect(t, "routes after a relay has fallen silent", c.workOf(view).routes, crowdPartitions)
}

func TestWhichAnnouncementsNeedTheirOwnPacket(t *testing.T) {
	const others, first, last = crowdSize - 1, 0, crowdPartitions - crowdSize
	for name, x := range map[string]struct {
		isBusy    bool
		partition int
		isReplica bool
		urgent    int
	}{
		"a claim that further waves follow": {partition: first, urgent: 0},
		"the same while checks arrive":      {isBusy: true, partition: first, urgent: others},
		"the last claim":                    {partition: last, urgent: others},
		"a replica, and two successors":     {isBusy: true, partition: first, isReplica: true, urgent: 3},
	} {
		c := startingCrowd()
		c.isBusy = x.isBusy
		c.wait(20 * ms)
		c.serve()
		sent, replica := c.cooperate(time.Second), ""
		if x.isReplica {
			replica = c.m.Explain(x.partition).Replica
		}
		urgent, all := urgentAnnouncements(sent, x.partition, replica)
		if len(urgent) != x.urgent || all != others {
			t.Errorf("%s: announced to %d members, and at once to %v; want %d and %d", name, all, urgent, others, x.urgent)
		}
	}
}

func TestALeavingNodeHandsOffToAFewMembersAtATime(t *testing.T) {
	c := servingCrowd()
	c.view.Home = func(p int) string { return c.view.Members[p%len(c.view.Members)].Name }
	c.step(c.view)
	c.wait(20 * ms) // the new homes become the replicas
	c.step(hold.Leave{})
	most := 0
	for range 50 {
		receivers := map[string]bool{}
		for _, s := range c.cooperate(20 * ms) {
			if _, ok := s.Message.(*hold.Handoff); ok {
				receivers[s.To] = true
			}
		}
		most = max(most, len(receivers))
	}
	if most > 6 {
		t.Errorf("handoffs to %d members in one tick, want at most 6", most)
	}
	expect(t, "after a second, MayQuit()", c.m.MayQuit(), true)
}
