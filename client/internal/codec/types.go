package codec

import (
	"encoding"
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"
)

var (
	timeType = reflect.TypeFor[time.Time]()
	addrType = reflect.TypeFor[netip.Addr]()
)

// marshalsJSON reports whether encoding/json leaves the encoding of t to a method. The methods of
// encoding/json/v2 are found by name, because a build can leave that package out.
func marshalsJSON(t reflect.Type) bool {
	_, streams := reflect.PointerTo(t).MethodByName("MarshalJSONTo")
	return streams || has[json.Marshaler](t) || has[encoding.TextMarshaler](t) || has[encoding.TextAppender](t)
}

func unmarshalsJSON(t reflect.Type) bool {
	_, streams := reflect.PointerTo(t).MethodByName("UnmarshalJSONFrom")
	return streams || has[json.Unmarshaler](t) || has[encoding.TextUnmarshaler](t)
}

type gobEncoder interface{ GobEncode() ([]byte, error) }

func marshalsBinary(t reflect.Type) bool {
	return has[encoding.BinaryMarshaler](t) || has[gobEncoder](t)
}

// has reports whether a variable of type t has the methods of the interface I.
func has[I any](t reflect.Type) bool { return reflect.PointerTo(t).Implements(reflect.TypeFor[I]()) }

// inheritsMarshaler reports whether t is a struct that embeds a marshaler beside other fields. The
// promoted method then stands for the whole struct, but knows nothing of those fields.
func inheritsMarshaler(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	if t.NumField() == 1 {
		return t.Field(0).Anonymous && inheritsMarshaler(t.Field(0).Type)
	}
	for f := range t.Fields() {
		embedded := indirect(f.Type)
		if f.Anonymous && (marshalsJSON(embedded) || marshalsBinary(embedded)) {
			return true
		}
	}
	return false
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// isMessage reports whether t is a generated protobuf message.
func isMessage(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.Field(0).Name == "state" && t.Field(0).Type.Name() == "MessageState"
}

// dataFields returns the fields of a struct, without locks and the bookkeeping of protobuf.
func dataFields(t reflect.Type) []reflect.StructField {
	message := isMessage(t)
	return slices.DeleteFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool {
		if message {
			return f.Tag.Get("protobuf") == "" && f.Tag.Get("protobuf_oneof") == ""
		}
		// Older generators of protobuf export their bookkeeping under this prefix.
		if strings.HasPrefix(f.Name, "XXX_") && f.Tag.Get("json") == "-" {
			return true
		}
		lock := indirect(f.Type)
		return lock.PkgPath() == "sync" && slices.Contains([]string{"Mutex", "RWMutex", "Once"}, lock.Name())
	})
}

// skippedByJSON reports whether encoding/json ignores a field. It uses the exported fields of an embedded
// struct even if that struct's type is not exported.
func skippedByJSON(f reflect.StructField) bool {
	return f.Tag.Get("json") == "-" || !f.IsExported() && !embedsStruct(f)
}

func embedsStruct(f reflect.StructField) bool {
	return f.Anonymous && indirect(f.Type).Kind() == reflect.Struct
}

// madeOf reports whether t consists, through its structs and arrays, only of types that leaf accepts.
// It takes time.Time and netip.Addr for leaves.
func madeOf(t reflect.Type, leaf func(reflect.Type) bool) bool {
	if t.Kind() == reflect.Array {
		return madeOf(t.Elem(), leaf)
	}
	if t.Kind() != reflect.Struct || t.ConvertibleTo(timeType) || t == addrType {
		return leaf(t)
	}
	for f := range t.Fields() {
		if !madeOf(f.Type, leaf) {
			return false
		}
	}
	return true
}
