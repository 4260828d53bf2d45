package control

import (
	"errors"
	"testing"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

var replicationMessages = []testMessage{
	{KindDropReplica, map[string]hold.Message{
		"drop": &hold.DropReplica{PartitionID: 7, Hold: holdOf1, Seq: 70001, LastBatch: 6, Replica: "node-2"},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.DropReplica{PartitionID: p, Hold: r.hold(), Seq: r.number(), LastBatch: r.number(), Replica: r.name()}
	}},
	{KindReplicaBatch, map[string]hold.Message{"copies": releasedBatch()}, func(r random, _ hold.PartitionID) hold.Message {
		lines := new(table.Packed)
		m := &hold.ReplicaBatch{Number: r.number(), Sent: 1 + r.IntN(4), Entries: lines}
		for range m.Sent {
			lines.Add(&table.Export{Generations: []table.GenerationExport{r.history(r.IntN(3))}})
			m.List = append(m.List, hold.ReplicaUpdate{PartitionID: r.partition(), Epoch: r.number(), BaseEpoch: r.number(), BaseSeq: r.number(), Seq: r.number()})
		}
		return m
	}},
	{KindReplicaBatchReply, map[string]hold.Message{
		"copies-reply":                &hold.ReplicaBatchReply{Number: 5},
		"copies-reply with a refusal": &hold.ReplicaBatchReply{Number: 5, Refused: []hold.RefusedUpdate{{PartitionID: 7, Hold: holdOf2, Result: hold.StoreNoBase}}},
	}, func(r random, _ hold.PartitionID) hold.Message {
		m := &hold.ReplicaBatchReply{Number: r.number()}
		for range r.IntN(3) {
			m.Refused = append(m.Refused, hold.RefusedUpdate{PartitionID: r.partition(), Hold: r.hold(), Result: hold.StoreSuperseded + hold.StoreResult(r.IntN(4))})
		}
		return m
	}},
}

func releasedBatch() *hold.ReplicaBatch {
	lines := new(table.Packed)
	lines.Reset(1 << 50)
	lines.Add(releasedExport())
	return &hold.ReplicaBatch{
		Number: 5, Sent: 1, Entries: lines,
		List: []hold.ReplicaUpdate{{PartitionID: 7, Epoch: 301, BaseEpoch: 300, BaseSeq: 70000, Seq: 70001}},
	}
}

// Releases before cdada140 sent one message for each partition. Their numbers must stay unused.
func TestRetiredKindsAreRejected(t *testing.T) {
	for _, kind := range []byte{9, 10, 18} {
		if _, err := read([]byte{packetVersion, kind}); !errors.Is(err, errKind) {
			t.Errorf("read(kind %d) = %v, want %v", kind, err, errKind)
		}
	}
}
