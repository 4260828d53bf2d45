// Package control carries the messages between the state machines of nodes (package hold). A node
// has one Outbox for each other member, and one Inbox.
//
//	this node's machine ─▶ Outbox.Put ─▶ Outbox.NextPacket ─▶ peer.Pipe ══▶ peer.Server ─▶ Inbox.Deliver ─▶ Inbox.Take ─▶ the other machine
//
// # One way
//
// A message goes one way. An answer is another message. A machine that needs an answer asks again
// when none comes. So no goroutine waits for mail. Mail may be lost, late, doubled or out of order,
// and the machines are made for that.
//
// Messages gather while a packet is under way, and go together in the next one. So many small
// messages cost few packets: a holder that is asked says of each of its partitions that it holds
// it. A message that says anew what a waiting one says takes its place.
//
// # Two lanes
//
// Copies and returns go in the bulk lane, all other messages in the urgent lane. Each lane has a
// connection of its own, so a ClaimRequest does not wait behind a hundred megabytes of lines. There
// is no order between the lanes. A Handoff may overtake the Copies that it builds on. Its receiver
// then refuses it, and the sender sends it again.
//
// # Limits
//
// The bytes that wait are bounded: for each member on the way out, for all members together on the
// way in, and for each lane. Mail beyond the limit is refused and counted. The inbox checks a
// packet before it keeps anything of it: each length against the bytes that are left, and each
// partition, code, flag and name against what is possible. A packet with one unreadable message is
// refused as a whole.
//
// # Adding a message
//
// Each kind of message has one codec, which has its name and the list of its fields. The same list
// writes, reads and measures a message. To add a message, give it a number in kind.go and a codec
// in messages.go, and add it to the samples in the test of its family. Members of earlier releases
// cannot read a packet with a new kind: see the versions in transport/peer.
//
// # What it does not do
//
// It has no goroutine and no socket. Package transport/peer carries the packets, names their sender
// and checks them against the cluster's secret. It does not know what messages mean, does not drop
// old ones, and repeats none.
package control
