package command

import (
	"math/bits"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// maxBitOffset is the highest offset that Redis reads. Writes are bounded by the size of a value.
const maxBitOffset = 1<<32 - 1

var errBitOffset = protocol.Errorf("ERR bit offset is not an integer or out of range")

func parseBitOffset(arg []byte) (offset int64, valid bool) {
	offset, valid = protocol.ParseInt(arg)
	return offset, valid && offset >= 0 && offset <= maxBitOffset
}

// bitAt numbers bits from the most significant one of the first byte. Those beyond the end are zero.
func bitAt(value []byte, offset int64) int64 {
	if offset/8 >= int64(len(value)) {
		return 0
	}
	return int64(value[offset/8] >> (7 - offset%8) & 1)
}

func putBit(value []byte, offset, bit int64) {
	shift := 7 - offset%8
	value[offset/8] = value[offset/8]&^(1<<shift) | byte(bit)<<shift
}

func getBit(_ *Env, args [][]byte) Plan {
	offset, valid := parseBitOffset(args[2])
	if !valid {
		return result(errBitOffset)
	}
	return reading(args[1], func(value []byte) protocol.Value { return protocol.Int(bitAt(value, offset)) })
}

func setBit(env *Env, args [][]byte) Plan {
	offset, validOffset := parseBitOffset(args[2])
	bit, validBit := protocol.ParseInt(args[3])
	switch {
	case !validOffset:
		return result(errBitOffset)
	case !validBit || bit&^1 != 0:
		return result(protocol.Errorf("ERR bit is not an integer or out of range"))
	case offset/8 >= int64(env.MaxValueBytes()):
		return result(env.errTooLong())
	}
	return onStrings(args[1:2], func(v *View) protocol.Value {
		old := v.read(args[1]).value
		value := extended(old, int(offset/8)+1)
		putBit(value, offset, bit)
		v.modify(args[1], value)
		return protocol.Int(bitAt(old, offset))
	})
}

// bitRange is the optional range of BITCOUNT and BITPOS.
type bitRange struct {
	first, last int64
	inBits      bool
}

// parseBitRange parses up to three arguments: the first position, the last, and the unit.
func parseBitRange(args [][]byte) (r bitRange, problem protocol.Value) {
	if len(args) > 3 {
		return r, ErrSyntax
	}
	r.last = -1
	for i, into := range []*int64{&r.first, &r.last}[:min(len(args), 2)] {
		var valid bool
		if *into, valid = protocol.ParseInt(args[i]); !valid {
			return bitRange{}, ErrNotInteger
		}
	}
	if len(args) == 3 {
		if r.inBits = Is(args[2], "bit"); !r.inBits && !Is(args[2], "byte") {
			return r, ErrSyntax
		}
	}
	return r, protocol.Null
}

// in returns the selected bits of a value as a half-open range.
func (r bitRange) in(value []byte) (from, to int64) {
	if r.inBits {
		return clamp(r.first, r.last, 8*int64(len(value)))
	}
	from, to = clamp(r.first, r.last, int64(len(value)))
	return 8 * from, 8 * to
}

// masked returns byte i of a value with only the bits in [from, to), after an XOR with flip.
func masked(value []byte, i, from, to int64, flip byte) byte {
	return (value[i] ^ flip) & (0xff >> max(from-8*i, 0)) & (0xff << max(8*i+8-to, 0))
}

func bitCount(_ *Env, args [][]byte) Plan {
	r, problem := parseBitRange(args[2:])
	switch {
	case len(args) == 3:
		problem = ErrSyntax
	case reversedFromEnd(r.first, r.last):
		return ifExists(args[1], protocol.Int(0), protocol.Int(0)) // checks the type
	}
	if problem.IsError() {
		return ifExists(args[1], problem, protocol.Int(0))
	}
	return reading(args[1], func(value []byte) protocol.Value {
		from, to := r.in(value)
		count := 0
		for i := from / 8; 8*i < to; i++ {
			count += bits.OnesCount8(masked(value, i, from, to, 0))
		}
		return protocol.Int(count)
	})
}

func bitPos(_ *Env, args [][]byte) Plan {
	bit, valid := protocol.ParseInt(args[2])
	switch {
	case !valid:
		return result(ErrNotInteger)
	case bit&^1 != 0:
		return result(protocol.Errorf("ERR The bit argument must be 1 or 0."))
	}
	absent := protocol.Int(-bit) // an absent key consists of zeros
	r, problem := parseBitRange(args[3:])
	if len(args) == 6 && !Is(args[5], "bit") && !Is(args[5], "byte") { // the unit is checked before the end
		if _, valid := protocol.ParseInt(args[3]); valid {
			problem = ErrSyntax
		}
	}
	if problem.IsError() {
		return ifExists(args[1], problem, absent)
	}
	return single(Get(args[1]), func(a *kvv1.Answer) protocol.Value {
		if !a.Found {
			return absent
		}
		from, to := r.in(a.Value)
		for i := from / 8; 8*i < to; i++ {
			if b := masked(a.Value, i, from, to, byte(bit-1)); b != 0 {
				return protocol.Int(8*i + int64(bits.LeadingZeros8(b)))
			}
		}
		if openEnded := len(args) < 5; bit == 0 && openEnded && from < to {
			return protocol.Int(to)
		}
		return protocol.Int(-1)
	})
}

var bitOperators = map[string]func(a, b byte) byte{
	"and": func(a, b byte) byte { return a & b },
	"or":  func(a, b byte) byte { return a | b },
	"xor": func(a, b byte) byte { return a ^ b },
	"not": func(a, _ byte) byte { return ^a },
}

func bitOp(_ *Env, args [][]byte) Plan {
	operator, first, others := bitOperators[lower(args[1])], args[3], args[4:]
	switch {
	case operator == nil:
		return result(ErrSyntax)
	case Is(args[1], "not") && len(others) > 0:
		return result(protocol.Errorf("ERR BITOP NOT must be called with a single source key."))
	case Is(args[1], "not"):
		others = args[3:]
	}
	return onStrings(args[3:], func(v *View) protocol.Value {
		value := v.read(first).value
		for _, key := range others {
			operand := v.read(key).value
			if !v.spend(max(len(value), len(operand))) {
				return protocol.Null
			}
			value, operand = extended(value, len(operand)), extended(operand, len(value))
			for i := range value {
				value[i] = operator(value[i], operand[i])
			}
		}
		v.write(args[2], item{exists: len(value) > 0, value: value})
		return protocol.Int(len(value))
	})
}
