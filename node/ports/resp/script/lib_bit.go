package script

import (
	"fmt"
	"math"
	"math/bits"
)

// bitLibrary is LuaBitOp, which works on 32 bits and returns signed numbers.
var bitLibrary = library{
	"tobit": func(f frame) int { return f.retBits(f.bits(1)) },
	"bnot":  func(f frame) int { return f.retBits(^f.bits(1)) },
	"bswap": func(f frame) int { return f.retBits(bits.ReverseBytes32(f.bits(1))) },

	"band": foldBits(func(x, y uint32) uint32 { return x & y }),
	"bor":  foldBits(func(x, y uint32) uint32 { return x | y }),
	"bxor": foldBits(func(x, y uint32) uint32 { return x ^ y }),

	"lshift":  shiftBits(func(x uint32, n int) uint32 { return x << n }),
	"rshift":  shiftBits(func(x uint32, n int) uint32 { return x >> n }),
	"arshift": shiftBits(func(x uint32, n int) uint32 { return uint32(int32(x) >> n) }),
	"rol":     shiftBits(bits.RotateLeft32),
	"ror":     shiftBits(func(x uint32, n int) uint32 { return bits.RotateLeft32(x, -n) }),

	"tohex": func(f frame) int {
		format, digits := "%08x", f.optionalInt(2, 8)
		if digits < 0 {
			format, digits = "%08X", -digits
		}
		f.step(conversionSteps)
		return f.retString(fmt.Sprintf(format, f.bits(1))[8-min(digits, 8):])
	},
}

// bits returns an argument rounded to an integer, modulo 2^32.
func (f frame) bits(i int) uint32 { return uint32(toInt64(math.RoundToEven(f.number(i)))) }

func (f frame) retBits(x uint32) int { return f.retNumber(float64(int32(x))) }

func foldBits(op func(x, y uint32) uint32) func(frame) int {
	return func(f frame) int {
		x := f.bits(1)
		for i := 2; i <= f.argc(); i++ {
			x = op(x, f.bits(i))
		}
		return f.retBits(x)
	}
}

func shiftBits(op func(x uint32, n int) uint32) func(frame) int {
	return func(f frame) int { return f.retBits(op(f.bits(1), int(f.bits(2)%32))) }
}
