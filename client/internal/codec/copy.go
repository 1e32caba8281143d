package codec

import (
	"maps"
	"reflect"
	"slices"
)

// newCopier returns a deep copy for what encoding/json decodes into V, or nil if it cannot be sure.
func newCopier[V any]() func(V) V {
	t := reflect.TypeFor[V]()
	if isFlat(t) {
		return func(value V) V { return value }
	}
	c := compiler{detachers: map[reflect.Type]*detacher{}}
	detach := c.compile(t)
	if c.unsure {
		return nil
	}
	return func(value V) V {
		detach(reflect.ValueOf(&value).Elem())
		return value
	}
}

// isFlat reports whether an assignment copies t, because it refers to no mutable memory.
func isFlat(t reflect.Type) bool {
	return madeOf(t, func(leaf reflect.Type) bool {
		switch leaf.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Chan, reflect.Func, reflect.UnsafePointer:
			return false
		}
		return true
	})
}

// A detacher turns a shallow copy into a deep one, by replacing each reference in it with a copy.
type detacher func(reflect.Value)

type compiler struct {
	detachers map[reflect.Type]*detacher // filled in late for recursive types
	unsure    bool
}

// compile returns the detacher of t, or nil if t is flat.
func (c *compiler) compile(t reflect.Type) detacher {
	if isFlat(t) {
		return nil
	}
	if known, ok := c.detachers[t]; ok {
		return func(v reflect.Value) { (*known)(v) }
	}
	// An unmarshaler can make references that are shared or cyclic, or whose identity matters.
	simple := (t.Kind() == reflect.Slice || t.Kind() == reflect.Map) && isFlat(t.Elem())
	if unmarshalsJSON(t) && !simple {
		c.unsure = true
	}
	detach := new(detacher)
	c.detachers[t] = detach
	*detach = c.build(t)
	return *detach
}

func (c *compiler) build(t reflect.Type) detacher {
	switch t {
	case reflect.TypeFor[[]byte]():
		return replaceWith(slices.Clone[[]byte])
	case reflect.TypeFor[[]string]():
		return replaceWith(slices.Clone[[]string])
	case reflect.TypeFor[map[string]string]():
		return replaceWith(maps.Clone[map[string]string])
	case reflect.TypeFor[map[string]any]():
		return replaceWith(copyObject)
	case reflect.TypeFor[any]():
		return replaceWith(copyAny)
	}
	switch t.Kind() {
	case reflect.Struct:
		return c.structs(t)
	case reflect.Array:
		return eachElement(c.compile(t.Elem()))
	case reflect.Slice:
		return detachSlice(eachElement(c.compile(t.Elem())))
	case reflect.Pointer:
		return detachPointer(c.compile(t.Elem()))
	case reflect.Map:
		c.unsure = c.unsure || !isFlat(t.Key())
		return detachMap(c.compile(t.Elem()))
	}
	c.unsure = true
	return nil
}

func (c *compiler) structs(t reflect.Type) detacher {
	var indexes []int
	var detachers []detacher
	for f := range t.Fields() {
		if isFlat(f.Type) {
			continue
		}
		if !f.IsExported() && (!f.Anonymous || f.Type.Kind() != reflect.Struct) {
			c.unsure = true
			return nil
		}
		indexes = append(indexes, f.Index[0])
		detachers = append(detachers, c.compile(f.Type))
	}
	return func(v reflect.Value) {
		for i, detach := range detachers {
			detach(v.Field(indexes[i]))
		}
	}
}

func eachElement(detach detacher) detacher {
	if detach == nil {
		return func(reflect.Value) {}
	}
	return func(v reflect.Value) {
		for i := range v.Len() {
			detach(v.Index(i))
		}
	}
}

func detachSlice(detachElements detacher) detacher {
	return func(v reflect.Value) {
		if v.IsNil() {
			return
		}
		clone := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(clone, v)
		detachElements(clone)
		v.Set(clone)
	}
}

func detachPointer(detach detacher) detacher {
	return func(v reflect.Value) {
		if v.IsNil() {
			return
		}
		clone := reflect.New(v.Type().Elem())
		clone.Elem().Set(v.Elem())
		if detach != nil {
			detach(clone.Elem())
		}
		v.Set(clone)
	}
}

func detachMap(detach detacher) detacher {
	return func(v reflect.Value) {
		if v.IsNil() {
			return
		}
		clone := reflect.MakeMapWithSize(v.Type(), v.Len())
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		for entry := v.MapRange(); entry.Next(); {
			key.SetIterKey(entry)
			value.SetIterValue(entry)
			if detach != nil {
				detach(value)
			}
			clone.SetMapIndex(key, value)
		}
		v.Set(clone)
	}
}

// replaceWith makes a detacher of a function that copies a common type without reflection.
func replaceWith[T any](clone func(T) T) detacher {
	return func(v reflect.Value) {
		variable := v.Addr().Interface().(*T)
		*variable = clone(*variable)
	}
}

// copyAny copies what encoding/json puts into an interface. All but objects and arrays are immutable.
func copyAny(value any) any {
	switch value := value.(type) {
	case map[string]any:
		return copyObject(value)
	case []any:
		clone := slices.Clone(value)
		for i, element := range value {
			clone[i] = copyAny(element)
		}
		return clone
	}
	return value
}

func copyObject(object map[string]any) map[string]any {
	clone := maps.Clone(object)
	for name, member := range object {
		switch member.(type) {
		case map[string]any, []any:
			clone[name] = copyAny(member)
		}
	}
	return clone
}
