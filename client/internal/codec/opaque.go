package codec

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strings"
	"sync"
)

// typeInfo is what a comparison needs to know about a struct or a slice.
//
// An opaque type, such as a decimal or a json.RawMessage, has several representations of one value, so
// two of its values are the same if its marshaler writes the same bytes for them. A struct with JSON tags
// is not opaque even with a marshaler: it is a record, whose marshaler usually passes it to encoding/json.
type typeInfo struct {
	opaque       bool
	opaqueToJSON bool // its marshaler is one that encoding/json calls
	message      bool
	fields       []field
}

type field struct {
	reflect.StructField
	skippedByJSON bool
}

var typeInfos sync.Map // from reflect.Type to *typeInfo

func infoOf(t reflect.Type) *typeInfo {
	if info, ok := typeInfos.Load(t); ok {
		return info.(*typeInfo)
	}
	info := &typeInfo{message: isMessage(t)}
	record := inheritsMarshaler(t) || t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8
	if t.Kind() == reflect.Struct {
		for _, f := range dataFields(t) {
			info.fields = append(info.fields, field{f, skippedByJSON(f)})
			record = record || f.Tag.Get("json") != ""
		}
	}
	if !record {
		info.opaqueToJSON = marshalsJSON(t) && unmarshalsJSON(t)
		info.opaque = info.opaqueToJSON || marshalsBinary(t)
	}
	typeInfos.Store(t, info)
	return info
}

// isNull reports whether v stands for no value, so that a pointer to it may come back as nil.
func isNull(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Interface:
		return v.IsNil()
	case reflect.Slice, reflect.Struct:
		return v.Kind() == reflect.Slice && v.IsNil() || infoOf(v.Type()).opaqueToJSON && encodingOf(v) == "null"
	}
	return false
}

func sameEncoding(a, b reflect.Value) bool {
	encoded := encodingOf(a)
	// JSON writes U+FFFD for bytes that are not UTF-8, so equal encodings with it prove nothing about strings.
	if a.Kind() == reflect.Struct && (strings.Contains(encoded, "\ufffd") || strings.Contains(encoded, `\ufffd`)) {
		return false
	}
	return encoded != "" && encoded == encodingOf(b)
}

// encodingOf returns the bytes of an addressable value, or nothing if it has none. The codec may never
// call this marshaler, so a panic in it is not the codec's failure.
func encodingOf(v reflect.Value) string {
	defer func() { _ = recover() }()
	pointer := v.Addr().Interface()
	marshal := func() ([]byte, error) { return json.Marshal(pointer) }
	switch m := pointer.(type) {
	case json.Marshaler, encoding.TextMarshaler:
		// A text is canonical more often than a binary form.
	case gobEncoder:
		marshal = m.GobEncode
	case encoding.BinaryMarshaler:
		marshal = m.MarshalBinary
	}
	data, err := marshal()
	if err != nil {
		return ""
	}
	return string(data)
}
