package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const (
	maxCaptures     = 32
	maxPatternDepth = 200
	matcherSize     = 128 + maxCaptures*valueSize
	itemTicks       = 12 // the cost of trying one item of a pattern at one position
	byteTicks       = 6  // the cost of examining one byte
	noMatch         = -1
)

// The ends of captures that have no text.
const (
	captureOpen     = -1
	capturePosition = -2
)

type capture struct{ start, end int }

// matcher matches a Lua pattern by backtracking, which can take exponential time. It charges the meter
// as it goes. In its methods, s is an index into the subject and i an index into the pattern.
type matcher struct {
	*machine
	subject, pattern string
	start, end       int // of the last match
	captures         []capture
	depth            int
}

// newMatcher returns a matcher for the first two arguments.
func (f frame) newMatcher() *matcher {
	f.step(conversionSteps)
	return &matcher{machine: f.machine, subject: f.string(1), pattern: f.string(2)}
}

func (p *matcher) anchored() bool  { return strings.HasPrefix(p.pattern, "^") }
func (p *matcher) matched() string { return p.subject[p.start:p.end] }

// search finds the first match at or after s.
func (p *matcher) search(s int) bool {
	if p.anchored() {
		return p.matchAt(s, 1)
	}
	for ; s <= len(p.subject); s++ {
		if p.matchAt(s, 0) {
			return true
		}
	}
	return false
}

// searchPlain takes the pattern literally. It does not call strings.Index, which can take quadratic
// time and cannot be interrupted.
func (p *matcher) searchPlain(s int) bool {
	for ; s+len(p.pattern) <= len(p.subject); s++ {
		p.work(byteTicks)
		if (p.pattern == "" || p.subject[s] == p.pattern[0]) && p.hasText(s, p.pattern) {
			p.start, p.end = s, s+len(p.pattern)
			return true
		}
	}
	return false
}

func (p *matcher) hasText(s int, text string) bool {
	p.work(len(text) / 8)
	return strings.HasPrefix(p.subject[s:], text)
}

func (p *matcher) matchAt(s, i int) bool {
	p.captures, p.depth = p.captures[:0], 0
	p.start, p.end = s, p.match(s, i)
	return p.end != noMatch
}

// match returns the end of the match of pattern[i:] at s, or noMatch.
func (p *matcher) match(s, i int) int {
	if p.depth++; p.depth > maxPatternDepth {
		p.exceed(StackLimit)
	}
	end := p.matchItems(s, i)
	p.depth--
	return end
}

func (p *matcher) matchItems(s, i int) int {
	for s != noMatch {
		p.work(itemTicks)
		if i == len(p.pattern) {
			return s
		}
		switch c, next := p.pattern[i], byteAt(p.pattern, i+1); {
		case c == '(' && next == ')':
			return p.openCapture(s, i+2, capturePosition)
		case c == '(':
			return p.openCapture(s, i+1, captureOpen)
		case c == ')':
			return p.closeCapture(s, i+1)
		case c == '$' && i+1 == len(p.pattern):
			if s != len(p.subject) {
				return noMatch
			}
			return s
		case c == '%' && next == 'b':
			s, i = p.matchBalanced(s, i+2), i+4
		case c == '%' && next == 'f':
			s, i = p.matchFrontier(s, i+2)
		case c == '%' && isDigit(next):
			s, i = p.matchCaptured(s, int(next)-'1'), i+2
		default:
			class := p.classAt(i)
			i += len(class)
			if quantifier := byteAt(p.pattern, i); strings.IndexByte("?*+-", quantifier) >= 0 {
				return p.matchRepeated(s, class, quantifier, i+1)
			}
			if !p.accepts(class, s) {
				return noMatch
			}
			s++
		}
	}
	return noMatch
}

// matchRepeated matches a class with a quantifier, followed by pattern[i:].
func (p *matcher) matchRepeated(s int, class string, quantifier byte, i int) int {
	if quantifier == '-' {
		for ; ; s++ {
			if end := p.match(s, i); end != noMatch || !p.accepts(class, s) {
				return end
			}
		}
	}
	least, most := 0, len(p.subject)
	switch quantifier {
	case '+':
		least = 1
	case '?':
		most = 1
	}
	n := 0
	for n < most && p.accepts(class, s+n) {
		n++
	}
	for ; n >= least; n-- {
		if end := p.match(s+n, i); end != noMatch {
			return end
		}
	}
	return noMatch
}

func (p *matcher) openCapture(s, i, kind int) int {
	if len(p.captures) == maxCaptures {
		p.fail("too many captures")
	}
	p.captures = append(p.captures, capture{s, kind})
	end := p.match(s, i)
	if end == noMatch {
		p.captures = p.captures[:len(p.captures)-1]
	}
	return end
}

func (p *matcher) closeCapture(s, i int) int {
	n := len(p.captures) - 1
	for n >= 0 && p.captures[n].end != captureOpen {
		n--
	}
	if n < 0 {
		p.fail("invalid pattern capture")
	}
	p.captures[n].end = s
	end := p.match(s, i)
	if end == noMatch {
		p.captures[n].end = captureOpen
	}
	return end
}

// matchCaptured matches the text of capture n again.
func (p *matcher) matchCaptured(s, n int) int {
	if n < 0 || n >= len(p.captures) || p.captures[n].end == captureOpen {
		p.fail("invalid capture index")
	}
	c := p.captures[n]
	if c.end == capturePosition || !p.hasText(s, p.subject[c.start:c.end]) {
		return noMatch
	}
	return s + c.end - c.start
}

// matchBalanced matches %bxy, where x is pattern[i].
func (p *matcher) matchBalanced(s, i int) int {
	if i+2 > len(p.pattern) {
		p.fail("unbalanced pattern")
	}
	opener, closer := p.pattern[i], p.pattern[i+1]
	if s == len(p.subject) || p.subject[s] != opener {
		return noMatch
	}
	for open := 1; s+1 < len(p.subject); {
		p.work(byteTicks)
		switch s++; p.subject[s] {
		case closer:
			if open--; open == 0 {
				return s + 1
			}
		case opener:
			open++
		}
	}
	return noMatch
}

// matchFrontier matches %f[set], where the set starts at i. It also returns the end of the set.
func (p *matcher) matchFrontier(s, i int) (end, next int) {
	if byteAt(p.pattern, i) != '[' {
		p.fail("missing '[' after '%%f' in pattern")
	}
	set := p.classAt(i)
	var previous byte
	if s > 0 {
		previous = p.subject[s-1]
	}
	if inSet(set, previous) || !inSet(set, byteAt(p.subject, s)) {
		s = noMatch
	}
	return s, i + len(set)
}

// classAt returns the character class that starts at i: a byte, an escape or a set in brackets.
func (p *matcher) classAt(i int) string {
	end := i + 1
	switch p.pattern[i] {
	case '%':
		if end++; end > len(p.pattern) {
			p.fail("malformed pattern (ends with '%%')")
		}
	case '[':
		if byteAt(p.pattern, end) == '^' {
			end++
		}
		for first := true; first || byteAt(p.pattern, end) != ']'; first = false {
			if end >= len(p.pattern) {
				p.fail("malformed pattern (missing ']')")
			}
			p.work(byteTicks)
			if p.pattern[end] == '%' {
				end++
			}
			end++
		}
		end++
	}
	return p.pattern[i:end]
}

// accepts reports whether the subject has a byte at s that belongs to a class.
func (p *matcher) accepts(class string, s int) bool {
	p.work(byteTicks * len(class))
	if s >= len(p.subject) {
		return false
	}
	switch c := p.subject[s]; class[0] {
	case '.':
		return true
	case '%':
		return inNamedClass(class[1], c)
	case '[':
		return inSet(class, c)
	default:
		return class[0] == c
	}
}

func inSet(set string, c byte) bool {
	items, negated := strings.CutPrefix(set[1:len(set)-1], "^")
	for items != "" {
		found, size := items[0] == c, 1
		if items[0] == '%' && len(items) > 1 {
			found, size = inNamedClass(items[1], c), 2
		} else if len(items) > 2 && items[1] == '-' {
			found, size = items[0] <= c && c <= items[2], 3
		}
		if found {
			return !negated
		}
		items = items[size:]
	}
	return negated
}

// inNamedClass reports whether c belongs to a class such as %a. The uppercase name is the complement.
func inNamedClass(name, c byte) bool {
	const lowercase = 'a' - 'A'
	var in bool
	switch letter := isLower(c | lowercase); name | lowercase {
	case 'a':
		in = letter
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'd':
		in = isDigit(c)
	case 'l':
		in = isLower(c)
	case 'p':
		in = ' ' < c && c < 0x7f && !letter && !isDigit(c)
	case 's':
		in = strings.IndexByte(whitespace, c) >= 0
	case 'u':
		in = isUpper(c)
	case 'w':
		in = letter || isDigit(c)
	case 'x':
		in = isDigit(c) || letter && c|lowercase <= 'f'
	case 'z':
		in = c == 0
	default:
		return name == c
	}
	return in != isUpper(name)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
func isLower(c byte) bool { return 'a' <= c && c <= 'z' }
func isUpper(c byte) bool { return 'A' <= c && c <= 'Z' }

// captured returns capture n of the last match. Without captures, the whole match is the first.
func (p *matcher) captured(n int) lua.LValue {
	if n >= len(p.captures) {
		if n > 0 {
			p.fail("invalid capture index")
		}
		return lua.LString(p.matched())
	}
	c := p.captures[n]
	switch c.end {
	case captureOpen:
		p.fail("unfinished capture")
	case capturePosition:
		return lua.LNumber(c.start + 1)
	}
	return lua.LString(p.subject[c.start:c.end])
}

// pushCaptures pushes all the captures, but no fewer than least, and returns their number.
func (p *matcher) pushCaptures(least int) int {
	n := max(len(p.captures), least)
	p.step(n)
	for i := range n {
		p.thread.Push(p.captured(i))
	}
	return n
}
