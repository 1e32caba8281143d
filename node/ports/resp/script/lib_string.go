package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

var stringLibrary = library{
	"byte": func(f frame) int {
		s := f.string(1)
		first := offset(f.optionalInt(2, 1), s)
		last := offset(f.optionalInt(3, first), s)
		return f.retRange(max(first, 1), min(last, len(s)), "stack overflow (string slice too long)",
			func(i int) lua.LValue { return lua.LNumber(s[i-1]) })
	},
	"char": func(f frame) int {
		return f.retBytes(f.argc(), func(i int) byte {
			c := f.int(i + 1)
			if c < 0 || c > 255 {
				f.badArgument(i+1, "invalid value")
			}
			return byte(c)
		})
	},
	"find":   stringFind,
	"format": stringFormat,
	"gmatch": stringGmatch,
	"gsub":   stringGsub,
	"len":    func(f frame) int { return f.retNumber(float64(len(f.string(1)))) },
	"lower":  changeCase(isUpper),
	"match": func(f frame) int {
		p := f.newMatcher()
		if !p.search(startOffset(f, p.subject)) {
			return f.ret(lua.LNil)
		}
		return p.pushCaptures(1)
	},
	"rep": func(f frame) int {
		s, n := f.string(1), max(f.int(2), 0)
		f.alloc(len(s)*n + valueSize)
		return f.retString(strings.Repeat(s, n))
	},
	"reverse": func(f frame) int {
		s := f.string(1)
		return f.retBytes(len(s), func(i int) byte { return s[len(s)-1-i] })
	},
	"sub": func(f frame) int {
		s := f.string(1)
		first, last := max(offset(f.int(2), s), 1), min(offset(f.optionalInt(3, -1), s), len(s))
		if first > last {
			return f.retString("")
		}
		return f.retString(s[first-1 : last]) // shares memory that has been charged already
	},
	"upper": changeCase(isLower),
}

// offset resolves a position that counts from the end if it is negative.
func offset(i int, s string) int {
	if i < 0 {
		return max(len(s)+1+i, 0)
	}
	return i
}

// startOffset returns the index at which find and match start.
func startOffset(f frame, s string) int {
	return min(max(offset(f.optionalInt(3, 1), s)-1, 0), len(s))
}

// retBytes returns the string of the bytes value(0) to value(n-1).
func (f frame) retBytes(n int, value func(i int) byte) int {
	f.work(4 * n)
	b := f.newBuffer()
	b.reserve(n)
	for i := range n {
		b.writeByte(value(i))
	}
	return f.ret(b.value())
}

func changeCase(affected func(byte) bool) func(frame) int {
	return func(f frame) int {
		s := f.string(1)
		return f.retBytes(len(s), func(i int) byte {
			if affected(s[i]) {
				return s[i] ^ ('a' - 'A')
			}
			return s[i]
		})
	}
}

func stringFind(f frame) int {
	p := f.newMatcher()
	from := startOffset(f, p.subject)
	f.work(len(p.pattern))
	search := p.search
	if lua.LVAsBool(f.arg(4)) || !strings.ContainsAny(p.pattern, "^$*+?.([%-") {
		search = p.searchPlain
	}
	if !search(from) {
		return f.ret(lua.LNil)
	}
	return f.ret(lua.LNumber(p.start+1), lua.LNumber(p.end)) + p.pushCaptures(0)
}

func stringGmatch(f frame) int {
	p, from := f.newMatcher(), 0
	f.alloc(matcherSize)
	return f.ret(f.newFunction(func(frame) int {
		for ; from <= len(p.subject); from++ {
			if p.matchAt(from, 0) {
				from = max(p.end, from+1)
				return p.pushCaptures(1)
			}
		}
		return 0
	}))
}

func stringGsub(f frame) int {
	p, limit := f.newMatcher(), f.optionalInt(4, maxMemory)
	replacement := f.arg(3)
	if template, ok := f.toString(replacement); ok {
		replacement = lua.LString(template)
	} else if t := replacement.Type(); t != lua.LTTable && t != lua.LTFunction {
		f.badArgument(3, "string/function/table expected")
	}
	b := f.newBuffer()
	count, copied := 0, 0
	for from := 0; count < limit && from <= len(p.subject) && p.search(from); {
		b.write(p.subject[copied:p.start])
		writeReplacement(b, p, replacement)
		count, copied, from = count+1, p.end, max(p.end, p.start+1)
		if p.anchored() {
			break
		}
	}
	b.write(p.subject[copied:])
	return f.ret(b.value(), lua.LNumber(count))
}

func writeReplacement(b *buffer, p *matcher, replacement lua.LValue) {
	var v lua.LValue
	switch r := replacement.(type) {
	case lua.LString:
		writeTemplate(b, p, string(r))
		return
	case *lua.LTable:
		v = p.thread.GetTable(r, p.captured(0))
	default:
		p.thread.Push(r)
		p.thread.Call(p.pushCaptures(1), 1)
		v = p.thread.Get(-1)
		p.thread.Pop(1)
	}
	s, ok := p.toString(v)
	if lua.LVIsFalse(v) {
		s = p.matched()
	} else if !ok {
		p.fail("invalid replacement value (a %s)", v.Type())
	}
	b.write(s)
}

func writeTemplate(b *buffer, p *matcher, template string) {
	p.work(ticksPerStep + 4*len(template))
	for i := 0; i < len(template); i++ {
		if template[i] != '%' {
			b.writeByte(template[i])
			continue
		}
		i++
		switch c := byteAt(template, i); {
		case c == '0':
			b.write(p.matched())
		case isDigit(c):
			s, _ := p.toString(p.captured(int(c - '1')))
			b.write(s)
		default:
			b.writeByte(c)
		}
	}
}

// byteAt returns s[i], or zero at the end of s.
func byteAt(s string, i int) byte {
	if i < len(s) {
		return s[i]
	}
	return 0
}
