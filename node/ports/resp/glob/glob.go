package glob

import (
	"bytes"
	"strings"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state"
)

// Pattern is a glob.
type Pattern string

// All matches any text.
const All Pattern = "*"

// maxWildcardBytes bounds a pattern from its first wildcard on, and so the time to match one key.
const maxWildcardBytes = 256

// Parse returns a pattern, or an error reply if matching it could take too long.
func Parse(text []byte) (Pattern, protocol.Value) {
	if wildcard := bytes.IndexAny(text, "*?["); wildcard >= 0 && len(text)-wildcard > maxWildcardBytes {
		return "", protocol.Errorf("ERR a pattern may have at most %d bytes from its first wildcard on", maxWildcardBytes)
	}
	return Pattern(text), protocol.Null
}

// Prefix returns the literal start of the pattern. Selecting by it saves work, and is all that the user
// must be allowed to read.
func (p Pattern) Prefix() string {
	var prefix []byte
	for i := 0; i < len(p) && len(prefix) < state.MaxKeyBytes && !strings.ContainsRune("*?[", rune(p[i])); i++ {
		if p[i] == '\\' && i+1 < len(p) {
			i++
		}
		prefix = append(prefix, p[i])
	}
	return string(prefix)
}

// Matches backtracks only to the latest star, so no pattern takes exponential time.
func (p Pattern) Matches(text string) bool {
	afterStar, retry := -1, 0
	for i, j := 0, 0; i < len(p) || j < len(text); {
		if i < len(p) && p[i] == '*' {
			i++
			afterStar, retry = i, j
			continue
		}
		if i < len(p) && j < len(text) {
			if size, matched := p[i:].matchByte(text[j]); matched {
				i, j = i+size, j+1
				continue
			}
		}
		if retry++; afterStar < 0 || retry > len(text) {
			return false
		}
		i, j = afterStar, retry
	}
	return true
}

// matchByte matches the first element of a pattern, and returns its size.
func (p Pattern) matchByte(b byte) (size int, matched bool) {
	switch {
	case p[0] == '?':
		return 1, true
	case p[0] == '\\' && len(p) > 1:
		return 2, p[1] == b
	case p[0] != '[':
		return 1, p[0] == b
	}
	i, negated := 1, len(p) > 1 && p[1] == '^'
	if negated {
		i++
	}
	for i < len(p) && p[i] != ']' {
		switch {
		case p[i] == '\\' && i+1 < len(p):
			matched, i = matched || p[i+1] == b, i+2
		case i+2 < len(p) && p[i+1] == '-':
			matched, i = matched || min(p[i], p[i+2]) <= b && b <= max(p[i], p[i+2]), i+3
		default:
			matched, i = matched || p[i] == b, i+1
		}
	}
	return min(i+1, len(p)), matched != negated
}
