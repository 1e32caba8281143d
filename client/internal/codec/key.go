package codec

import (
	"encoding"
	"fmt"
	"reflect"
	"strconv"
	"unsafe"
	"uuid"
)

// KeyText returns the function that gives each key of type K its one text. Strings are their own text,
// and integers are decimal, whatever methods their types have. Other types need a MarshalText method, and
// must be equal exactly when they mean the same, as UUIDs and netip.Addr are.
func KeyText[K comparable]() (func(K) string, error) {
	t := reflect.TypeFor[K]()
	byKind := map[reflect.Kind]func(K) string{
		reflect.String: underlying[string, K],
		reflect.Int:    signed[int, K], reflect.Int8: signed[int8, K], reflect.Int16: signed[int16, K],
		reflect.Int32: signed[int32, K], reflect.Int64: signed[int64, K],
		reflect.Uint: unsigned[uint, K], reflect.Uint8: unsigned[uint8, K], reflect.Uint16: unsigned[uint16, K],
		reflect.Uint32: unsigned[uint32, K], reflect.Uint64: unsigned[uint64, K], reflect.Uintptr: unsigned[uintptr, K],
	}
	if text, ok := byKind[t.Kind()]; ok {
		return text, nil
	}
	// This gives the same text as MarshalText, with one allocation instead of three.
	if text, ok := any(uuid.UUID.String).(func(K) string); ok {
		return text, nil
	}
	var reason string
	switch {
	case !madeOf(t, isExact):
		reason = "it is or contains a pointer, an interface, a floating-point number or a time, whose equality differs from their meaning"
	case !has[encoding.TextMarshaler](t):
		reason = "it is not a string or an integer, and has no MarshalText method"
	case inheritsMarshaler(t):
		reason = "the MarshalText method of an embedded field would leave out the other fields"
	default:
		return marshaledText[K], nil
	}
	return nil, fmt.Errorf("the key type %s has no canonical text, because %s; set KeyText", t, reason)
}

// isExact reports whether two values of a leaf type are equal exactly when they mean the same.
func isExact(leaf reflect.Type) bool {
	zero := reflect.Zero(leaf)
	return zero.CanInt() || zero.CanUint() || leaf.Kind() == reflect.String || leaf.Kind() == reflect.Bool || leaf == addrType
}

// underlying converts a key to T, which must be its underlying type. No constraint can express that.
func underlying[T, K any](key K) T { return *(*T)(unsafe.Pointer(&key)) }

func signed[T int | int8 | int16 | int32 | int64, K any](key K) string {
	return strconv.FormatInt(int64(underlying[T](key)), 10)
}

func unsigned[T uint | uint8 | uint16 | uint32 | uint64 | uintptr, K any](key K) string {
	return strconv.FormatUint(uint64(underlying[T](key)), 10)
}

func marshaledText[K any](key K) string {
	text, err := any(&key).(encoding.TextMarshaler).MarshalText()
	if err != nil {
		// Invalid keys must not share an entry. The loader decides what they mean.
		return fmt.Sprintf("!%#v", key)
	}
	return string(text)
}
