package differential

import (
	"slices"
	"strconv"
	"strings"
)

func literal(choices ...string) part {
	return one(func(g *generator) string { return g.pick(choices...) })
}

var (
	collection = one((*generator).collectionKey)
	lexKey     = one((*generator).lexKey)
	member     = one((*generator).member)
	members    = repeat(1, 4, member)
	index      = one((*generator).index)
	count      = one((*generator).count)
	score      = one((*generator).score)
	streamID   = one((*generator).streamID)

	ranks       = either(all(index, index), all(index, index), all(literal("0", "1"), literal("-1", "-2")))
	scoreRange  = repeat(2, 2, one((*generator).scoreLimit))
	lexRange    = repeat(2, 2, one((*generator).lexLimit))
	streamRange = all(collection, repeat(2, 2, one((*generator).streamLimit)), optional(word("COUNT"), count))

	withScores   = word("WITHSCORES")
	limit        = all(word("LIMIT"), count, count)
	rangeOptions = repeat(0, 2, either(withScores, limit, limit, word("REV")))
	trimming     = either(all(word("MAXLEN"), optional(word("=")), integer), all(word("MINID"), optional(word("=")), streamID))

	firstPage = all(collection, literal("0", "0", "0", "0", "0", "00", "x", " 0", "18446744073709551616"), repeat(0, 2, either(
		all(word("MATCH"), one((*generator).pattern)), all(word("COUNT"), literal("100000", "100000", "100000", "0", "x")))))
)

// dataType describes a type of collection.
type dataType struct {
	name    string // as TYPE returns it
	grammar []syntax
	read    string // the command that returns all elements, without its key
	order   *rule  // of its reply
	scan    string
}

var dataTypes = []*dataType{
	{"hash", hashGrammar, "HGETALL", elementOrder, "HSCAN"},
	{"list", slices.Concat(listGrammar, multiListGrammar), "LRANGE 0 -1", nil, ""},
	{"set", slices.Concat(setGrammar, multiSetGrammar), "SMEMBERS", elementOrder, "SSCAN"},
	{"zset", sortedSetGrammar, "ZRANGE 0 -1 WITHSCORES", nil, "ZSCAN"},
	{"zset", multiSortedSetGrammar, "ZRANGE 0 -1 WITHSCORES", nil, "ZSCAN"},
	{"zset", lexGrammar, "ZRANGE 0 -1 WITHSCORES", nil, "ZSCAN"},
	{"stream", slices.Concat(streamGrammar, multiStreamGrammar), "XRANGE - +", nil, ""},
	{"stream", groupGrammar, "XRANGE - +", nil, ""},
}

func (t *dataType) readAll(key string) command {
	return newCommand(slices.Insert(strings.Fields(t.read), 1, key)...).under(t.order)
}

var hashGrammar = []syntax{
	{"HSET", 4, all(collection, repeat(1, 3, member, value)), nil},
	{"HMSET", 1, all(collection, repeat(1, 3, member, value)), nil},
	{"HSETNX", 1, all(collection, member, value), nil},
	{"HINCRBY", 2, all(collection, member, integer), nil},
	{"HINCRBYFLOAT", 2, all(collection, member, float), nil},
	{"HDEL", 3, all(collection, members), nil},
	{"HGET", 1, all(collection, member), nil},
	{"HMGET", 1, all(collection, members), nil},
	{"HEXISTS", 1, all(collection, member), nil},
	{"HSTRLEN", 1, all(collection, member), nil},
	{"HLEN", 1, collection, nil},
	{"HGETALL", 1, collection, elementOrder},
	{"HKEYS", 1, collection, elementOrder},
	{"HVALS", 1, collection, elementOrder},
	{"HRANDFIELD", 1, all(collection, optional(count, optional(word("WITHVALUES")))), randomElements},
	{"HSCAN", 2, firstPage, elementOrder},
}

var listGrammar = []syntax{
	{"LPUSH", 4, all(collection, members), nil},
	{"RPUSH", 4, all(collection, members), nil},
	{"LPUSHX", 1, all(collection, members), nil},
	{"RPUSHX", 1, all(collection, members), nil},
	{"LSET", 2, all(collection, index, value), nil},
	{"LINSERT", 3, all(collection, word("BEFORE", "AFTER"), member, member), nil},
	{"LPOP", 1, all(collection, optional(count)), nil},
	{"RPOP", 1, all(collection, optional(count)), nil},
	{"LREM", 3, all(collection, index, member), nil},
	{"LTRIM", 1, all(collection, ranks), nil},
	{"LLEN", 1, collection, nil},
	{"LINDEX", 2, all(collection, index), nil},
	{"LRANGE", 3, all(collection, ranks), nil},
	{"LPOS", 3, all(collection, member, repeat(0, 3, either(all(word("RANK"), index), all(word("COUNT", "MAXLEN"), count)))), lowestRank},
}

var setGrammar = []syntax{
	{"SADD", 6, all(collection, members), nil},
	{"SREM", 3, all(collection, members), nil},
	// After any other count, the servers would have different members. See randomPop.
	{"SPOP", 1, all(collection, literal("0", "0", "100000", "100000", "-1", "x")), elementOrder},
	{"SISMEMBER", 1, all(collection, member), nil},
	{"SMISMEMBER", 1, all(collection, members), nil},
	{"SCARD", 1, collection, nil},
	{"SMEMBERS", 1, collection, elementOrder},
	{"SRANDMEMBER", 1, all(collection, optional(count)), randomElements},
	{"SSCAN", 2, firstPage, elementOrder},
}

var sortedSetGrammar = []syntax{
	{"ZADD", 4, all(collection, repeat(1, 4, score, member)), nil},
	{"ZADD", 4, all(collection, repeat(1, 3, word("NX", "XX", "GT", "LT", "CH", "INCR")), repeat(1, 2, score, member)), nil},
	{"ZINCRBY", 2, all(collection, score, member), nil},
	{"ZREM", 1, all(collection, members), nil},
	{"ZPOPMIN", 1, all(collection, optional(count)), nil},
	{"ZPOPMAX", 1, all(collection, optional(count)), nil},
	{"ZREMRANGEBYRANK", 1, all(collection, ranks), nil},
	{"ZREMRANGEBYSCORE", 1, all(collection, scoreRange), nil},
	{"ZCARD", 1, collection, nil},
	{"ZSCORE", 1, all(collection, member), nil},
	{"ZMSCORE", 1, all(collection, members), nil},
	{"ZRANK", 1, all(collection, member), nil},
	{"ZREVRANK", 1, all(collection, member), nil},
	{"ZCOUNT", 1, all(collection, scoreRange), nil},
	{"ZRANGE", 4, all(collection, either(ranks, all(scoreRange, word("BYSCORE"))), rangeOptions), nil},
	{"ZREVRANGE", 2, all(collection, ranks, rangeOptions), nil},
	{"ZRANGEBYSCORE", 2, all(collection, scoreRange, rangeOptions), nil},
	{"ZREVRANGEBYSCORE", 2, all(collection, scoreRange, rangeOptions), nil},
	{"ZRANDMEMBER", 1, all(collection, optional(count, optional(withScores))), randomElements},
	{"ZSCAN", 2, firstPage, elementOrder},
}

var lexGrammar = []syntax{
	{"ZADD", 2, all(lexKey, repeat(1, 12, literal("7"), member)), nil},
	{"ZREMRANGEBYLEX", 1, all(lexKey, lexRange), nil},
	{"ZLEXCOUNT", 1, all(lexKey, lexRange), nil},
	{"ZRANGE", 1, all(lexKey, lexRange, word("BYLEX"), rangeOptions), nil},
	{"ZRANGEBYLEX", 1, all(lexKey, lexRange, rangeOptions), nil},
	{"ZREVRANGEBYLEX", 1, all(lexKey, lexRange, rangeOptions), nil},
}

var streamGrammar = []syntax{
	{"XADD", 4, all(collection, one((*generator).newStreamID), repeat(1, 3, member, value)), nil},
	{"XADD", 3, all(collection, repeat(1, 2, either(trimming, word("NOMKSTREAM"))), one((*generator).newStreamID), member, value), nil},
	{"XTRIM", 2, all(collection, repeat(1, 2, either(trimming, trimming, trimming, all(word("LIMIT"), count)))), nil},
	{"XDEL", 2, all(collection, repeat(1, 3, streamID)), nil},
	{"XLEN", 1, collection, nil},
	{"XRANGE", 2, streamRange, nil},
	{"XREVRANGE", 2, streamRange, nil},
}

// anyTypeGrammar aims the commands that ignore types at collections more often than grammar does.
var anyTypeGrammar = []syntax{
	{"DEL", 1, collection, nil},
	{"TYPE", 1, collection, nil},
	{"RENAME", 1, all(collection, collection), nil},
	{"COPY", 1, all(collection, collection, optional(word("REPLACE"))), nil},
	{"PEXPIREAT", 3, all(collection, unixMillis, conditions), nil},
	{"PEXPIRETIME", 3, collection, elapsedTime},
	{"PERSIST", 1, collection, nil},
}

// onKeys returns a command of any type that is allowed in transactions and scripts.
func (g *generator) onKeys() command {
	switch n := g.IntN(20); {
	case n < 7:
		return g.draw(grammar)
	case n < 8:
		return g.draw(anyTypeGrammar)
	}
	return g.draw(g.focus.grammar)
}

// refocus compares a collection and turns to another type. It often begins that with a large collection.
func (g *generator) refocus() []command {
	compare := g.focus.readAll(g.collectionKey())
	g.focus = dataTypes[g.IntN(len(dataTypes))]
	k := g.collectionKey()
	commands := []command{compare, newCommand("DEL", k)}
	if g.oneIn(2) {
		return commands
	}
	size := g.IntN(manyElements) + 1
	if g.focus.name == "stream" {
		g.entries++
		const add = "for i = 1, tonumber(ARGV[2]) do redis.call('xadd', KEYS[1], ARGV[1] .. '-' .. i, 'n', i) end"
		return append(commands, newCommand("EVAL", add, "1", k, strconv.Itoa(g.entries), strconv.Itoa(size)),
			newCommand("XGROUP", "CREATE", k, "g", "0"))
	}
	add := []string{g.focus.grammar[0].name, k}
	for i := range size {
		switch name := strconv.Itoa(i); g.focus.name {
		case "hash":
			add = append(add, name, g.integer())
		case "zset":
			add = append(add, g.between(-20, 20), name)
		default:
			add = append(add, name)
		}
	}
	return append(commands, newCommand(add...))
}

// randomPop checks random members of a set where the reply does not depend on which were drawn.
const randomPop = `local before = redis.call('scard', KEYS[1])
local found = 0
for _, m in ipairs(redis.call('srandmember', KEYS[1], -5)) do found = found + redis.call('sismember', KEYS[1], m) end
local popped = redis.call('spop', KEYS[1], ARGV[1])
return {found, #popped, before - redis.call('scard', KEYS[1]), #popped > 0 and redis.call('sadd', KEYS[1], unpack(popped))}`

// divergence lets the servers' collections differ as a rule allows, and then makes them equal again.
func (g *generator) divergence() []command {
	c, k := newCommand, g.prefix()+"scratch"
	var commands []command
	switch g.IntN(9) {
	case 0:
		return []command{c("EVAL", randomPop, "1", g.prefix()+"set1", g.count())}
	case 1:
		commands = []command{
			c("SADD", k, "a", "b", "c", "d"), c("SPOP", k).under(randomElements), c("SPOP", k, "2").under(randomElements), c("SCARD", k),
		}
	case 2:
		k, length := g.prefix()+"stream1", g.between(0, 150)
		return []command{
			c("XTRIM", k, "MAXLEN", "~", length).under(approximateTrim), c("XTRIM", k, "MAXLEN", length).under(approximateTrim),
			c("XRANGE", k, "-", "+"),
		}
	case 3:
		commands = []command{
			c("XADD", k, "1", "f", "v"), c("XADD", k, "MAXLEN", "~", "10", "*", "f", "v").under(generatedID), c("XLEN", k),
			c("XTRIM", k, "MINID", "~", "2").under(approximateTrim), c("XADD", k, "9999999999999", "f", "v"), c("XADD", k, "*", "f", "v"),
		}
	case 4:
		commands = []command{
			c("ZINCRBY", k, "-0", "a").under(negativeZero), c("ZCOUNT", k, "0", "0"),
			c("ZADD", k, "1e17", "a"), c("ZSCAN", k, "0").under(scannedScore),
			// These must be equal, but are too rare to be left to chance.
			c("ZADD", k, "1", "a", "1", ""), c("ZSCAN", k, "0", "MATCH", "**"), c("ZRANGESTORE", k, k, "0", "1", "LIMIT", "x", "1", "WITHSCORES"),
		}
	case 5:
		shared := strings.Repeat("x", orderedBytes-1)
		add := func(prefix string) command {
			return c("ZADD", k, "1", prefix+"a", "1", prefix+"b", "1", prefix+"c", "1", prefix+"d", "1", prefix+"e", "1", prefix+"f")
		}
		commands = []command{add(shared), c("ZRANGE", k, "0", "-1"), add(shared + "x"), c("ZRANGE", k, "0", "-1").under(longMembers)}
	case 6:
		commands = []command{c("SADD", k, strings.Repeat("x", 100_000)), c("SRANDMEMBER", k, "-520").under(budget)}
	case 7:
		commands = []command{
			c("EVAL", "return redis.call('blpop', KEYS[1], 0)", "1", k).under(blockingInScript), c("XREAD", "STREAMS", k, ">").under(invalidID),
		}
	case 8:
		commands = []command{
			c("RPUSH", k, "a", "b"), c("WATCH", k), c("LTRIM", k, "1", "-1"), c("MULTI"), c("EXEC"),
			c("WATCH", k), c("LTRIM", k, "0", "-1"), c("MULTI"), c("EXEC").under(idleTrim),
			c("LPOS", k, "a", "RANK", "-9223372036854775808").under(lowestRank),
		}
	}
	return append(commands, c("DEL", k))
}
