package script

import (
	"math"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

var mathLibrary = library{
	"abs": unary(math.Abs), "ceil": unary(math.Ceil), "floor": unary(math.Floor), "sqrt": unary(math.Sqrt),
	"exp": unary(math.Exp), "log": unary(math.Log), "log10": unary(math.Log10), "pow": binary(math.Pow),
	"sin": unary(math.Sin), "cos": unary(math.Cos), "tan": unary(math.Tan),
	"sinh": unary(math.Sinh), "cosh": unary(math.Cosh), "tanh": unary(math.Tanh),
	"asin": unary(math.Asin), "acos": unary(math.Acos), "atan": unary(math.Atan), "atan2": binary(math.Atan2),
	"fmod": binary(math.Mod), "mod": binary(math.Mod),

	"deg": unary(func(x float64) float64 { return x / (math.Pi / 180) }),
	"rad": unary(func(x float64) float64 { return x * (math.Pi / 180) }),
	"max": extreme(func(x, best float64) bool { return x > best }),
	"min": extreme(func(x, best float64) bool { return x < best }),
	"frexp": func(f frame) int {
		fraction, exponent := math.Frexp(f.number(1))
		return f.ret(lua.LNumber(fraction), lua.LNumber(exponent))
	},
	"ldexp": func(f frame) int { return f.retNumber(math.Ldexp(f.number(1), f.int(2))) },
	"modf": func(f frame) int {
		whole, fraction := math.Modf(f.number(1))
		return f.ret(lua.LNumber(whole), lua.LNumber(fraction))
	},
	"random": mathRandom,
	"randomseed": func(f frame) int {
		f.random.seed(uint32(toInt64(f.number(1))))
		return 0
	},
}

func unary(op func(x float64) float64) func(frame) int {
	return func(f frame) int { return f.retNumber(op(f.number(1))) }
}

func binary(op func(x, y float64) float64) func(frame) int {
	return func(f frame) int { return f.retNumber(op(f.number(1), f.number(2))) }
}

func extreme(better func(x, best float64) bool) func(frame) int {
	return func(f frame) int {
		best := f.number(1)
		for i := 2; i <= f.argc(); i++ {
			if x := f.number(i); better(x, best) {
				best = x
			}
		}
		return f.retNumber(best)
	}
}

func mathRandom(f frame) int {
	r := float64(f.random.next()%math.MaxInt32) / math.MaxInt32
	low := 1
	switch f.argc() {
	case 0:
		return f.retNumber(r)
	case 1:
	case 2:
		low = f.int(1)
	default:
		f.fail("wrong number of arguments")
	}
	high := f.int(f.argc())
	if low > high {
		f.badArgument(f.argc(), "interval is empty")
	}
	return f.retNumber(math.Floor(r*float64(high-low+1)) + float64(low))
}

// rand48 is the generator of POSIX's lrand48, which Redis uses too.
type rand48 uint64

// newRand48 scrambles the seed, because the first results of similar states are similar.
func newRand48(seed uint64) rand48 { return rand48(rand.NewPCG(seed, 0).Uint64() >> 16) }

func (r *rand48) seed(seed uint32) { *r = rand48(seed)<<16 | 0x330e }

func (r *rand48) next() uint32 {
	*r = (*r*0x5deece66d + 0xb) & (1<<48 - 1)
	return uint32(*r >> 17)
}
