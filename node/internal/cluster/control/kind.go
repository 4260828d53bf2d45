package control

import (
	"fmt"
	"reflect"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

// A Kind is the number of a message type in a packet. A number is never reused for another type.
type Kind uint8

// The kinds of messages. messages.go has their names and fields.
const (
	KindClaimRequest Kind = iota + 1
	KindClaimReply
	KindNominate
	KindRelease
	KindProbe
	KindProbeReply
	KindHolderInfo
	KindHolderQuery
	_ // 9 is retired
	_ // 10 is retired
	KindDropReplica
	KindHandoff
	KindHandoffReply
	KindReturn
	KindReturnReply
	KindPing
	KindForget
	_ // 18 is retired
	KindReplicaBatch
	KindReplicaBatchReply
	KindHeartbeat
	KindConfirm
	KindConfirmed
	KindSeek
	KindSeen
	KindCatchUp
	KindCatchUpReply
	KindRelayed
	_ // 29 is retired
	KindWake
	KindRoster
	KindAlarm
	KindPatienceRequest
	KindPatienceGrant

	// KindCount is one more than the highest kind: the length of an array by kind.
	KindCount
)

// A codec describes one kind of message.
type codec struct {
	name   string // the kind's label in logs and metrics
	make   func() hold.Message
	fields func(f *visitor, m hold.Message)
}

// newCodec returns the codec of the messages *M.
func newCodec[M any, P interface {
	*M
	hold.Message
}](name string, visit func(f *visitor, m P)) codec {
	return codec{name, func() hold.Message { return P(new(M)) }, func(f *visitor, m hold.Message) { visit(f, m.(P)) }}
}

// kinds has the kind of each type of message.
var kinds = map[reflect.Type]Kind{}

func init() {
	codecs[KindReplicaBatch].make = func() hold.Message { return batchPool.Get().(*hold.ReplicaBatch) }
	for _, k := range Kinds() {
		kinds[reflect.TypeOf(codecs[k].make())] = k
	}
}

// Kinds returns all kinds that are in use, in ascending order.
func Kinds() []Kind {
	var all []Kind
	for k := range KindCount {
		if k.isValid() {
			all = append(all, k)
		}
	}
	return all
}

func (k Kind) isValid() bool { return k < KindCount && codecs[k].make != nil }

// KindOf returns the kind of a message. The message must be a pointer to a message of this package
// or of package hold.
func KindOf(m hold.Message) Kind {
	k := kinds[reflect.TypeOf(m)]
	if k == 0 {
		panic(fmt.Sprintf("control: no kind of message for %T", m))
	}
	return k
}

// String returns the kind's label in logs and metrics.
func (k Kind) String() string {
	if !k.isValid() {
		return fmt.Sprintf("kind %d", uint8(k))
	}
	return codecs[k].name
}

// onlyLatest reports whether a message of this kind supersedes a queued one about the same
// partition. The sender of a ReplicaBatch has abandoned the older batch, and sends its entries
// again.
func (k Kind) onlyLatest() bool {
	switch k {
	case KindHolderInfo, KindHolderQuery, KindReplicaBatch, KindHeartbeat, KindPing, KindConfirm, KindConfirmed,
		KindCatchUp, KindCatchUpReply, KindRoster, KindAlarm, KindPatienceRequest, KindPatienceGrant:
		return true
	}
	return false
}

// StreamOf returns the stream that a message is sent on. Messages that may be large and can wait are
// bulk. A Handoff is urgent although it has entries, because its partition is frozen until it arrives.
func StreamOf(m hold.Message) peer.ControlStream {
	switch m := m.(type) {
	case *hold.ReplicaBatch, *hold.Return:
		return peer.ControlBulk
	case *Relayed:
		return StreamOf(m.Message)
	}
	return peer.ControlUrgent
}
