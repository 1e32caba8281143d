package mvcc

import "encoding/binary"

// codec either encodes or decodes, so that each type lists its fields only once. Numbers are varints, and
// bytes follow their length. After the first problem, a decoder yields zero values.
type codec struct {
	buf     []byte // the output so far, or the rest of the input
	decodes bool
	failed  bool
	depth   int
}

// coded is a type that has an encoding.
type coded interface{ code(*codec) }

// maxDepth exceeds the nesting of every transaction that etcd accepts.
const maxDepth = 512

func encode(v coded, sizeHint int) []byte {
	c := codec{buf: make([]byte, 0, sizeHint)}
	v.code(&c)
	return c.buf
}

// decode fills v, which then aliases b, and reports whether b was its whole encoding.
func decode(b []byte, v coded) bool { return new(codec).decode(b, v) }

// decode is the function of that name, and reuses the codec.
func (c *codec) decode(b []byte, v coded) bool {
	*c = codec{buf: b, decodes: true}
	v.code(c)
	return !c.failed && len(c.buf) == 0
}

func (c *codec) fail() {
	c.buf = nil
	c.failed = true
}

func (c *codec) int(v *int64) {
	if !c.decodes {
		c.buf = binary.AppendVarint(c.buf, *v)
		return
	}
	n, size := binary.Varint(c.buf)
	if size <= 0 {
		c.fail()
		return
	}
	*v = n
	c.buf = c.buf[size:]
}

func (c *codec) ints(fields ...*int64) {
	for _, v := range fields {
		c.int(v)
	}
}

// flags codes some booleans as one number, and refuses those that it does not know.
func (c *codec) flags(fields ...*bool) {
	var bits int64
	for i, set := range fields {
		if *set {
			bits |= 1 << i
		}
	}
	c.int(&bits)
	if !c.decodes {
		return
	}
	for i, set := range fields {
		*set = bits&(1<<i) != 0
	}
	if bits>>len(fields) != 0 {
		c.fail()
	}
}

// count codes a number of items, each of which takes at least one byte.
func (c *codec) count(n int) int {
	v := int64(n)
	c.int(&v)
	if c.decodes && (v < 0 || v > int64(len(c.buf))) {
		c.fail()
		return 0
	}
	return int(v)
}

func (c *codec) bytes(v *[]byte) {
	n := c.count(len(*v))
	if !c.decodes {
		c.buf = append(c.buf, *v...)
	} else if n > 0 {
		*v = c.buf[:n:n]
		c.buf = c.buf[n:]
	}
}

func codeEnum[T ~int32 | ~int64 | ~uint8](c *codec, v *T) {
	n := int64(*v)
	c.int(&n)
	if c.decodes {
		*v = T(n)
	}
}

// listReserve bounds the memory that a false count can claim at once.
const listReserve = 1024

func codeList[T any](c *codec, list *[]T, code func(*T, *codec)) {
	n := c.count(len(*list))
	if c.decodes && c.depth == maxDepth {
		c.fail()
	}
	if c.decodes && n > 0 {
		*list = make([]T, 0, min(n, listReserve))
	}
	c.depth++
	for i := 0; i < n && !c.failed; i++ {
		if c.decodes {
			var zero T
			*list = append(*list, zero)
		}
		code(&(*list)[i], c)
	}
	c.depth--
}
