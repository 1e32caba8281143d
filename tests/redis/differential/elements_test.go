package differential

import (
	"strconv"
	"strings"
)

// This file draws the arguments of commands on collections.

const (
	// manyElements exceeds the sizes at which either server changes how it stores or scans a collection.
	manyElements = 300
	// orderedBytes is how many bytes of a member take part in the order of a sorted set.
	orderedBytes = 1024
)

// collectionKey returns a key that usually has the type in focus.
func (g *generator) collectionKey() string {
	if g.oneIn(12) {
		return g.key()
	}
	return g.prefix() + g.focus.name + g.pick("1", "1", "1", "2")
}

// lexKey returns the key whose members all have the same score. Redis defines ranges by name only for those.
func (g *generator) lexKey() string { return g.prefix() + "lex" }

// member returns one of few names, so that commands find what earlier ones have added.
func (g *generator) member() string {
	switch n := g.IntN(20); {
	case n == 0:
		return g.pick(edgeStrings...)
	case n == 1:
		// They differ early enough not to fall under longMembers.
		length := []int{30, 70, orderedBytes - 4, orderedBytes - 3, 6000}[g.IntN(5)]
		return strings.Repeat("m", g.IntN(2)*200) + strconv.Itoa(length) + strings.Repeat("x", length)
	case n < 6:
		return g.between(0, manyElements)
	}
	return g.pick("a", "b", "c", "ab", "a\x00", "1", "2", "3")
}

func (g *generator) index() string {
	switch g.IntN(8) {
	case 0:
		return g.integer()
	case 1:
		return g.between(-manyElements, manyElements)
	}
	return g.between(-5, 5)
}

// count returns how many elements to take. Redis would try to return as many as a huge negative one says.
func (g *generator) count() string {
	if g.oneIn(10) {
		return g.pick(g.pick(notIntegers...), "-1", "-7", "150", "9223372036854775807", "-9223372036854775808")
	}
	return g.between(0, 4)
}

// score leaves out what falls under negativeZero.
func (g *generator) score() string {
	if !g.oneIn(4) {
		return g.between(-5, 5)
	}
	text := g.float()
	if n, err := strconv.ParseFloat(text, 64); err == nil && n == 0 {
		return strings.TrimPrefix(text, "-")
	}
	return text
}

func (g *generator) scoreLimit() string {
	return g.pick("", "", "(") + g.pick("-inf", "+inf", g.score(), g.score(), g.score(), g.float())
}

func (g *generator) lexLimit() string {
	if g.oneIn(20) {
		return g.pick("", "a", "+a", "--")
	}
	return g.pick("-", "+", "["+g.member(), "["+g.member(), "("+g.member())
}

// streamID returns an ID near the latest one that was added.
func (g *generator) streamID() string {
	if g.oneIn(10) {
		return g.pick("0", "0-0", "0-1", "0-*", "1-*", "", "x", "-", "+", "1-", "-1", "1-2-3", "1-x", "007", "+1", " 1", "1--0", "$", ">",
			"1-18446744073709551615", "18446744073709551616")
	}
	return g.between(max(0, g.entries-12), g.entries) + g.pick("", "-0", "-1", "-2")
}

func (g *generator) newStreamID() string {
	switch {
	case g.oneIn(200):
		return "18446744073709551615-" + g.pick("*", "18446744073709551615")
	case g.oneIn(8):
		return g.streamID()
	}
	g.entries += g.IntN(2)
	return strconv.Itoa(g.entries) + g.pick("", "-1", "-*", "-*", "-*")
}

func (g *generator) streamLimit() string {
	return g.pick("", "", "", "(") + g.pick("-", "+", g.streamID(), g.streamID(), g.streamID())
}
