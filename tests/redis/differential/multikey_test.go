package differential

import (
	"slices"
	"strconv"
	"strings"
)

// This file describes the commands on several collections, and those that can wait.

var (
	collections = repeat(1, 3, collection)
	side        = word("LEFT", "RIGHT")
	end         = word("MIN", "MAX")
	popCount    = optional(word("COUNT"), count)
	// Nothing arrives while a session waits, so no timeout is 0.
	timeout = literal("0.002", "0.002", "0.002", "0.002", "2e-3", ".003", "-1", "x", "")

	operand = either(collection, collection, collection, one(func(g *generator) string { return g.prefix() + "set1" }))
	// Other weights could make a negativeZero.
	combination = repeat(0, 2, either(
		all(word("WEIGHTS"), repeat(1, 3, literal("1", "2", "3", "1.5", "inf", "x"))), all(word("AGGREGATE"), word("SUM", "MIN", "MAX"))))
)

// counted draws keys after their number. A wrong number never makes keys of other arguments.
func counted(key part) part {
	return func(g *generator) []string {
		keys := repeat(1, 3, key)(g)
		n := strconv.Itoa(len(keys))
		if g.oneIn(15) {
			n = g.pick("0", "1", "-1", "x", "100")
		}
		return append([]string{n}, keys...)
	}
}

var multiListGrammar = []syntax{
	{"LMOVE", 2, all(collection, collection, side, side), nil},
	{"RPOPLPUSH", 1, all(collection, collection), nil},
	{"LMPOP", 1, all(counted(collection), side, popCount), nil},
	{"BLPOP", 1, all(collections, timeout), nil},
	{"BRPOP", 1, all(collections, timeout), nil},
	{"BLMOVE", 1, all(collection, collection, side, side, timeout), nil},
	{"BRPOPLPUSH", 1, all(collection, collection, timeout), nil},
	{"BLMPOP", 1, all(timeout, counted(collection), side, popCount), nil},
}

var multiSetGrammar = []syntax{
	{"SMOVE", 2, all(collection, collection, member), nil},
	{"SUNION", 1, collections, elementOrder},
	{"SINTER", 1, collections, elementOrder},
	{"SDIFF", 1, collections, elementOrder},
	{"SUNIONSTORE", 1, all(collection, collections), nil},
	{"SINTERSTORE", 1, all(collection, collections), nil},
	{"SDIFFSTORE", 1, all(collection, collections), nil},
	{"SINTERCARD", 1, all(counted(collection), optional(word("LIMIT"), count)), nil},
}

var multiSortedSetGrammar = []syntax{
	{"ZADD", 8, all(collection, repeat(1, 6, score, member)), nil},
	{"ZUNION", 1, all(counted(operand), combination, optional(withScores)), nil},
	{"ZINTER", 1, all(counted(operand), combination, optional(withScores)), nil},
	{"ZDIFF", 1, all(counted(operand), optional(withScores)), nil},
	{"ZUNIONSTORE", 1, all(collection, counted(operand), combination), nil},
	{"ZINTERSTORE", 1, all(collection, counted(operand), combination), nil},
	{"ZDIFFSTORE", 1, all(collection, counted(operand)), nil},
	{"ZINTERCARD", 1, all(counted(operand), optional(word("LIMIT"), count)), nil},
	{"ZRANGESTORE", 2, all(collection, either(
		all(collection, ranks), all(collection, scoreRange, word("BYSCORE")), all(lexKey, lexRange, word("BYLEX"))), rangeOptions), nil},
	{"ZMPOP", 1, all(counted(collection), end, popCount), nil},
	{"BZPOPMIN", 1, all(collections, timeout), nil},
	{"BZPOPMAX", 1, all(collections, timeout), nil},
	{"BZMPOP", 1, all(timeout, counted(collection), end, popCount), nil},
}

var multiStreamGrammar = []syntax{
	{"XREAD", 3, all(popCount, optional(word("BLOCK"), literal("2", "2", "2", "-1", "x")), word("STREAMS"),
		either(all(collection, streamID), all(collection, collection, streamID, streamID))), invalidID},
}

// blocks reports whether a command would fall under blockingInScript.
func (c command) blocks() bool {
	return slices.ContainsFunc(c.args, func(arg string) bool {
		return slices.Contains([]string{"BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BZPOPMIN", "BZPOPMAX", "BLOCK"}, strings.ToUpper(arg))
	})
}
