package grpccall

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// AllowInvalidUTF8 returns a copy of the service whose methods accept strings that are not UTF-8.
func AllowInvalidUTF8(s grpc.ServiceDesc) *grpc.ServiceDesc {
	s.Methods = slices.Clone(s.Methods)
	for i := range s.Methods {
		handle := s.Methods[i].Handler
		s.Methods[i].Handler = func(srv any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			return handle(srv, ctx, func(into any) error { return decode(Into(into.(proto.Message))) }, intercept)
		}
	}
	return &s
}

// read decodes a message. It tries the library first, which is faster and handles valid UTF-8.
func read(b []byte, into proto.Message) error {
	if proto.Unmarshal(b, into) == nil {
		return nil
	}
	proto.Reset(into)
	return readFields(b, into.ProtoReflect(), maxDepth)
}

// maxDepth bounds the nesting of messages. Deeper messages are skipped.
const maxDepth = 100

// readFields decodes a message without validating its strings. It leaves all other fields to the
// library. A field that cannot be decoded is skipped.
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
			// Unknown fields are kept, because the rate limit service reads quota_mode from them.
			_ = proto.UnmarshalOptions{Merge: true}.Unmarshal(whole, m.Interface())
			continue
		}
		value, _ := protowire.ConsumeBytes(whole[tag:])
		switch {
		case field.IsMap():
			readMapEntry(value, field, m.Mutable(field).Map())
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

// readMapEntry decodes an entry of a map<string, string>. It skips other maps, which no integration
// reads.
func readMapEntry(b []byte, field protoreflect.FieldDescriptor, to protoreflect.Map) {
	if field.MapKey().Kind() != protoreflect.StringKind || field.MapValue().Kind() != protoreflect.StringKind {
		return
	}
	var texts [3]string // by field number: 1 is the key and 2 the value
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
