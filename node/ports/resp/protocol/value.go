package protocol

import (
	"fmt"
	"slices"
)

// Kind is the type of a reply.
type Kind uint8

// The kinds of reply. RESP2 has no maps, sets or verbatim strings, so it receives arrays and bulk
// strings in their place.
const (
	KindNull      Kind = iota
	KindNullArray      // differs from KindNull only in RESP2
	KindStatus
	KindError
	KindInt
	KindBulk
	KindVerbatim
	KindDouble // Text is the number; a bulk string in RESP2
	KindArray
	KindPairs // Items alternates as in a map; RESP3 has an array of pairs
	KindSet
	KindMap         // Items alternates between keys and values
	KindNestedMap   // a map that RESP2 has as an array of pairs
	KindNestedPairs // an array of pairs in both versions
	KindPush        // a message that answers no request

	// KindEnvelope holds a reply and what the server must do before sending it. It is never written.
	KindEnvelope
)

// Value is one reply. The zero value is null.
type Value struct {
	Kind  Kind
	Int   int64
	Text  []byte  // of a status, an error or a string; an error starts with its code
	Items []Value // nil in a packed aggregate
}

// Replies that many commands share. They must not be modified.
var (
	Null      = Value{}
	NullArray = Value{Kind: KindNullArray}
	OK        = Status("OK")
)

// Status returns a simple string.
func Status(s string) Value { return Value{Kind: KindStatus, Text: []byte(s)} }

// Errorf returns an error reply. The format starts with the error code, such as "ERR".
func Errorf(format string, args ...any) Value {
	return Value{Kind: KindError, Text: fmt.Appendf(nil, format, args...)}
}

// Int returns an integer.
func Int[T ~int | ~int64 | ~uint16](n T) Value { return Value{Kind: KindInt, Int: int64(n)} }

// Bool returns the integer 1 or 0, which is how commands answer yes or no.
func Bool(yes bool) Value {
	if yes {
		return Int(1)
	}
	return Int(0)
}

// Bulk returns a binary-safe string. A byte slice is not copied.
func Bulk[T ~string | ~[]byte](s T) Value { return Value{Kind: KindBulk, Text: []byte(s)} }

// Verbatim returns text that redis-cli prints without quoting.
func Verbatim(s string) Value { return Value{Kind: KindVerbatim, Text: []byte(s)} }

// Array returns an array.
func Array(items ...Value) Value { return Value{Kind: KindArray, Items: items} }

// Set returns a set.
func Set(items ...Value) Value { return Value{Kind: KindSet, Items: items} }

// Map returns a map of alternating keys and values.
func Map(pairs ...Value) Value { return Value{Kind: KindMap, Items: pairs} }

// IsError reports whether v is an error reply.
func (v Value) IsError() bool { return v.Kind == KindError }

// valueBytes is the size of a Value itself.
const valueBytes = 64

// Size returns the memory that v takes if it shares none.
func (v Value) Size() int {
	size := valueBytes + len(v.Text)
	for _, item := range v.Items {
		size += item.Size()
	}
	return size
}

// Clone returns a copy that shares no bulk strings with v.
func (v Value) Clone() Value {
	if v.Kind == KindBulk || v.packed() {
		v.Text = slices.Clone(v.Text)
	}
	v.Items = slices.Clone(v.Items)
	for i, item := range v.Items {
		v.Items[i] = item.Clone()
	}
	return v
}
