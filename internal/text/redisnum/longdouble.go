package redisnum

import (
	"math/big"
	"regexp"
	"strings"
)

// Redis computes with the long double of x86, which has these properties.
const (
	floatPrecision   = 64
	floatMaxExponent = 16384
	floatMinExponent = -16445
	floatMaxBytes    = 5 << 10
	floatDecimals    = 17
)

var (
	floatSyntax    = regexp.MustCompile(`^(?i)[+-]?((\d+\.?\d*|\.\d+)(e[+-]?\d+)?|0x([\da-f]+\.?[\da-f]*|\.[\da-f]+)(p[+-]?\d+)?)$`)
	infinitySyntax = regexp.MustCompile(`^(?i)[+-]?inf(inity)?$`)
)

// ParseLongDouble returns nil for text that is not a number in the range of a long double.
func ParseLongDouble(text []byte) *big.Float {
	switch {
	case len(text) >= floatMaxBytes:
		return nil
	case infinitySyntax.Match(text):
		return new(big.Float).SetInf(text[0] == '-')
	case !floatSyntax.Match(text):
		return nil
	}
	f, _, err := big.ParseFloat(string(text), 0, floatPrecision, big.ToNearestEven)
	if err != nil || f.IsInf() || f.MantExp(nil) > floatMaxExponent || f.MantExp(nil) < floatMinExponent {
		return nil
	}
	return f
}

// AddLongDoubles returns the sum as text, unless it is not finite.
func AddLongDoubles(a, b *big.Float) (text []byte, finite bool) {
	sum := new(big.Float)
	if a.IsInf() || b.IsInf() || sum.Add(a, b).MantExp(nil) > floatMaxExponent {
		return nil, false
	}
	return formatFloat(sum), true
}

func formatFloat(f *big.Float) []byte {
	text := strings.TrimSuffix(strings.TrimRight(f.Text('f', floatDecimals), "0"), ".")
	if text == "-0" {
		text = "0"
	}
	return []byte(text)
}
