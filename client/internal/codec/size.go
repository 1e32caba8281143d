package codec

import "reflect"

// SizeBehind estimates the bytes that a decoded value refers to, without those of the variable itself.
// It does not follow the pointers, maps and interfaces of unexported fields, which often lead to state
// that the whole program shares, such as time zones and the type information of protobuf.
func SizeBehind[V any](value *V) int {
	return sizer{}.behind(reflect.ValueOf(value).Elem())
}

// sizer has the addresses that it has counted, since a custom decoder can make cycles.
type sizer map[uintptr]bool

// A map has a header and at least one group of slots, and can be half empty after it has grown.
const mapHeader, mapGroup = 48, 8

func (s sizer) behind(v reflect.Value) (size int) {
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Struct:
		for i := range v.NumField() {
			size += s.behind(v.Field(i))
		}
	case reflect.Array:
		return s.behindElements(v)
	case reflect.Slice:
		if s.isNew(v) {
			return v.Cap()*int(v.Type().Elem().Size()) + s.behindElements(v)
		}
	case reflect.Pointer:
		if v.CanInterface() && s.isNew(v) {
			return s.whole(v.Elem())
		}
	case reflect.Interface:
		if v.CanInterface() && !v.IsNil() {
			return s.whole(v.Elem())
		}
	case reflect.Map:
		if v.CanInterface() && s.isNew(v) {
			slot := int(v.Type().Key().Size()+v.Type().Elem().Size()) + 1
			size = mapHeader + max(mapGroup, 2*v.Len())*slot
			for key, element := range v.Seq2() {
				size += s.behind(key) + s.behind(element)
			}
		}
	}
	return size
}

func (s sizer) whole(v reflect.Value) int { return int(v.Type().Size()) + s.behind(v) }

func (s sizer) behindElements(v reflect.Value) (size int) {
	if v.Type().Elem().Kind() <= reflect.Complex128 { // booleans and numbers
		return 0
	}
	for i := range v.Len() {
		size += s.behind(v.Index(i))
	}
	return size
}

// isNew reports whether a reference is not nil, and is met for the first time.
func (s sizer) isNew(v reflect.Value) bool {
	if v.IsNil() || s[v.Pointer()] {
		return false
	}
	s[v.Pointer()] = true
	return true
}
