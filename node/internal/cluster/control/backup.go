package control

import (
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// Members of the release before this one send a Backup for each partition to a member that has just
// started, until gossip tells them that it understands hold.Copies. Here a Backup becomes a Copies
// of one partition, and the answer becomes one that they understand. No Backup is sent any more.
// Once that release is no neighbour, this file and hold.Backup go.

func readBackup(f *fields, x *hold.Copies) {
	if f.mode != reading {
		panic("mail: no Backup is sent")
	}
	old := new(hold.Backup)
	var base hold.Version
	var seq uint64
	var lines hold.Lines
	f.partition(&old.PartitionID)
	f.hold(&old.Hold)
	f.version(&base)
	f.number(&seq)
	f.number(&x.Number)
	f.lines(&lines, nil)
	x.Backup = old
	x.List = append(x.List[:0], hold.Copy{PartitionID: old.PartitionID, Epoch: old.Hold.Epoch, BaseEpoch: base.Epoch, BaseSeq: base.Seq, Seq: seq})
	x.Sent = 1
	packed := PackedIn(x)
	packed.Reset(0)
	if lines != nil {
		packed.Add(linesIn(lines))
	} else {
		packed.Add(&table.Export{Seq: seq, Full: true})
	}
}

// kindForBackup returns the kind of an answer to a Backup.
func kindForBackup(x *hold.CopiesReply) Kind {
	if len(x.Refused) > 0 {
		return BackupRefused
	}
	return BackupAcks
}

func writeBackupAck(f *fields, x *hold.CopiesReply) {
	one := uint64(1)
	f.number(&one)
	f.partition(&x.Backup.PartitionID)
	f.number(&x.Number)
}

func writeBackupRefused(f *fields, x *hold.CopiesReply) {
	f.partition(&x.Backup.PartitionID)
	f.hold(&x.Refused[0].Hold)
	f.hold(&x.Backup.Hold)
	f.number(&x.Number)
	code(f, &x.Refused[0].Result, hold.StoreSuperseded, hold.StoreNotReady)
}
