package audit

import (
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
)

// Request returns the arguments of an admin call as JSON. It works by reflection, so that new
// calls need no code here. It leaves out all bytes fields, which is where keys and hashes are,
// and the access table, for which there is AccessChanges.
func Request(req proto.Message) (json.RawMessage, error) {
	req = proto.Clone(req)
	err := protorange.Range(req.ProtoReflect(), func(path protopath.Values) error {
		if m, is := path.Index(-1).Value.Interface().(protoreflect.Message); is {
			if s, is := m.Interface().(*adminv1.BackupSchedule); is && backup.CheckScheduleLocation(s.GetLocation()) != nil {
				s.Location = "" // it will be refused, and may contain credentials
			}
			for field := range m.Range {
				if redacted(field) {
					m.Clear(field)
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return protojson.MarshalOptions{UseProtoNames: true}.Marshal(req)
}

func redacted(field protoreflect.FieldDescriptor) bool {
	if field.IsMap() {
		field = field.MapValue()
	}
	return field.Kind() == protoreflect.BytesKind || field.Message() == new(adminv1.AccessTable).ProtoReflect().Descriptor()
}
