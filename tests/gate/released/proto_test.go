package released

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/testing/released"
)

// TestProtobufContractsAreStillThere: no field, number, type, value or method has gone.
func TestProtobufContractsAreStillThere(t *testing.T) {
	var now []string
	for _, file := range protoFiles() {
		now = append(now, enumLines(file.Enums())...)
		now = append(now, messageLines(file.Messages())...)
		for s := range each(file.Services()) {
			for m := range each(s.Methods()) {
				now = append(now, fmt.Sprintf("rpc %s(%s, stream %t) (%s, stream %t)", m.FullName(),
					m.Input().FullName(), m.IsStreamingClient(), m.Output().FullName(), m.IsStreamingServer()))
			}
		}
	}
	released.Check(t, "proto.txt", now)
}

// protoFiles returns all files of the three protobuf packages.
func protoFiles() (files []protoreflect.FileDescriptor) {
	for _, first := range []protoreflect.FileDescriptor{kvv1.File_kv_v1_kv_proto, adminv1.File_admin_v1_admin_proto, peerv1.File_peer_v1_peer_proto} {
		protoregistry.GlobalFiles.RangeFilesByPackage(first.Package(), func(file protoreflect.FileDescriptor) bool {
			files = append(files, file)
			return true
		})
	}
	return files
}

func messageLines(messages protoreflect.MessageDescriptors) (lines []string) {
	for m := range each(messages) {
		for f := range each(m.Fields()) {
			kind := f.Kind().String()
			switch {
			case f.Message() != nil:
				kind = string(f.Message().FullName())
			case f.Enum() != nil:
				kind = string(f.Enum().FullName())
			}
			lines = append(lines, fmt.Sprintf("%s %s %s = %d", f.Cardinality(), kind, f.FullName(), f.Number()))
		}
		lines = append(append(lines, enumLines(m.Enums())...), messageLines(m.Messages())...)
	}
	return lines
}

func enumLines(enums protoreflect.EnumDescriptors) (lines []string) {
	for e := range each(enums) {
		for v := range each(e.Values()) {
			lines = append(lines, fmt.Sprintf("enum %s %s = %d", e.FullName(), v.Name(), v.Number()))
		}
	}
	return lines
}

// each goes through one of protobuf's lists.
func each[T any](list interface {
	Len() int
	Get(int) T
}) func(func(T) bool) {
	return func(yield func(T) bool) {
		for i := range list.Len() {
			if !yield(list.Get(i)) {
				return
			}
		}
	}
}
