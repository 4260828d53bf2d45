package hold_test

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// BenchmarkReplication measures the work of two machines for the changes of one partition: the
// holder sends them, the replica stores and acknowledges them, and the holder handles the
// acknowledgement.
func BenchmarkReplication(b *testing.B) {
	const parts = 1364
	now := time.Hour
	view := func(others ...hold.Peer) hold.ViewChanged {
		return hold.ViewChanged{Home: func(int) string { return "b" }, Successors: func(int) [2]string { return [2]string{"c"} }, Members: others, MayHold: true}
	}
	holder := hold.New(hold.Config{Name: "b", StartID: 2, Partitions: parts, Timers: hold.Patience(1)})
	replica := hold.New(hold.Config{Name: "c", StartID: 3, Partitions: parts, Timers: hold.Patience(1)})
	var messages, back []hold.Message
	collect := func(to *[]hold.Message, effects []hold.Effect) {
		for _, e := range effects {
			if s, ok := e.(*hold.Send); ok {
				*to = append(*to, s.Message)
			}
		}
	}
	holder.Step(now, hold.Tick{})
	replica.Step(now, hold.Tick{})
	collect(&messages, holder.Step(now, view(hold.Peer{Name: "c", StartID: 3, Serving: true})))
	replica.Step(now, view(hold.Peer{Name: "b", StartID: 2, Serving: true}))
	for _, m := range messages {
		if req, ok := m.(*hold.ClaimRequest); ok {
			holder.Step(now, &hold.Received{From: "c", StartID: 3, Message: &hold.ClaimReply{PartitionID: req.PartitionID, Round: req.Round, Verdict: hold.VerdictPromise}})
		}
	}
	seq := uint64(1)
	due := hold.ReplicationDue{Seq: func(int) uint64 { return seq }}
	round := func() (sent int) {
		messages = messages[:0]
		collect(&messages, holder.Step(now, due))
		for _, m := range messages {
			switch m := m.(type) {
			case *hold.ReplicaBatch:
				sent += m.Sent
				for k := range m.List {
					m.List[k].Seq = seq
				}
			default:
				continue
			}
			back = back[:0]
			collect(&back, replica.Step(now, &hold.Received{From: "b", StartID: 2, Message: m, EntriesFit: true}))
			for _, m := range back {
				holder.Step(now, &hold.Received{From: "c", StartID: 3, Message: m})
			}
		}
		return sent
	}
	for copied := 0; copied < parts; { // first the full syncs, a few at a time
		n := round()
		if n == 0 {
			b.Fatal("no batch was sent, want full syncs")
		}
		copied += n
	}
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; {
		seq++
		n += round()
	}
}

// BenchmarkQuiet measures a ReplicationDue while nothing changes.
func BenchmarkQuiet(b *testing.B) {
	const parts = 4093
	m := hold.New(hold.Config{Name: "b", StartID: 2, Partitions: parts, Timers: hold.Patience(1)})
	m.Step(time.Hour, hold.Tick{})
	due := hold.ReplicationDue{Seq: func(int) uint64 { return 1 }}
	for _, e := range m.Step(time.Hour, hold.ViewChanged{Home: func(int) string { return "b" }, Successors: func(int) [2]string { return [2]string{"c"} }, Members: []hold.Peer{{Name: "c", StartID: 3, Serving: true}}, MayHold: true}) {
		if s, ok := e.(*hold.Send); ok {
			if req, ok := s.Message.(*hold.ClaimRequest); ok {
				m.Step(time.Hour, &hold.Received{From: "c", StartID: 3, Message: &hold.ClaimReply{PartitionID: req.PartitionID, Round: req.Round, Verdict: hold.VerdictPromise}})
			}
		}
	}
	for sent := true; sent; {
		sent = false
		for _, e := range m.Step(time.Hour, due) {
			if s, ok := e.(*hold.Send); ok {
				if c, ok := s.Message.(*hold.ReplicaBatch); ok {
					sent = true
					for k := range c.List {
						c.List[k].Seq = 1
					}
					m.Step(time.Hour, &hold.Received{From: "c", StartID: 3, Message: &hold.ReplicaBatchReply{Number: c.Number}})
				}
			}
		}
	}
	for b.Loop() {
		if n := len(m.Step(time.Hour, due)); n > 0 {
			b.Fatalf("Step() returned %d effects, want none", n)
		}
	}
}
