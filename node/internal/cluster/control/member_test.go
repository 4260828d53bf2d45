package control

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
)

var memberMessages = []testMessage{
	{KindPing, map[string]hold.Message{
		"ping": &Ping{},
	}, func(random, hold.PartitionID) hold.Message {
		return &Ping{}
	}},
	{KindHeartbeat, map[string]hold.Message{
		"alive": &hold.Heartbeat{Cadence: hold.CadenceSlow, HoldsChecksum: 0x0102030405060708, OverridesChecksum: 0x1112131415161718},
		"alive in a large cluster": &hold.Heartbeat{Cadence: hold.CadenceIdle, HoldsChecksum: 1, OverridesChecksum: 2,
			IsSelective: true, WantsReply: true, BusyFor: 3, SentAt: 4},
	}, func(r random, _ hold.PartitionID) hold.Message {
		m := &hold.Heartbeat{Cadence: hold.Cadence(r.IntN(3)), HoldsChecksum: r.Uint64(), OverridesChecksum: r.Uint64(),
			IsSelective: true, WantsReply: r.IntN(2) == 0, BusyFor: time.Duration(r.Uint32()), SentAt: r.Uint64()}
		if r.IntN(2) == 0 {
			return m.Plain()
		}
		return m
	}},
	{KindAlarm, map[string]hold.Message{
		"alarm": &hold.Alarm{},
	}, func(random, hold.PartitionID) hold.Message {
		return &hold.Alarm{}
	}},
	{KindPatienceRequest, map[string]hold.Message{
		"patience": &hold.PatienceRequest{Scale: 2, SentAt: 300},
	}, func(r random, _ hold.PartitionID) hold.Message {
		return &hold.PatienceRequest{Scale: hold.Scale(r.IntN(int(hold.MaxScale) + 1)), SentAt: r.duration()}
	}},
	{KindPatienceGrant, map[string]hold.Message{
		"patient": &hold.PatienceGrant{Scale: 3, RequestedAt: 300},
	}, func(r random, _ hold.PartitionID) hold.Message {
		return &hold.PatienceGrant{Scale: 1 + hold.Scale(r.IntN(int(hold.MaxScale))), RequestedAt: r.duration()}
	}},
	{KindConfirm, map[string]hold.Message{
		"confirm": &hold.Confirm{Round: 12, Holds: []hold.ConfirmedHold{{PartitionID: 7, Epoch: 300}, {PartitionID: 4092, Epoch: 3}}},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &hold.Confirm{Round: r.Uint64()}
		for range r.IntN(5) {
			m.Holds = append(m.Holds, hold.ConfirmedHold{PartitionID: p, Epoch: r.Uint64() >> r.IntN(64)})
		}
		return m
	}},
	{KindConfirmed, map[string]hold.Message{
		"confirmed": &hold.Confirmed{Round: 12, Disputed: []hold.PartitionID{7, 4092}},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &hold.Confirmed{Round: r.Uint64()}
		for range r.IntN(5) {
			m.Disputed = append(m.Disputed, p)
		}
		return m
	}},
	{KindForget, map[string]hold.Message{
		"forget": &Forget{Name: "node-3", StartID: 1763780000123456789},
	}, func(r random, _ hold.PartitionID) hold.Message {
		return &Forget{Name: "n" + fmt.Sprint(r.IntN(9)), StartID: r.Uint64()}
	}},
	{KindWake, map[string]hold.Message{
		"wake": &Wake{Waiter: 0x0123456789abcdef},
	}, func(r random, _ hold.PartitionID) hold.Message {
		return &Wake{Waiter: r.Uint64()}
	}},
	{KindSeek, map[string]hold.Message{
		"seek": &Seek{Name: "node-3"},
	}, func(r random, _ hold.PartitionID) hold.Message {
		return &Seek{Name: "n" + fmt.Sprint(r.IntN(9))}
	}},
	{KindSeen, map[string]hold.Message{
		"seen": &Seen{Name: "node-3", Ago: 1500 * time.Microsecond},
	}, func(r random, _ hold.PartitionID) hold.Message {
		return &Seen{Name: "n" + fmt.Sprint(r.IntN(9)), Ago: time.Duration(r.IntN(1e9))}
	}},
	{KindRoster, map[string]hold.Message{
		"roster with IDs": &Roster{roster.Message{Roster: roster.Roster{
			Origin:    7,
			Seats:     []roster.Seat{{Term: 1, Holder: "a", ID: 5, Departures: 1}},
			Proposals: []roster.Proposal{{Term: 2, Holder: "a", ID: 6, Departures: 2}},
		}}},
		"roster": &Roster{roster.Message{
			Roster: roster.Roster{
				Origin:    1763780000123456789,
				Seats:     []roster.Seat{{Term: 1, Holder: "node-1"}, {Term: 2, Handovers: 300, Holder: "node-2", Away: true}, {Term: 3}},
				Proposals: []roster.Proposal{{Index: 2, Term: 4, Holder: "node-3"}},
			},
			HasQuorum: true, Yours: 0x0123456789abcdef, Absences: []roster.Absence{{Name: "node-2", For: time.Second}},
		}},
	}, func(r random, _ hold.PartitionID) hold.Message {
		m := &Roster{roster.Message{Roster: roster.Roster{Origin: r.Uint64()}, HasQuorum: r.bool(), Leaving: r.bool(), Yours: r.Uint64(), Unseen: r.bool()}}
		for range r.IntN(5) {
			m.Roster.Seats = append(m.Roster.Seats, roster.Seat{Term: r.number(), Handovers: r.number(), Holder: r.name(), Away: r.bool(),
				ID: r.Uint64(), Departures: r.number()})
			m.Roster.Proposals = append(m.Roster.Proposals, roster.Proposal{Index: r.number(), Term: r.number(), Holder: r.name(),
				ID: r.Uint64(), Departures: r.number()})
			m.Absences = append(m.Absences, roster.Absence{Name: r.name(), For: r.duration()})
		}
		return m
	}},
	{KindCatchUp, map[string]hold.Message{
		"catch up": &CatchUp{Round: 12, Holds: []hold.ConfirmedHold{{PartitionID: 7, Epoch: 300}, {PartitionID: 4092, Epoch: 3}}},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &CatchUp{Round: r.Uint64()}
		for range r.IntN(5) {
			m.Holds = append(m.Holds, hold.ConfirmedHold{PartitionID: p, Epoch: r.Uint64() >> r.IntN(64)})
		}
		return m
	}},
	{KindCatchUpReply, map[string]hold.Message{
		"caught up": &CatchUpReply{Round: 12, Responding: 3, Pending: []hold.PartitionID{7, 4092}},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &CatchUpReply{Round: r.Uint64(), Responding: r.Uint64() >> r.IntN(64)}
		for range r.IntN(5) {
			m.Pending = append(m.Pending, p)
		}
		return m
	}},
}
