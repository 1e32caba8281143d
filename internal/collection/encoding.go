package collection

import "encoding/binary"

// appendField appends bytes after their length.
func appendField[T string | []byte](dst []byte, field T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

// decoder takes an encoding apart. After the first problem it returns only zero values.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) fail() { d.rest, d.failed = nil, true }

func (d *decoder) more() bool { return len(d.rest) > 0 }

// done reports whether all input was read without a problem.
func (d *decoder) done() bool { return !d.failed && !d.more() }

func (d *decoder) take(n int) (b []byte) {
	if n > len(d.rest) {
		d.fail()
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}

func (d *decoder) byte() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) uvarint(limit uint64) uint64 {
	v, size := binary.Uvarint(d.rest)
	if size <= 0 || v > limit {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return v
}

// count reads the number of some items, each of which takes at least a byte.
func (d *decoder) count() int { return int(d.uvarint(uint64(len(d.rest)))) }

func (d *decoder) field() []byte { return d.take(d.count()) }
