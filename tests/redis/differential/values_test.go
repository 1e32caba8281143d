package differential

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// firstDeadline is the earliest absolute deadline in the future that is drawn. No TTL reaches it.
var firstDeadline = time.Date(2090, 1, 1, 0, 0, 0, 0, time.UTC)

var (
	keySuffixes = []string{"a", "b", "c", "", "x*[y]?", "\x00\xff\r\n {z}"}

	edgeIntegers = []string{
		"0", "-1", "2147483647", "2147483648", "-2147483649", "4294967296", "9007199254740993",
		"9223372036854775806", "9223372036854775807", "-9223372036854775807", "-9223372036854775808",
	}
	notIntegers = []string{
		"", " ", "x", "1.5", "1e3", "+1", "-0", "007", " 1", "1 ", "0x10", "-", "1\x00",
		"9223372036854775808", "-9223372036854775809", "123456789012345678901234567890",
	}
	edgeFloats = []string{
		"0.1", "-0.1", ".5", "5.", "-0.0", "3.0e3", "1E-5", "1e17", "1e-17", "1e-18", "1e30", "1e308", "-1e308", "1e4932", "1e5000",
		"1e-5000", "0.30000000000000004", "3.141592653589793238462643", "inf", "-inf", "Infinity", "nan", "1e", "1_0", "1,5", "0x1p4", ".",
	}
	edgeStrings = []string{"", "\x00", "\xff\xff\xff", "\x00\x00\x00", "\r\n", "+OK\r\n", "$-1", "héllo wörld", "NX", "hello world"}
)

// generator draws the commands of one session. It never sees a reply, so a seed fixes all of them.
type generator struct {
	*rand.Rand
	name     string    // unique in the run
	ttls     int       // drawn so far
	database string    // that the session has selected
	focus    *dataType // what commands on collections are drawn for
	entries  int       // the first part of the latest stream ID
	// oneSlot is set while the keys of a sequence have a hash tag, since those take another path.
	oneSlot bool
	// watching is set while commands are drawn that run under a WATCH.
	watching bool
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) between(least, most int) string {
	return strconv.Itoa(least + g.IntN(most-least+1))
}

// some concatenates between least and most results of draw.
func (g *generator) some(least, most int, draw func() []string) (args []string) {
	for range least + g.IntN(most-least+1) {
		args = append(args, draw()...)
	}
	return args
}

// word returns one of the keywords, sometimes in lower case and sometimes misspelled.
func (g *generator) word(keywords ...string) string {
	word := g.pick(keywords...)
	switch n := g.IntN(40); {
	case n == 0:
		return g.pick("", "bogus", word+"X")
	case n < 8:
		return strings.ToLower(word)
	}
	return word
}

// prefix is how the keys of the current sequence begin.
func (g *generator) prefix() string {
	if g.oneSlot {
		return "@{" + g.name + "}:"
	}
	return "@" + g.name + ":"
}

func (g *generator) key() string {
	if g.oneIn(20) {
		return g.prefix() + g.focus.name + g.pick("1", "2", "2")
	}
	return g.prefix() + g.pick(keySuffixes...)
}

func (g *generator) value() string {
	switch g.IntN(8) {
	case 0, 1, 2:
		return g.integer()
	case 3:
		return g.float()
	case 4:
		return g.pick(edgeStrings...)
	}
	value := make([]byte, g.IntN(24))
	if g.oneIn(50) {
		value = make([]byte, g.IntN(20_000))
	}
	for i := range value {
		value[i] = byte(g.Uint32())
	}
	return string(value)
}

func (g *generator) integer() string {
	switch g.IntN(12) {
	case 0:
		return g.pick(notIntegers...)
	case 1, 2:
		return g.pick(edgeIntegers...)
	}
	return g.between(-30, 30)
}

func (g *generator) float() string {
	switch g.IntN(4) {
	case 0:
		return g.pick(edgeFloats...)
	case 1:
		return g.integer()
	}
	return strconv.FormatFloat(g.NormFloat64()*100, 'f', g.IntN(8), 64)
}

// offset returns a position to write at: a small one, or one that Redis refuses too.
func (g *generator) offset(most int, refused ...string) string {
	if g.oneIn(12) {
		return g.pick(g.pick(refused...), g.pick(notIntegers...))
	}
	return g.between(0, most)
}

func (g *generator) bit() string {
	if g.oneIn(12) {
		return g.integer()
	}
	return g.pick("0", "1")
}

// badTime returns a time that has passed, overflows or is not a number.
func (g *generator) badTime(unit time.Duration) string {
	if unit == time.Second && g.oneIn(4) {
		return g.pick("9223372036854775807", "9223372036854776", "-9223372036854776", "-9223372036854775808")
	}
	return g.pick("0", "-1", "-100000", g.pick(notIntegers...))
}

// ttl returns a TTL that outlasts the test. The TTLs of a session are hours apart, so that the
// outcome of GT and LT does not depend on timing.
func (g *generator) ttl(unit time.Duration) string {
	if g.oneIn(8) {
		return g.badTime(unit)
	}
	const step, period = 7919, 100_003 // The period is prime, so no TTL repeats within it.
	g.ttls++
	return strconv.FormatInt(int64(time.Duration(1+g.ttls*step%period)*time.Hour/unit), 10)
}

// deadline returns a Unix time. There are few of them, so that GT and LT meet equal ones.
func (g *generator) deadline(unit time.Duration) string {
	switch {
	case g.oneIn(8):
		return g.badTime(unit)
	case g.oneIn(12):
		return g.pick("1", "1000000")
	}
	at := firstDeadline.Add(time.Duration(g.IntN(12)) * 250 * time.Millisecond).Add(time.Duration(g.IntN(2)) * -time.Millisecond)
	return strconv.FormatInt(at.Add(time.Second).UnixNano()/int64(unit), 10)
}

// pattern returns a glob-style pattern for what follows the prefix of a key. No range ends in a
// byte above 127, whose order in Redis depends on the processor.
func (g *generator) pattern() string {
	return strings.Join(g.some(0, 3, func() []string {
		return []string{g.pick("*", "*", "?", "a", "x", "[ab]", "[^a]", "[a-c]", "[c-a]", "[", "[]", "[^", "[a-", `\*`, `\[y\]`, `\`, `[\]]`, "\x00\xff", "{z}")}
	}), "")
}
