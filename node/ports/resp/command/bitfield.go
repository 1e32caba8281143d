package command

import (
	"math/big"
	"slices"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// field is one subcommand of BITFIELD.
type field struct {
	action   string // "get", "set" or "incrby"
	signed   bool
	width    int64
	offset   int64
	operand  int64
	overflow string // "wrap", "sat" or "fail"
}

func bitField(readOnly bool) compiler {
	return func(env *Env, args [][]byte) Plan {
		key := args[1]
		fields, problem := parseFields(args[2:])
		var length int64 // that the writes need
		for _, f := range fields {
			if f.action != "get" {
				length = max(length, (f.offset+f.width+7)/8)
			}
		}
		switch {
		case problem.IsError():
			return result(problem)
		case length == 0:
			return reading(key, func(value []byte) protocol.Value {
				reply, _ := runFields(fields, value)
				return reply
			})
		case readOnly:
			return result(protocol.Errorf("ERR BITFIELD_RO only supports the GET subcommand"))
		case length > int64(env.MaxValueBytes()):
			return result(env.errTooLong())
		}
		return onStrings(args[1:2], func(v *View) protocol.Value {
			value := extended(v.read(key).value, int(length))
			reply, changed := runFields(fields, value)
			if changed { // As in Redis, changes that cancel each other out still abort a WATCH.
				v.update(key, value)
			} else {
				v.modify(key, value)
			}
			return reply
		})
	}
}

var fieldArity = map[string]int{"overflow": 2, "get": 3, "set": 4, "incrby": 4}

func parseFields(args [][]byte) (fields []field, problem protocol.Value) {
	for overflow := "wrap"; len(args) > 0; {
		action := lower(args[0])
		arity := fieldArity[action]
		if arity == 0 || arity > len(args) {
			return nil, ErrSyntax
		}
		if action == "overflow" {
			if overflow = lower(args[1]); !slices.Contains([]string{"wrap", "sat", "fail"}, overflow) {
				return nil, protocol.Errorf("ERR Invalid OVERFLOW type specified")
			}
		} else {
			f := field{action: action, overflow: overflow}
			if problem = f.parse(args[1:arity]); problem.IsError() {
				return nil, problem
			}
			fields = append(fields, f)
		}
		args = args[arity:]
	}
	return fields, protocol.Null
}

// parse reads the type, the offset and, if there is one, the operand.
func (f *field) parse(args [][]byte) protocol.Value {
	kind, offset, valid := args[0], args[1], false
	if len(kind) > 0 && (kind[0] == 'i' || kind[0] == 'u') {
		f.signed = kind[0] == 'i'
		f.width, valid = protocol.ParseInt(kind[1:])
	}
	if !valid || f.width < 1 || f.width > 64 || f.width == 64 && !f.signed {
		return protocol.Errorf("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
	}
	unit := int64(1)
	if len(offset) > 0 && offset[0] == '#' {
		offset, unit = offset[1:], f.width
	}
	if f.offset, valid = parseBitOffset(offset); !valid || f.offset*unit > maxBitOffset {
		return errBitOffset
	}
	f.offset *= unit
	if len(args) > 2 {
		if f.operand, valid = protocol.ParseInt(args[2]); !valid {
			return ErrNotInteger
		}
	}
	return protocol.Null
}

// runFields modifies value in place, and reports whether any subcommand changed its field.
func runFields(fields []field, value []byte) (reply protocol.Value, changed bool) {
	replies := make([]protocol.Value, len(fields))
	for i, f := range fields {
		old := f.load(value)
		if f.action == "get" {
			replies[i] = protocol.Int(old)
			continue
		}
		n, fits := f.next(old)
		if !fits {
			continue
		}
		for bit := range f.width {
			putBit(value, f.offset+bit, n>>(f.width-1-bit)&1)
		}
		stored := f.load(value)
		changed = changed || stored != old
		if replies[i] = protocol.Int(old); f.action == "incrby" {
			replies[i] = protocol.Int(stored)
		}
	}
	return protocol.Array(replies...), changed
}

func (f *field) load(value []byte) (n int64) {
	for bit := range f.width {
		n = n<<1 | bitAt(value, f.offset+bit)
	}
	if f.signed {
		n = n << (64 - f.width) >> (64 - f.width)
	}
	return n
}

// next returns a number whose low bits are to be stored, or false if the subcommand fails.
func (f *field) next(old int64) (int64, bool) {
	exact, wrapped := big.NewInt(f.operand), f.operand
	switch {
	case f.action == "incrby":
		exact, wrapped = exact.Add(exact, big.NewInt(old)), wrapped+old
	case !f.signed:
		exact.SetUint64(uint64(f.operand)) // a negative operand counts as a large one
	}
	lowest, highest := int64(0), int64(uint64(1)<<f.width-1)
	if f.signed {
		highest = int64(uint64(1)<<(f.width-1) - 1)
		lowest = -highest - 1
	}
	switch {
	case f.overflow == "wrap":
	case exact.Cmp(big.NewInt(highest)) > 0:
		return highest, f.overflow == "sat"
	case exact.Cmp(big.NewInt(lowest)) < 0:
		return lowest, f.overflow == "sat"
	}
	return wrapped, true
}
