package concurrency

import (
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// fieldsOf has the fields of each message, which are numbered from 1. The encodings do not show its package.
var fieldsOf = map[string]string{
	"LockRequest":      "name lease",
	"LockResponse":     "header key",
	"UnlockRequest":    "key",
	"UnlockResponse":   "header",
	"CampaignRequest":  "name lease value",
	"CampaignResponse": "header leader",
	"LeaderKey":        "name key rev lease",
	"LeaderRequest":    "name",
	"LeaderResponse":   "header kv",
	"ProclaimRequest":  "leader value",
	"ProclaimResponse": "header",
	"ResignRequest":    "leader",
	"ResignResponse":   "header",
}

var messageTypeOf = map[string]string{"header": ".etcdserverpb.ResponseHeader", "kv": ".mvccpb.KeyValue", "leader": "LeaderKey"}

func describeField(name string, number int) *descriptorpb.FieldDescriptorProto {
	field := &descriptorpb.FieldDescriptorProto{Name: &name, Number: new(int32(number)), Type: descriptorpb.FieldDescriptorProto_TYPE_BYTES.Enum()}
	switch {
	case name == "lease", name == "rev":
		field.Type = descriptorpb.FieldDescriptorProto_TYPE_INT64.Enum()
	case messageTypeOf[name] != "":
		field.Type = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum()
		field.TypeName = new(messageTypeOf[name])
	}
	return field
}

var schema = func() protoreflect.MessageDescriptors {
	fileOf := func(m proto.Message) string { return m.ProtoReflect().Descriptor().ParentFile().Path() }
	file := &descriptorpb.FileDescriptorProto{
		Name: new("concurrency.proto"), Package: new("concurrency"), Syntax: new("proto3"),
		Dependency: []string{fileOf(new(pb.ResponseHeader)), fileOf(new(mvccpb.KeyValue))},
	}
	for name, fields := range fieldsOf {
		described := &descriptorpb.DescriptorProto{Name: &name}
		for i, field := range strings.Fields(fields) {
			described.Field = append(described.Field, describeField(field, i+1))
		}
		file.MessageType = append(file.MessageType, described)
	}
	described, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		panic(err) // it depends only on the tables above
	}
	return described.Messages()
}()

// newMessage returns a message whose first fields have these values.
func newMessage(name string, values ...any) proto.Message {
	m := dynamicpb.NewMessage(schema.ByName(protoreflect.Name(name)))
	for i, value := range values {
		if nested, ok := value.(proto.Message); ok {
			value = nested.ProtoReflect()
		}
		m.Set(m.Descriptor().Fields().Get(i), protoreflect.ValueOf(value))
	}
	return m
}

// request reads the fields of a message by name.
type request struct{ m protoreflect.Message }

func (r request) get(name protoreflect.Name) protoreflect.Value {
	return r.m.Get(r.m.Descriptor().Fields().ByName(name))
}

func (r request) bytes(name protoreflect.Name) []byte { return r.get(name).Bytes() }

func (r request) int(name protoreflect.Name) int64 { return r.get(name).Int() }

func (r request) leader() (_ request, present bool) {
	m := r.get("leader").Message()
	return request{m}, m.IsValid()
}
