package hold_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A neighborhood is the machine of n00 in a busy cluster. The test plays the others, which reply to heartbeats
// and send nothing else.
type neighborhood struct {
	m      *hold.Machine
	now    time.Duration
	view   hold.ViewChanged
	old    string // this member sees a small cluster
	silent string // this member sends and accepts nothing

	heartbeats, alarms map[string]int // that each member has got in the last wait
	queries            map[string]int
	verdicts           []hold.Verdict // of its replies to claims
}

func newNeighborhood(members int, old string) *neighborhood {
	n := &neighborhood{now: time.Hour, old: old, queries: map[string]int{}}
	n.m = hold.New(hold.Config{Name: "n00", StartID: 1, Partitions: 1, Timers: hold.Patience(1)})
	n.view = hold.ViewChanged{MayHold: true, Home: func(int) string { return "n01" }, Successors: func(int) [2]string { return [2]string{} }}
	for i := 1; i < members; i++ {
		n.view.Members = append(n.view.Members, crowdMember(i))
	}
	n.step(n.view)
	n.wait(time.Second)
	return n
}

func (n *neighborhood) step(e hold.Event) {
	for _, effect := range slices.Clone(n.m.Step(n.now, e)) {
		if s, ok := effect.(*hold.Send); ok {
			n.deliver(s.To, s.Message)
		}
	}
}

func (n *neighborhood) member(name string) hold.Peer {
	return n.view.Members[slices.IndexFunc(n.view.Members, func(p hold.Peer) bool { return p.Name == name })]
}

func (n *neighborhood) from(name string, msg hold.Message) {
	n.m.PacketArrived(name, n.now+ms)
	n.step(&hold.Received{From: name, StartID: n.member(name).StartID, Message: msg})
}

func (n *neighborhood) deliver(to string, msg hold.Message) {
	if to != n.silent {
		n.m.PacketAccepted(to, n.now+ms)
	}
	switch msg := msg.(type) {
	case *hold.ClaimReply:
		n.verdicts = append(n.verdicts, msg.Verdict)
	case *hold.HolderQuery:
		n.queries[to]++
	case *hold.Alarm:
		n.alarms[to]++
	case *hold.Heartbeat:
		n.heartbeats[to]++
		if to != n.silent && (msg.WantsReply || !msg.IsSelective) {
			n.from(to, &hold.Heartbeat{IsSelective: msg.IsSelective && to != n.old})
		}
	}
}

func (n *neighborhood) wait(d time.Duration) {
	n.heartbeats, n.alarms = map[string]int{}, map[string]int{}
	for range d / (20 * ms) {
		n.now += 20 * ms
		n.step(hold.Tick{})
		if beat := n.m.NextHeartbeat(n.now); beat != nil {
			for _, member := range n.view.Members {
				if n.m.GetsRegularHeartbeats(member.Name) {
					n.deliver(member.Name, beat)
				}
			}
		}
	}
}

// watched lets a second pass, and returns the members that have got a heartbeat in each interval.
func (n *neighborhood) watched() (names []string) {
	n.wait(time.Second)
	for _, member := range n.view.Members {
		if n.heartbeats[member.Name] >= 10 {
			names = append(names, member.Name)
		}
	}
	return names
}

// nonNeighbor returns a member that is presumed to be in contact.
func (n *neighborhood) nonNeighbor() string {
	return n.view.Members[slices.IndexFunc(n.view.Members, func(p hold.Peer) bool { return n.isPresumed(p.Name) })].Name
}

func (n *neighborhood) isPresumed(name string) bool {
	isPresumed, _ := n.m.Presumption(name, n.member(name).StartID)
	return isPresumed
}

func TestWhoGetsEveryHeartbeat(t *testing.T) {
	expect(t, "watched members among 7", len(newNeighborhood(7, "").watched()), 6)
	for _, members := range []int{8, 24} {
		n := newNeighborhood(members, "")
		if got, want := n.watched(), slices.Sorted(slices.Values(n.m.Keepers())); len(got) != 3 || !slices.Equal(got, want) {
			t.Errorf("among %d members, it watches %v, want its three keepers %v", members, got, want)
		}
	}
	old := newNeighborhood(24, "").nonNeighbor()
	if got := newNeighborhood(24, old).watched(); len(got) != 4 || !slices.Contains(got, old) {
		t.Errorf("it watches %v, want its keepers and %s, which sees a small cluster", got, old)
	}
}

func TestAClusterThatShrinksToSevenWatchesAllAgain(t *testing.T) {
	n := newNeighborhood(8, "")
	n.view.Members = n.view.Members[:6]
	n.step(n.view)
	expect(t, "watched members", len(n.watched()), 6)
}

func TestTheOtherMembersTakeTurns(t *testing.T) {
	n := newNeighborhood(24, "")
	n.wait(4 * time.Second)
	for _, member := range n.view.Members {
		if !slices.Contains(n.m.Keepers(), member.Name) {
			expect(t, "heartbeats for "+member.Name, n.heartbeats[member.Name], 1)
		}
	}
}

func TestAMemberThatWatchesGetsAReply(t *testing.T) {
	n := newNeighborhood(24, "")
	for name, replies := range map[string]int{n.nonNeighbor(): 1, n.m.Keepers()[0]: 0} {
		n.wait(0)
		n.from(name, &hold.Heartbeat{IsSelective: true, WantsReply: true})
		expect(t, "replies to "+name, n.heartbeats[name], replies)
	}
}

func TestASilentNeighborRaisesOneAlarm(t *testing.T) {
	n := newNeighborhood(24, "")
	n.silent = n.m.Keepers()[0]
	n.wait(100 * ms)
	expect(t, "members alarmed before a heartbeat is missed", len(n.alarms), 0)
	n.wait(140 * ms)
	expect(t, "members alarmed after that", len(n.alarms), 23)
	n.wait(2 * time.Second)
	expect(t, "members alarmed again", len(n.alarms), 1)
	if n.alarms[n.silent] == 0 {
		t.Errorf("it repeats the alarm to %v, want %s, which has not accepted it", n.alarms, n.silent)
	}
}

func TestWhichSilencesRaiseNoAlarm(t *testing.T) {
	for name, prepare := range map[string]func(n *neighborhood){
		"another member was first": func(n *neighborhood) {
			n.wait(120 * ms)
			n.from(n.nonNeighbor(), &hold.Alarm{})
		},
		"the neighbor is leaving": func(n *neighborhood) {
			n.view.Members[slices.Index(n.view.Members, n.member(n.silent))].Leaving = true
			n.step(n.view)
		},
	} {
		n := newNeighborhood(24, "")
		n.silent = n.m.Keepers()[0]
		prepare(n)
		n.wait(time.Second)
		expect(t, name+": members alarmed", len(n.alarms), 0)
	}
}

func TestAnAlarmFindsASilentNonNeighbor(t *testing.T) {
	n := newNeighborhood(24, "")
	n.silent = n.nonNeighbor()
	alarmedAt := n.now
	n.from(n.m.Keepers()[0], &hold.Alarm{})
	n.wait(200 * ms)
	expect(t, "members asked", len(n.heartbeats), 23)
	_, until := n.m.Presumption(n.silent, n.member(n.silent).StartID)
	expect(t, "the silence counts from", until, alarmedAt-200*ms)
	if got := n.watched(); len(got) != 4 || !slices.Contains(got, n.silent) {
		t.Errorf("it watches %v, want its keepers and %s", got, n.silent)
	}
	expect(t, "members alarmed", len(n.alarms), 0)
}

func TestWhatEndsAPresumption(t *testing.T) {
	for name, event := range map[string]func(n *neighborhood, p hold.Peer){
		"a refused connection": func(n *neighborhood, p hold.Peer) { n.step(hold.Unreachable{Name: p.Name, StartID: p.StartID}) },
		"closed connections":   func(n *neighborhood, p hold.Peer) { n.m.ConnectionsClosed(p.Name, p.StartID) },
		"a relay":              func(n *neighborhood, p hold.Peer) { n.step(hold.RelayFound{Holder: p.Name, Through: n.m.Keepers()[0]}) },
		"another checksum": func(n *neighborhood, p hold.Peer) {
			n.from(p.Name, &hold.Heartbeat{IsSelective: true, HoldsChecksum: 1})
		},
		"a pause of this node": func(n *neighborhood, _ hold.Peer) { n.now += time.Second; n.step(hold.RunTimers{}) },
		"gossip drops it": func(n *neighborhood, p hold.Peer) {
			without := n.view
			without.Members = slices.DeleteFunc(slices.Clone(n.view.Members), func(other hold.Peer) bool { return other == p })
			n.step(without)
		},
	} {
		n := newNeighborhood(24, "")
		nonNeighbor := n.nonNeighbor()
		event(n, n.member(nonNeighbor))
		expect(t, "after "+name+", it is presumed", n.isPresumed(nonNeighbor), false)
	}
}

// holdOf makes a member the holder of the only partition.
func (n *neighborhood) holdOf(name string, epoch uint64) hold.Hold {
	h := hold.Hold{Epoch: epoch, StartID: n.member(name).StartID, Holder: name}
	n.from(name, &hold.HolderInfo{Hold: h})
	return h
}

// The holder refuses connections, but may still decide. The claimer cannot know that unless it is a neighbor.
func TestAVoterThatHearsTheHolderWaitsForIt(t *testing.T) {
	for stillSends, want := range map[bool]hold.Verdict{true: hold.VerdictBusy, false: hold.VerdictPromise} {
		n := newNeighborhood(24, "")
		holder := n.member(n.nonNeighbor())
		target := n.holdOf(holder.Name, 3)
		n.from(holder.Name, &hold.Heartbeat{IsSelective: true, WantsReply: true})
		n.silent = holder.Name
		if !stillSends {
			n.m.ConnectionsClosed(holder.Name, holder.StartID)
		}
		n.from(n.m.Keepers()[0], &hold.ClaimRequest{Round: 1, Target: target, Epoch: 5})
		n.step(hold.Unreachable{Name: holder.Name, StartID: holder.StartID})
		n.wait(100 * ms)
		if !slices.Equal(n.verdicts, []hold.Verdict{want}) {
			t.Errorf("the holder still sends: %v; the voter replies %v, want %v", stillSends, n.verdicts, want)
		}
	}
}

// A virtual machine that was frozen sends heartbeats only to its neighbors, which need not be the new holders.
func TestAMemberThatReturnsAfterATakeoverIsQueried(t *testing.T) {
	for wasReplaced, want := range map[bool]int{true: 1, false: 0} {
		n := newNeighborhood(24, "")
		frozen := n.nonNeighbor()
		n.holdOf(frozen, 3)
		n.silent = frozen
		n.wait(300 * ms)
		if wasReplaced {
			n.holdOf(n.m.Keepers()[0], 5)
		}
		n.queries = map[string]int{}
		n.from(frozen, &hold.Heartbeat{IsSelective: true})
		n.wait(20 * ms)
		if n.queries[frozen] != want {
			t.Errorf("it was replaced: %v; it gets %d queries, want %d", wasReplaced, n.queries[frozen], want)
		}
	}
}
