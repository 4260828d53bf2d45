// Package protobytes reads protobuf messages of gRPC calls as their bytes.
//
// The gRPC library refuses a whole call if one of its texts is not UTF-8. Callers can put any bytes
// into a header, and proxies send headers on as they are. A proxy that gets an error lets the
// request pass, so such a caller would have no limit. AnyText makes the doors of Envoy read these
// texts as they come.
package protobytes

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/runtime/protoiface"
)

// A Message is a protobuf message as its bytes. The gRPC library takes only types that implement
// proto.Message. This one implements as much of it as reading and writing need: the library then
// copies the bytes, and looks at nothing in them.
type Message struct {
	protoreflect.Message // nil: the gRPC library asks for no single field
	Bytes                []byte

	into proto.Message // if it is set, the bytes are read into this message and not kept
}

// ProtoReflect implements proto.Message.
func (m *Message) ProtoReflect() protoreflect.Message { return m }

// Interface implements protoreflect.Message.
func (m *Message) Interface() protoreflect.ProtoMessage { return m }

// IsValid implements protoreflect.Message.
func (m *Message) IsValid() bool { return true }

// Reset empties the message. The library calls it before it reads one.
func (m *Message) Reset() { m.Bytes = m.Bytes[:0] }

// ProtoMethods implements protoreflect.Message.
func (m *Message) ProtoMethods() *protoiface.Methods { return &methods }

var methods = protoiface.Methods{
	Size: func(in protoiface.SizeInput) protoiface.SizeOutput {
		return protoiface.SizeOutput{Size: len(in.Message.(*Message).Bytes)}
	},
	Marshal: func(in protoiface.MarshalInput) (protoiface.MarshalOutput, error) {
		return protoiface.MarshalOutput{Buf: append(in.Buf, in.Message.(*Message).Bytes...)}, nil
	},
	Unmarshal: func(in protoiface.UnmarshalInput) (protoiface.UnmarshalOutput, error) {
		m := in.Message.(*Message)
		if m.into != nil {
			return protoiface.UnmarshalOutput{Flags: protoiface.UnmarshalInitialized}, read(in.Buf, m.into)
		}
		m.Bytes = append(m.Bytes, in.Buf...) // in.Buf is used again after this
		return protoiface.UnmarshalOutput{Flags: protoiface.UnmarshalInitialized}, nil
	},
	CheckInitialized: func(protoiface.CheckInitializedInput) (protoiface.CheckInitializedOutput, error) {
		return protoiface.CheckInitializedOutput{}, nil
	},
}
