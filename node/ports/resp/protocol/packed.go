package protocol

import (
	"iter"

	"github.com/ringfort/ringfort/internal/collection"
)

// A packed aggregate keeps its items as package collection has encoded them: Int is their number, Text
// their encoding, and Items is nil. A Value for each small element would take twenty times the memory, for
// as long as the client takes to read it.

var collectionKinds = [...]Kind{
	collection.KindNull: KindNull, collection.KindNullArray: KindNullArray, collection.KindInt: KindInt,
	collection.KindStatus: KindStatus, collection.KindError: KindError, collection.KindBulk: KindBulk,
	collection.KindDouble: KindDouble, collection.KindArray: KindArray, collection.KindSet: KindSet,
	collection.KindMap: KindMap, collection.KindPairs: KindPairs,
}

// FromCollection converts a reply of package collection.
func FromCollection(reply collection.Reply) Value {
	v := Value{Kind: collectionKinds[reply.Kind], Int: reply.Int, Text: reply.Text}
	if len(reply.Items) > 0 {
		v.Items = make([]Value, len(reply.Items))
	}
	for i, item := range reply.Items {
		v.Items[i] = FromCollection(item)
	}
	return v
}

// Packed converts an encoded reply of package collection, without allocating. Only Len and All show the items
// of the result, which aliases the encoding.
func Packed(encoded []byte) (Value, error) {
	reply, rest, ok := collection.CutReply(encoded)
	if !ok || len(rest) > 0 {
		return Null, collection.ErrMalformed
	}
	return FromCollection(reply), nil
}

func (v Value) packed() bool { return v.Kind >= KindArray && v.Int > 0 }

// Len returns the number of items.
func (v Value) Len() int {
	if v.packed() {
		return int(v.Int)
	}
	return len(v.Items)
}

// All yields the items with their positions.
func (v Value) All() iter.Seq2[int, Value] {
	return func(yield func(int, Value) bool) {
		rest := v
		for i := range v.Len() {
			if !yield(i, rest.shift()) {
				return
			}
		}
	}
}

// Item returns the item at a position below Len. In a packed aggregate, it has to pass those before it.
func (v Value) Item(position int) Value {
	for range position {
		v.shift()
	}
	return v.shift()
}

// shift removes the first item and returns it.
func (v *Value) shift() Value {
	if !v.packed() {
		first := v.Items[0]
		v.Items = v.Items[1:]
		return first
	}
	first, rest, _ := collection.CutReply(v.Text) // Packed has checked the encoding
	v.Int, v.Text = v.Int-1, rest
	return FromCollection(first)
}

// Filter divides the items of a packed aggregate into elements of a width, and returns those whose first item
// is to be kept.
func (v Value) Filter(width int, keep func(first Value) bool) Value {
	kept := Value{Kind: v.Kind}
	for v.Len() >= width {
		element := v
		for range width {
			v.shift()
		}
		if keep(element.Item(0)) {
			kept.Int += int64(width)
			kept.Text = append(kept.Text, element.Text[:len(element.Text)-len(v.Text)]...)
		}
	}
	return kept
}
