package protobytes

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// AnyText returns the service with methods that accept requests whose texts are not UTF-8.
func AnyText(s grpc.ServiceDesc) *grpc.ServiceDesc {
	s.Methods = slices.Clone(s.Methods)
	for i := range s.Methods {
		handle := s.Methods[i].Handler
		s.Methods[i].Handler = func(srv any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			return handle(srv, ctx, func(into any) error { return decode(&Message{into: into.(proto.Message)}) }, intercept)
		}
	}
	return &s
}

// read reads a message. Most are UTF-8, and the library reads them faster.
func read(b []byte, into proto.Message) error {
	if proto.Unmarshal(b, into) == nil {
		return nil
	}
	proto.Reset(into)
	return readFields(b, into.ProtoReflect(), maxDepth)
}

// maxDepth is how deep messages may lie in each other. What is deeper is left out.
const maxDepth = 100

// readFields reads the fields of a message, its texts as they are. The library reads all that has
// no texts. A part that cannot be read is left out, and the rest counts.
func readFields(b []byte, m protoreflect.Message, depth int) error {
	for depth > 0 && len(b) > 0 {
		number, kind, tag := protowire.ConsumeTag(b)
		if tag < 0 {
			return protowire.ParseError(tag)
		}
		length := protowire.ConsumeFieldValue(number, kind, b[tag:])
		if length < 0 {
			return protowire.ParseError(length)
		}
		whole := b[:tag+length]
		b = b[tag+length:]
		field := m.Descriptor().Fields().ByNumber(number)
		if field == nil || kind != protowire.BytesType {
			_ = proto.UnmarshalOptions{Merge: true, DiscardUnknown: true}.Unmarshal(whole, m.Interface())
			continue
		}
		value, _ := protowire.ConsumeBytes(whole[tag:])
		switch {
		case field.IsMap():
			readEntry(value, field, m.Mutable(field).Map())
		case field.Kind() == protoreflect.StringKind && field.IsList():
			m.Mutable(field).List().Append(protoreflect.ValueOfString(string(value)))
		case field.Kind() == protoreflect.StringKind:
			m.Set(field, protoreflect.ValueOfString(string(value)))
		case field.Kind() == protoreflect.MessageKind && field.IsList():
			_ = readFields(value, m.Mutable(field).List().AppendMutable().Message(), depth-1)
		case field.Kind() == protoreflect.MessageKind:
			_ = readFields(value, m.Mutable(field).Message(), depth-1)
		default:
			_ = proto.UnmarshalOptions{Merge: true, DiscardUnknown: true}.Unmarshal(whole, m.Interface())
		}
	}
	return nil
}

// readEntry reads an entry of a map from texts to texts. Others are left out: no door reads them.
func readEntry(b []byte, field protoreflect.FieldDescriptor, to protoreflect.Map) {
	if field.MapKey().Kind() != protoreflect.StringKind || field.MapValue().Kind() != protoreflect.StringKind {
		return
	}
	var texts [3]string // by the number of the field: 1 is the key, and 2 the value
	for len(b) > 0 {
		number, kind, tag := protowire.ConsumeTag(b)
		if tag < 0 || kind != protowire.BytesType {
			return
		}
		value, length := protowire.ConsumeBytes(b[tag:])
		if length < 0 {
			return
		}
		if number <= 2 {
			texts[number] = string(value)
		}
		b = b[tag+length:]
	}
	to.Set(protoreflect.ValueOfString(texts[1]).MapKey(), protoreflect.ValueOfString(texts[2]))
}
