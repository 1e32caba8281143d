package codec

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// shapeOf hashes a description of a type. Any change to how types are described changes the shapes of
// stored data.
func shapeOf(t reflect.Type, custom bool, version string) uint64 {
	d := description{custom: custom, offsets: map[described]int{}}
	fmt.Fprintf(&d.text, "%q %t ", version, custom)
	d.add(t, custom)
	sum := sha256.Sum256([]byte(d.text.String()))
	return binary.BigEndian.Uint64(sum[:])
}

type description struct {
	text    strings.Builder
	custom  bool
	offsets map[described]int // where the text describes a type, so that recursive types can refer to it
}

type described struct {
	t     reflect.Type
	whole bool
}

// add describes t. With whole, unknown code encodes it, so private fields and all tags may matter.
func (d *description) add(t reflect.Type, whole bool) {
	if t == reflect.TypeFor[json.RawMessage]() {
		// Its name depends on how encoding/json was built.
		d.text.WriteString("json")
		return
	}
	key := described{t, whole}
	if offset, ok := d.offsets[key]; ok {
		fmt.Fprintf(&d.text, "@%d", offset)
		return
	}
	d.offsets[key] = d.text.Len()
	if t.Kind() != reflect.Struct {
		// Other types are repeated, so that it does not matter which of them have names.
		defer delete(d.offsets, key)
	}
	marshals := marshalsJSON(t) || unmarshalsJSON(t) || d.custom && marshalsBinary(t)
	if marshals || isStandard(t) {
		// The name stands for the code of the methods. Type arguments show in the structure.
		name, _, _ := strings.Cut(t.Name(), "[")
		fmt.Fprintf(&d.text, "%s.%s=", t.PkgPath(), name)
		whole = whole || marshals
	}
	d.text.WriteString(t.Kind().String() + "(")
	switch t.Kind() {
	case reflect.Struct:
		d.addFields(t, whole)
	case reflect.Array:
		fmt.Fprintf(&d.text, "%d ", t.Len())
		d.add(t.Elem(), whole)
	case reflect.Map:
		d.add(t.Key(), whole)
		d.add(t.Elem(), whole)
	case reflect.Pointer, reflect.Slice:
		d.add(t.Elem(), whole)
	}
	d.text.WriteString(")")
}

func (d *description) addFields(t reflect.Type, whole bool) {
	fields := dataFields(t)
	if isStandard(t) {
		// Releases of Go change private fields, and the order of the others.
		fields = slices.DeleteFunc(fields, func(f reflect.StructField) bool { return !f.IsExported() })
		slices.SortFunc(fields, func(a, b reflect.StructField) int { return strings.Compare(a.Name, b.Name) })
	}
	for _, f := range fields {
		switch {
		case whole:
			fmt.Fprintf(&d.text, "%s %t %q ", f.Name, f.Anonymous, f.Tag)
		case skippedByJSON(f):
			continue
		case embedsStruct(f):
			// The field has the name of its type, which JSON does not use.
			fmt.Fprintf(&d.text, "%q ", f.Tag.Get("json"))
		default:
			fmt.Fprintf(&d.text, "%s %q ", f.Name, f.Tag.Get("json"))
		}
		d.add(f.Type, whole)
		d.text.WriteString(";")
	}
}

// standardRoots are the directories of the standard library that have types which a value might contain.
// The absence of a dot would not identify them, because an application's module may be called "shop".
var standardRoots = strings.Fields(`archive bufio bytes container context crypto database encoding go hash html
	image io log math mime net os reflect regexp strings sync text time unique uuid weak`)

func isStandard(t reflect.Type) bool {
	root, _, _ := strings.Cut(t.PkgPath(), "/")
	return slices.Contains(standardRoots, root)
}
