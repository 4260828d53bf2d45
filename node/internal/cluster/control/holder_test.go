package control

import (
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

var holderMessages = []testMessage{
	{KindHolderInfo, map[string]hold.Message{
		"holds":        &hold.HolderInfo{PartitionID: 258, Hold: holdOf1, Replica: "node-2"},
		"holds nobody": &hold.HolderInfo{PartitionID: 258},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.HolderInfo{PartitionID: p, Hold: r.hold(), Replica: r.name()}
	}},
	{KindHolderQuery, map[string]hold.Message{
		"who": &hold.HolderQuery{},
	}, func(random, hold.PartitionID) hold.Message {
		return &hold.HolderQuery{}
	}},
}
