package control

import (
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

var handoffMessages = []testMessage{
	{KindHandoff, map[string]hold.Message{
		"flip": &hold.Handoff{PartitionID: 7, SenderHold: holdOf1, Hold: holdOf2, Generation: table.GenerationName{Epoch: 300, StartID: 4}, Base: versionOf1, Seq: 70001,
			Leaving: true, ClaimedAgo: 2000000, Entries: releasedExport()},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &hold.Handoff{PartitionID: p, SenderHold: r.hold(), Hold: r.hold(), Generation: table.GenerationName{Epoch: r.number(), StartID: r.Uint64()}, Base: r.version(),
			Seq: r.number(), Leaving: r.bool(), ClaimedAgo: r.duration()}
		if l := r.lines(); l != nil {
			m.Entries = l
		}
		return m
	}},
	{KindHandoffReply, map[string]hold.Message{
		"flipped":      &hold.HandoffReply{PartitionID: 7, Offered: holdOf2, Result: hold.StoreNoCapacity, Hold: holdOf1, Floor: 300},
		"flipped well": &hold.HandoffReply{PartitionID: 7, Offered: holdOf2, OK: true, Hold: holdOf2, Floor: 301},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &hold.HandoffReply{PartitionID: p, Offered: r.hold(), OK: r.bool(), Hold: r.hold(), Floor: r.number()}
		if !m.OK {
			m.Result = hold.StoreResult(1 + r.IntN(int(hold.StoreNotReady)))
		}
		return m
	}},
	{KindReturn, map[string]hold.Message{
		"return": &hold.Return{PartitionID: 7, Hold: holdOf2, Number: 8, Entries: releasedExport()},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &hold.Return{PartitionID: p, Hold: r.hold(), Number: r.Uint64(), SentAt: r.Uint64() * r.Uint64N(2)}
		if l := r.lines(); l != nil {
			m.Entries = l
		}
		return m
	}},
	{KindReturnReply, map[string]hold.Message{
		"returned": &hold.ReturnReply{PartitionID: 7, Number: 8, OK: true, Hold: holdOf2},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.ReturnReply{PartitionID: p, Number: r.Uint64(), OK: r.bool(), Hold: r.hold()}
	}},
}
