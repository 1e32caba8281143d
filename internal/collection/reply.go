package collection

import (
	"encoding/binary"
	"math"
)

// Kind is the type of a reply. The numbers are on disk.
type Kind uint8

// The kinds of reply. They are those of RESP3, from which the forms of RESP2 follow.
const (
	KindNull Kind = iota
	KindNullArray
	KindInt
	KindStatus // this and the next three have Text
	KindError
	KindBulk
	KindDouble
	KindArray // this and the rest have Items
	KindSet
	KindMap   // alternating keys and values
	KindPairs // likewise, but RESP3 shows an array of pairs
)

// Reply is the result of a command. It shares no memory with the store.
type Reply struct {
	Kind  Kind
	Int   int64
	Text  []byte
	Items []Reply
}

var (
	null      = Reply{}
	nullArray = Reply{Kind: KindNullArray}
	statusOK  = Reply{Kind: KindStatus, Text: []byte("OK")}
)

func integer[T int | int64](n T) Reply { return Reply{Kind: KindInt, Int: int64(n)} }

func boolean(yes bool) Reply {
	if yes {
		return integer(1)
	}
	return integer(0)
}

func bulk(b []byte) Reply { return Reply{Kind: KindBulk, Text: b} }

func array(items ...Reply) Reply { return Reply{Kind: KindArray, Items: items} }

func nameOf(e Element) Reply { return bulk(e.Name) }

func valueOf(e Element) Reply { return bulk(e.Value) }

// aggregate returns the given parts of each source.
func aggregate[T any](kind Kind, sources []T, parts ...func(T) Reply) Reply {
	items := make([]Reply, 0, len(sources)*len(parts))
	for _, source := range sources {
		for _, part := range parts {
			items = append(items, part(source))
		}
	}
	return Reply{Kind: kind, Items: items}
}

// firstOf returns a part of the first element, or null if there is none.
func firstOf(elements []Element, part func(Element) Reply) Reply {
	if len(elements) == 0 {
		return null
	}
	return part(elements[0])
}

// countIf calls a function for every name, and returns how often it was true.
func countIf(names [][]byte, f func(name []byte) bool) Reply {
	n := 0
	for _, name := range names {
		if f(name) {
			n++
		}
	}
	return integer(n)
}

// Digest returns the value of Command.Expect that requires this reply.
func (v Reply) Digest() []byte { return digest(v.Encode()) }

// Encode returns the kind, followed by the number, the text with its length, or the items with their count.
func (v Reply) Encode() []byte {
	return v.appendTo(make([]byte, 0, binary.MaxVarintLen64+v.sizeHint()))
}

// sizeHint estimates the encoding, so that a large reply is not copied as it grows.
func (v *Reply) sizeHint() int {
	size := 4 + len(v.Text)
	for i := range v.Items {
		size += v.Items[i].sizeHint()
	}
	return size
}

func (v Reply) appendTo(dst []byte) []byte {
	switch dst = append(dst, byte(v.Kind)); {
	case v.Kind >= KindArray:
		dst = binary.AppendUvarint(dst, uint64(len(v.Items)))
		for _, item := range v.Items {
			dst = item.appendTo(dst)
		}
	case v.Kind >= KindStatus:
		dst = appendField(dst, v.Text)
	case v.Kind == KindInt:
		dst = binary.AppendUvarint(dst, uint64(v.Int))
	}
	return dst
}

// maxReplyDepth exceeds the nesting of every reply.
const maxReplyDepth = 8

// DecodeReply is the inverse of Encode. The reply aliases b.
func DecodeReply(b []byte) (Reply, error) {
	d := decoder{rest: b}
	if v := d.reply(0); d.done() {
		return v, nil
	}
	return null, ErrMalformed
}

func (d *decoder) reply(depth int) Reply {
	v := Reply{Kind: Kind(d.byte())}
	switch {
	case v.Kind > KindPairs || depth > maxReplyDepth:
		d.fail()
	case v.Kind >= KindArray:
		v.Items = make([]Reply, d.count())
		for i := range v.Items {
			v.Items[i] = d.reply(depth + 1)
		}
	case v.Kind >= KindStatus:
		v.Text = d.field()
	case v.Kind == KindInt:
		v.Int = int64(d.uvarint(math.MaxUint64))
	}
	return v
}
