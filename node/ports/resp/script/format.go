package script

import (
	"fmt"
	"math"
	"strings"
)

// directive is one conversion of string.format, such as %-8.3f.
type directive struct {
	flags            string
	width, precision int // the precision is -1 if there is none
	verb             byte
}

// withoutSigns removes the flags that C ignores in an unsigned conversion.
var withoutSigns = strings.NewReplacer("+", "", " ", "")

func stringFormat(f frame) int {
	rest, argc := f.string(1), f.argc()
	f.work(len(rest))
	b := f.newBuffer()
	for arg := 2; ; {
		literal, after, found := strings.Cut(rest, "%")
		b.write(literal)
		if !found {
			return f.ret(b.value())
		}
		if rest, found = strings.CutPrefix(after, "%"); found {
			b.writeByte('%')
			continue
		}
		if arg > argc {
			f.badArgument(arg, "no value")
		}
		f.step(2 * conversionSteps)
		var d directive
		d, rest = parseDirective(f, rest)
		d.write(b, f, arg)
		arg++
	}
}

func parseDirective(f frame, s string) (d directive, rest string) {
	rest = strings.TrimLeft(s, "-+ #0")
	if d.flags = s[:len(s)-len(rest)]; len(d.flags) > 5 {
		f.fail("invalid format (repeated flags)")
	}
	twoDigits := func() (n int) {
		for i := 0; isDigit(byteAt(rest, 0)); i++ {
			if i == 2 {
				f.fail("invalid format (width or precision too long)")
			}
			n, rest = 10*n+int(rest[0]-'0'), rest[1:]
		}
		return n
	}
	d.width, d.precision = twoDigits(), -1
	if byteAt(rest, 0) == '.' {
		rest = rest[1:]
		d.precision = twoDigits()
	}
	if rest == "" {
		f.fail("invalid option '%%' to 'format'")
	}
	d.verb = rest[0]
	return d, rest[1:]
}

func (d directive) write(b *buffer, f frame, arg int) {
	switch d.verb {
	case 'd', 'i':
		b.write(d.sprintf('d', toInt64(f.number(arg))))
	case 'u', 'o', 'x', 'X':
		d.flags = withoutSigns.Replace(d.flags)
		if d.verb == 'u' {
			d.verb = 'd'
		}
		b.write(d.sprintf(d.verb, toUint64(f.number(arg))))
	case 'e', 'E', 'f', 'g', 'G':
		n := f.number(arg)
		if math.IsNaN(n) || math.IsInf(n, 0) {
			d.pad(b, formatNumber(n, 0))
			return
		}
		if d.precision < 0 {
			d.precision = 6
		}
		b.write(d.sprintf(d.verb, n))
	case 'c':
		d.pad(b, string([]byte{byte(f.int(arg))}))
	case 's':
		s := f.string(arg)
		if d.precision >= 0 {
			s = s[:min(d.precision, len(s))]
		}
		d.pad(b, s)
	case 'q':
		writeQuoted(b, f.string(arg), &luaEscapes)
	default:
		f.fail("invalid option '%%%c' to 'format'", d.verb)
	}
}

func (d directive) sprintf(verb byte, v any) string {
	if d.precision < 0 {
		return fmt.Sprintf("%"+d.flags+"*"+string(rune(verb)), d.width, v)
	}
	return fmt.Sprintf("%"+d.flags+"*.*"+string(rune(verb)), d.width, d.precision, v)
}

// pad counts bytes, whereas package fmt would count runes.
func (d directive) pad(b *buffer, s string) {
	first, second := strings.Repeat(" ", max(d.width-len(s), 0)), s
	if strings.Contains(d.flags, "-") {
		first, second = second, first
	}
	b.write(first)
	b.write(second)
}

func toUint64(n float64) uint64 {
	if n >= 1<<63 && n < 1<<64 {
		return uint64(n)
	}
	return uint64(toInt64(n))
}

// escapes gives the replacement of each byte that cannot stand for itself between double quotes.
type escapes [256]string

var luaEscapes = escapes{'"': `\"`, '\\': `\\`, '\n': "\\\n", '\r': `\r`, 0: `\000`}

func writeQuoted(b *buffer, s string, table *escapes) {
	b.meter.work(2 * len(s))
	size := len(s) + 2
	for i := range len(s) {
		size += max(len(table[s[i]])-1, 0)
	}
	b.reserve(size + size/16) // what follows a long string should not make the buffer double
	b.writeByte('"')
	written := 0
	for i := range len(s) {
		if escape := table[s[i]]; escape != "" {
			b.write(s[written:i])
			b.write(escape)
			written = i + 1
		}
	}
	b.write(s[written:])
	b.writeByte('"')
}
