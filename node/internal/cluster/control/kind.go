package control

import (
	"fmt"
	"reflect"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/transport/peer"
)

// A Kind is the number that a message has in a packet. A number is never used again for another
// message.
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

	// KindCount is one more than the highest kind: the length of an array by kind.
	KindCount
)

// A codec is everything that this package knows of one kind of message.
type codec struct {
	name   string // the word for the kind in logs and metrics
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
		panic(fmt.Sprintf("mail: no kind of message for %T", m))
	}
	return k
}

// String returns the word for the kind in logs and metrics.
func (k Kind) String() string {
	if !k.isValid() {
		return fmt.Sprintf("kind %d", uint8(k))
	}
	return codecs[k].name
}

// stream returns the lane of a kind. What may be long and can wait goes in bulk. A Handoff is urgent,
// though it has lines: nobody decides in its partition until it has arrived.
func (k Kind) stream() peer.ControlStream {
	if k == KindReplicaBatch || k == KindReturn {
		return peer.ControlBulk
	}
	return peer.ControlUrgent
}

// onlyLatest reports whether only the latest message of the kind needs to be sent, for each
// partition that such messages are about. The sender has given an older Copies up, and sends its
// lines again.
func (k Kind) onlyLatest() bool {
	return k == KindHolderInfo || k == KindReplicaBatch || k == KindHeartbeat || k == KindPing || k == KindHolderQuery || k == KindConfirm || k == KindConfirmed
}

// StreamOf returns the lane that a message goes in.
func StreamOf(m hold.Message) peer.ControlStream { return KindOf(m).stream() }
