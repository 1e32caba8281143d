package collection

import (
	"github.com/ringfort/ringfort/internal/text/redisnum"
)

// Error replies that several types share. Clients compare them with those of Redis.
const (
	errSyntax      refusal = "ERR syntax error"
	errNotInteger  refusal = "ERR value is not an integer or out of range"
	errNotFloat    refusal = "ERR value is not a valid float"
	errNotPositive refusal = "ERR value is out of range, must be positive"
	errNoNegation  refusal = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
)

// is reports whether an argument is a keyword of lower-case letters. It folds only ASCII, because the
// tables of Unicode differ between builds (CO1).
func is(arg []byte, keyword string) bool {
	if len(arg) != len(keyword) {
		return false
	}
	for i, b := range arg {
		if b|0x20 != keyword[i] {
			return false
		}
	}
	return true
}

// require refuses the command unless a condition holds.
func (r *run) require(holds bool, otherwise refusal) {
	if !holds {
		r.fail(otherwise)
	}
}

func (r *run) requireArity(holds bool) {
	if !holds {
		r.fail(refusal("ERR wrong number of arguments for '" + r.cmd.Spec.Name + "' command"))
	}
}

func (r *run) integer(arg []byte) int64 {
	n, valid := redisnum.ParseInt(arg)
	r.require(valid, errNotInteger)
	return n
}

func (r *run) nonNegative(arg []byte, otherwise refusal) int64 {
	n, valid := redisnum.ParseInt(arg)
	r.require(valid && n >= 0, otherwise)
	return n
}

// popCount returns the optional argument of a pop.
func (r *run) popCount(args [][]byte) int64 {
	if r.require(len(args) <= 1, errSyntax); len(args) == 0 {
		return 1
	}
	return r.nonNegative(args[0], errNotPositive)
}
