package codec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	changed = "comes back changed; give it a type and a value that the codec preserves, or set Encode and Decode to functions that preserve it"
	notUTF8 = "is not valid UTF-8; use []byte, or strings.ToValidUTF8"
	shifted = "comes back as another instant; convert it to UTC, and round it to the precision of the codec"
	skipped = `is set, but JSON skips unexported fields and those tagged "-"; export it without that tag, leave it empty, or set Encode and Decode`

	maxPathSteps = 32
)

// difference says where a decoded value first differs from the original. It contains no data, not even
// the keys of maps.
type difference struct {
	steps   []string // the path, from the inside out
	problem string
}

func (d *difference) under(step string) *difference {
	d.steps = append(d.steps, step)
	return d
}

func (d *difference) String() string {
	steps := slices.Clone(d.steps)
	slices.Reverse(steps)
	if len(steps) > maxPathSteps {
		steps = append(steps[:maxPathSteps], "...")
	}
	return "value" + strings.Join(steps, "") + " " + d.problem
}

func differsUnless(same bool) *difference {
	if same {
		return nil
	}
	return &difference{problem: changed}
}

// compare returns nil if decoded means the same as original. Both must be addressable.
func compare(original, decoded reflect.Value, custom bool) *difference {
	c := comparison{custom: custom, visited: map[visit]bool{}}
	return c.values(original, decoded)
}

// In the methods of a comparison, a is a part of the original and b is the same part of the decoded value.
type comparison struct {
	custom  bool
	visited map[visit]bool // ends cycles, and keeps shared parts from being compared again
}

type visit struct {
	a, b   uintptr
	length int
	t      reflect.Type
}

func (c *comparison) repeats(a, b reflect.Value, length int) bool {
	v := visit{a.Pointer(), b.Pointer(), length, a.Type()}
	repeated := c.visited[v]
	c.visited[v] = true
	return repeated
}

func (c *comparison) values(a, b reflect.Value) *difference {
	switch a.Kind() {
	case reflect.Struct, reflect.Slice:
		return c.composites(a, b)
	case reflect.Array:
		return c.elements(a, b)
	case reflect.Map:
		return c.maps(a, b)
	case reflect.Pointer:
		return c.pointers(a, b)
	case reflect.Interface:
		return c.interfaces(a, b)
	case reflect.String:
		return c.strings(a, b)
	case reflect.Float32, reflect.Float64:
		return differsUnless(a.Equal(b) || math.IsNaN(a.Float()) && math.IsNaN(b.Float()))
	case reflect.Func, reflect.Chan:
		return differsUnless(a.IsNil() == b.IsNil())
	}
	return differsUnless(a.Equal(b))
}

func (c *comparison) strings(a, b reflect.Value) *difference {
	if a.String() == b.String() {
		return nil
	}
	if !utf8.ValidString(a.String()) {
		return &difference{problem: notUTF8}
	}
	return differsUnless(a.Type() == reflect.TypeFor[json.Number]() && a.String() == "" && b.String() == "0")
}

func (c *comparison) pointers(a, b reflect.Value) *difference {
	switch {
	case a.IsNil() && b.IsNil():
		return nil
	case a.IsNil():
		// Protobuf does not distinguish a nil message from an empty one.
		return differsUnless(isMessage(a.Type().Elem()))
	case b.IsNil():
		return differsUnless(isNull(a.Elem()))
	case c.repeats(a, b, 0):
		return nil
	}
	return c.values(a.Elem(), b.Elem())
}

func (c *comparison) interfaces(a, b reflect.Value) *difference {
	if a.IsNil() {
		return differsUnless(b.IsNil())
	}
	a = addressable(a.Elem())
	if b.IsNil() && isNull(a) {
		return nil
	}
	if b.IsNil() || a.Type() != b.Elem().Type() {
		const format = "is an interface whose %s comes back as %T; use a concrete type or json.RawMessage, or set Encode and Decode to functions that preserve it"
		return &difference{problem: fmt.Sprintf(format, a.Type(), b.Interface())}
	}
	return c.values(a, addressable(b.Elem()))
}

func (c *comparison) maps(a, b reflect.Value) *difference {
	if a.Len() == 0 || a.Len() != b.Len() {
		return differsUnless(a.Len() == b.Len())
	}
	if c.repeats(a, b, 0) {
		return nil
	}
	// A key such as a time.Time can come back with the same meaning, and yet not be equal.
	var keysByEncoding map[string]reflect.Value
	for key, value := range a.Seq2() {
		other := b.MapIndex(key)
		if !other.IsValid() {
			if keysByEncoding == nil {
				keysByEncoding = indexKeys(b)
			}
			otherKey, found := keysByEncoding[encodingOf(addressable(key))]
			if !found {
				return differsUnless(false).under("[key]")
			}
			if d := c.values(addressable(key), otherKey); d != nil {
				return d.under("[key]")
			}
			other = b.MapIndex(otherKey)
		}
		if d := c.values(addressable(value), addressable(other)); d != nil {
			return d.under("[key]")
		}
	}
	return nil
}

func indexKeys(m reflect.Value) map[string]reflect.Value {
	keys := map[string]reflect.Value{}
	for key := range m.Seq() {
		// NaN cannot be looked up.
		if key.Equal(key) {
			key = addressable(key)
			keys[encodingOf(key)] = key
		}
	}
	return keys
}

// composites compares structs and slices, among which are the types that have several representations
// of one value.
func (c *comparison) composites(a, b reflect.Value) *difference {
	if a.Type() == timeType {
		return times(a.Addr().Interface().(*time.Time), b.Addr().Interface().(*time.Time))
	}
	info := infoOf(a.Type())
	if c.custom && info.message {
		// Only the protobuf runtime can compare lazy fields, extensions and the bytes of an Any.
		return nil
	}
	// The marshaler goes first if the codec has called it too, since it may take locks. The parts are still
	// compared if the bytes differ, because those need not be deterministic.
	if !c.custom && info.opaqueToJSON && sameEncoding(a, b) {
		return nil
	}
	var d *difference
	if a.Kind() == reflect.Struct {
		d = c.fields(a, b, info)
	} else if a.Len() != b.Len() {
		d = differsUnless(false)
	} else if a.Len() > 0 && !c.repeats(a, b, a.Len()) {
		d = c.elements(a, b)
	}
	if d != nil && c.custom && info.opaque && sameEncoding(a, b) {
		return nil
	}
	return d
}

func times(a, b *time.Time) *difference {
	if a.Equal(*b) {
		return nil
	}
	return &difference{problem: shifted}
}

func (c *comparison) elements(a, b reflect.Value) *difference {
	if a.Type().Elem().Kind() == reflect.Uint8 {
		return differsUnless(bytes.Equal(a.Bytes(), b.Bytes()))
	}
	for i := range a.Len() {
		if d := c.values(a.Index(i), b.Index(i)); d != nil {
			return d.under(fmt.Sprintf("[%d]", i))
		}
	}
	return nil
}

func (c *comparison) fields(a, b reflect.Value, info *typeInfo) *difference {
	for _, f := range info.fields {
		original := readable(a.Field(f.Index[0]))
		// A decoder may fill such a field with derived state, which loses nothing.
		if f.skippedByJSON && original.IsZero() {
			continue
		}
		d := c.values(original, readable(b.Field(f.Index[0])))
		if d == nil {
			continue
		}
		if f.skippedByJSON && !c.custom && !info.opaqueToJSON {
			d = &difference{problem: skipped}
		}
		return d.under("." + f.Name)
	}
	return nil
}

// addressable returns v or a copy of it whose address can be taken.
func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	variable := reflect.New(v.Type()).Elem()
	variable.Set(v)
	return variable
}

// readable lifts the restrictions on an unexported field, which a custom codec may well preserve.
func readable(field reflect.Value) reflect.Value {
	if field.CanInterface() {
		return field
	}
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}
