package kvop

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// fill gives every field of a message a value of its own that is not the default.
func fill(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch {
		case f.IsList() && f.Message() != nil:
			fill(m.Mutable(f).List().AppendMutable().Message())
		case f.IsList():
			m.Mutable(f).List().Append(scalarFor(f))
		case f.Message() != nil:
			fill(m.Mutable(f).Message())
		default:
			m.Set(f, scalarFor(f))
		}
	}
}

func scalarFor(f protoreflect.FieldDescriptor) protoreflect.Value {
	n := uint64(f.Number())
	switch f.Kind() {
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(1)
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(true)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(f.FullName()))
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(string(f.FullName()))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return protoreflect.ValueOfUint64(n)
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(n))
	case protoreflect.Sint64Kind:
		return protoreflect.ValueOfInt64(-int64(n))
	}
	panic("fill knows no " + f.Kind().String())
}

// same reports the fields of part that whole has not with the same value. A request id
// is spread over the operation.
func same(t *testing.T, name string, part, whole protoreflect.Message) {
	t.Helper()
	fields := part.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Name() == "request_id" {
			same(t, name, part.Get(f).Message(), whole)
			continue
		}
		if f.Name() == "max_response_bytes" { // the handler applies it to the response
			continue
		}
		w := whole.Descriptor().Fields().ByName(f.Name())
		switch {
		case w == nil:
			t.Errorf("%s: field %s is unknown", name, f.Name())
		case !part.Get(f).Equal(whole.Get(w)):
			t.Errorf("%s: field %s is %v, not %v", name, f.Name(), whole.Get(w), part.Get(f))
		}
	}
}

func filled[M proto.Message](m M) M {
	fill(m.ProtoReflect())
	return m
}

// No field of a unary request is lost on its way into the operation, and none of a
// response is left out: what they share bears the same name.
func TestUnaryMessagesLoseNothing(t *testing.T) {
	get, put, del := filled(&kvv1.GetRequest{}), filled(&kvv1.PutRequest{}), filled(&kvv1.DeleteRequest{})
	add, expire, txn := filled(&kvv1.AddRequest{}), filled(&kvv1.ExpireRequest{}), filled(&kvv1.TxnRequest{})
	a := filled(&kvv1.Answer{})
	for _, m := range []struct {
		kind     kvv1.OperationKind
		request  proto.Message
		op       *kvv1.Operation
		response proto.Message
	}{
		{kvv1.OperationKind_OPERATION_KIND_GET, get, GetOperation(get), GetResponse(a)},
		{kvv1.OperationKind_OPERATION_KIND_PUT, put, PutOperation(put), PutResponse(a)},
		{kvv1.OperationKind_OPERATION_KIND_DELETE, del, DeleteOperation(del), DeleteResponse(a)},
		{kvv1.OperationKind_OPERATION_KIND_ADD, add, AddOperation(add), AddResponse(a)},
		{kvv1.OperationKind_OPERATION_KIND_EXPIRE, expire, ExpireOperation(expire), ExpireResponse(a)},
		{kvv1.OperationKind_OPERATION_KIND_TXN, txn, TxnOperation(txn), TxnResponse(a)},
	} {
		if m.op.Kind != m.kind {
			t.Errorf("%v: kind %v", m.kind, m.op.Kind)
		}
		same(t, m.kind.String()+", request", m.request.ProtoReflect(), m.op.ProtoReflect())
		same(t, m.kind.String()+", response", m.response.ProtoReflect(), a.ProtoReflect())
	}
	if op := TxnOperation(nil); op.Txn == nil {
		t.Error("a transaction without content has no content")
	}
}
