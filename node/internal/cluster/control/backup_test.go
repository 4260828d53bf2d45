package control

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

var backupMessages = []testMessage{
	{DropCopy, map[string]hold.Message{
		"drop": &hold.DropCopy{PartitionID: 7, Hold: holdOf1, Seq: 70001, LastBackup: 6, Replica: "node-2"},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.DropCopy{PartitionID: p, Hold: r.hold(), Seq: r.number(), LastBackup: r.number(), Replica: r.name()}
	}},
	{Copies, map[string]hold.Message{"copies": releasedCopies()}, func(r random, _ hold.PartitionID) hold.Message {
		lines := new(table.Packed)
		m := &hold.Copies{Number: r.number(), Sent: 1 + r.IntN(4), Lines: lines}
		for range m.Sent {
			lines.Add(&table.Export{Generations: []table.GenerationExport{r.history(r.IntN(3))}})
			m.List = append(m.List, hold.Copy{PartitionID: r.partition(), Epoch: r.number(), BaseEpoch: r.number(), BaseSeq: r.number(), Seq: r.number()})
		}
		return m
	}},
	{CopiesReply, map[string]hold.Message{
		"copies-reply":                &hold.CopiesReply{Number: 5},
		"copies-reply with a refusal": &hold.CopiesReply{Number: 5, Refused: []hold.RefusedCopy{{PartitionID: 7, Hold: holdOf2, Result: hold.StoreNoBase}}},
	}, func(r random, _ hold.PartitionID) hold.Message {
		m := &hold.CopiesReply{Number: r.number()}
		for range r.IntN(3) {
			m.Refused = append(m.Refused, hold.RefusedCopy{PartitionID: r.partition(), Hold: r.hold(), Result: hold.StoreSuperseded + hold.StoreResult(r.IntN(4))})
		}
		return m
	}},
}

func releasedCopies() *hold.Copies {
	lines := new(bucket.Packed)
	lines.Reset(1 << 50)
	lines.Add(releasedLines())
	return &hold.Copies{
		Number: 5, Sent: 1, Lines: lines,
		List: []hold.Copy{{PartitionID: 7, Epoch: 301, BaseEpoch: 300, BaseSeq: 70000, Seq: 70001}},
	}
}

// Members of the release before this one send a Backup to a member that has just started. It
// arrives as a Copies of one partition, and they understand the answers.
func TestABackupIsACopies(t *testing.T) {
	packets := releasedPackets(t)
	for name, want := range map[string]struct {
		base  hold.Version
		lines *table.Export
	}{"backup": {copyOf1, releasedLines()}, "backup without lines": {hold.Version{}, &table.Export{Seq: 70001, Full: true}}} {
		got, err := read(packets[name])
		if err != nil {
			t.Fatal(name, err)
		}
		c := got[0].(*hold.Copies)
		if x := (hold.Copy{PartitionID: 7, Epoch: 300, BaseEpoch: want.base.Epoch, BaseSeq: want.base.Seq, Seq: 70001}); c.Number != 5 || c.Sent != 1 || !slices.Equal(c.List, []hold.Copy{x}) {
			t.Errorf("%s: %+v", name, c)
		}
		var lines table.Export
		if err := PackedIn(c).ReadInto(&lines, 0); err != nil || !bytes.Equal(table.AppendExport(nil, &lines), table.AppendExport(nil, want.lines)) {
			t.Errorf("%s: %+v, %v", name, lines, err)
		}
		stored := packetOf(&hold.CopiesReply{Number: c.Number, Backup: c.Backup})
		if first := packets["acks"][3:6]; !bytes.Equal(stored, append([]byte{packetVersion, byte(BackupAcks), 1}, first...)) {
			t.Errorf("%s: the answer that it is stored is %x", name, stored)
		}
		refused := packetOf(&hold.CopiesReply{Number: c.Number, Backup: c.Backup, Refused: []hold.RefusedCopy{{PartitionID: 7, Hold: holdOf2, Result: hold.StoreNoBase}}})
		if !bytes.Equal(refused, packets["refused"]) {
			t.Errorf("%s: the refusal is %x", name, refused)
		}
	}
	for _, name := range []string{"acks", "refused"} {
		if _, err := read(packets[name]); !errors.Is(err, errKind) {
			t.Errorf("%s, though this node has sent no Backup: %v", name, err)
		}
	}
}
