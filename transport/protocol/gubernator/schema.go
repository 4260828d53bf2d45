package gubernator

import (
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// schemaFile is the file name under which gRPC reflection finds the messages.
const schemaFile = "gubernator.proto"

const schemaPackage = "pb.gubernator"

// schema describes the service and its messages, with the names and numbers that gubernator gives them.
//
// It is not generated from a .proto file. Generated code registers its names at startup, and that panics in a program
// that embeds a node and also links gubernator's client.
var schema = sync.OnceValue(func() protoreflect.FileDescriptor {
	file := &descriptorpb.FileDescriptorProto{
		Name: proto.String(schemaFile), Package: proto.String(schemaPackage), Syntax: proto.String("proto3"),
		EnumType: []*descriptorpb.EnumDescriptorProto{
			enum("Algorithm", value{"TOKEN_BUCKET", tokenBucket}, value{"LEAKY_BUCKET", leakyBucket}),
			enum("Behavior",
				value{"BATCHING", 0},
				value{"NO_BATCHING", behaviorNoBatching},
				value{"GLOBAL", behaviorGlobal},
				value{"DURATION_IS_GREGORIAN", behaviorGregorian},
				value{"RESET_REMAINING", behaviorReset},
				value{"MULTI_REGION", behaviorMultiRegion},
				value{"DRAIN_OVER_LIMIT", behaviorDrain}),
			enum("Status", value{"UNDER_LIMIT", 0}, value{"OVER_LIMIT", 1}),
		},
		MessageType: []*descriptorpb.DescriptorProto{
			messageType("GetRateLimitsReq", field("requests", 1, "repeated RateLimitReq")),
			messageType("GetRateLimitsResp", field("responses", 1, "repeated RateLimitResp")),
			messageType("RateLimitReq",
				field("name", fieldName, "string"),
				field("unique_key", fieldKey, "string"),
				field("hits", fieldHits, "int64"),
				field("limit", fieldLimit, "int64"),
				field("duration", fieldDuration, "int64"),
				field("algorithm", fieldAlgorithm, "Algorithm"),
				field("behavior", fieldBehavior, "Behavior"),
				field("burst", fieldBurst, "int64"),
				field("metadata", 9, "repeated RateLimitReq.MetadataEntry"),
				field("created_at", fieldCreatedAt, "int64")),
			messageType("RateLimitResp",
				field("status", fieldStatus, "Status"),
				field("limit", fieldResponseLimit, "int64"),
				field("remaining", fieldRemaining, "int64"),
				field("reset_time", fieldReset, "int64"),
				field("error", fieldError, "string"),
				field("metadata", fieldMetadata, "repeated RateLimitResp.MetadataEntry")),
			messageType("HealthCheckReq"),
			messageType("HealthCheckResp",
				field("status", 1, "string"),
				field("message", 2, "string"),
				field("peer_count", 3, "int32"),
				field("advertise_address", 4, "string"),
				field("local_peers", 5, "repeated PeerHealthResp"),
				field("region_peers", 6, "repeated PeerHealthResp")),
			messageType("PeerHealthResp", field("grpc_address", 1, "string"), field("data_center", 2, "string")),
			messageType("LiveCheckReq"),
			messageType("LiveCheckResp"),
		},
		Service: []*descriptorpb.ServiceDescriptorProto{{Name: proto.String("V1")}},
	}
	for _, i := range []int{2, 3} { // the two with metadata
		entry := messageType("MetadataEntry", field("key", 1, "string"), field("value", 2, "string"))
		entry.Options = &descriptorpb.MessageOptions{MapEntry: proto.Bool(true)}
		file.MessageType[i].NestedType = append(file.MessageType[i].NestedType, entry)
	}
	for _, name := range []string{"GetRateLimits", "HealthCheck", "LiveCheck"} {
		file.Service[0].Method = append(file.Service[0].Method, &descriptorpb.MethodDescriptorProto{
			Name: proto.String(name), InputType: proto.String(full(name + "Req")), OutputType: proto.String(full(name + "Resp")),
		})
	}
	d, err := protodesc.NewFile(file, nil)
	if err != nil {
		panic(err) // the schema above is invalid
	}
	return d
})

// publishSchema registers the schema for gRPC reflection, unless the program links gubernator's own
// package, which has already done so.
var publishSchema = sync.OnceFunc(func() {
	if _, err := protoregistry.GlobalFiles.FindDescriptorByName(Service); err != nil {
		_ = protoregistry.GlobalFiles.RegisterFile(schema()) // without it only reflection fails
	}
})

func full(name string) string { return "." + schemaPackage + "." + name }

func messageType(name string, fields ...*descriptorpb.FieldDescriptorProto) *descriptorpb.DescriptorProto {
	return &descriptorpb.DescriptorProto{Name: proto.String(name), Field: fields}
}

// field returns a field. Its type is written as in a .proto file: "int64", "repeated PeerHealthResp".
func field(name string, number int32, of string) *descriptorpb.FieldDescriptorProto {
	f := &descriptorpb.FieldDescriptorProto{
		Name:   proto.String(name),
		Number: proto.Int32(number),
		Label:  descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
	}
	of, repeated := strings.CutPrefix(of, "repeated ")
	if repeated {
		f.Label = descriptorpb.FieldDescriptorProto_LABEL_REPEATED.Enum()
	}
	if scalar, ok := descriptorpb.FieldDescriptorProto_Type_value["TYPE_"+strings.ToUpper(of)]; ok {
		f.Type = descriptorpb.FieldDescriptorProto_Type(scalar).Enum()
	} else {
		f.TypeName = proto.String(full(of)) // a message or an enum
	}
	return f
}

type value struct {
	name   string
	number int32
}

func enum(name string, values ...value) *descriptorpb.EnumDescriptorProto {
	e := &descriptorpb.EnumDescriptorProto{Name: proto.String(name)}
	for _, v := range values {
		e.Value = append(e.Value, &descriptorpb.EnumValueDescriptorProto{Name: proto.String(v.name), Number: proto.Int32(v.number)})
	}
	return e
}
