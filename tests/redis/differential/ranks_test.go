package differential

import (
	"slices"
	"strconv"
)

// rankedElements gives a collection a rank index with two levels of pages.
const rankedElements = 9000

// ranking fills a sorted set or a list, and then works on it far from both ends.
func (g *generator) ranking(isList bool) []command {
	c, k := newCommand, g.prefix()+"ranked"
	number := func() string { return g.between(0, rankedElements) }
	window := func(name string, width int) command {
		start := g.IntN(2*rankedElements-2*width) - rankedElements
		return c(name, k, strconv.Itoa(start), strconv.Itoa(start+g.IntN(width)))
	}
	fill, draw := []string{"ZADD", k}, func() []command {
		return []command{
			c("ZINCRBY", k, number(), number()), c("ZREM", k, number()), c("ZPOPMIN", k, "70"), window("ZREMRANGEBYRANK", 300),
			c("ZRANK", k, number()), c("ZREVRANK", k, number()), c("ZCOUNT", k, number(), "("+number()), window("ZRANGE", 5), window("ZREVRANGE", 5),
			c("ZRANGEBYSCORE", k, number(), "inf", "LIMIT", number(), "3"), c("ZREVRANGEBYSCORE", k, number(), "-inf", "LIMIT", number(), "3"),
		}
	}
	if isList {
		fill[0], draw = "RPUSH", func() []command {
			return []command{
				c("LREM", k, "1", number()), c("LREM", k, "-1", number()), c("LPUSH", k, number()), c("LTRIM", k, "150", "-150"),
				c("LSET", k, g.between(0, 1000), "x"), c("LINDEX", k, number()), window("LRANGE", 5), window("LRANGE", 5),
			}
		}
	}
	for i := range rankedElements {
		if !isList {
			fill = append(fill, number())
		}
		fill = append(fill, strconv.Itoa(i))
	}
	next := func() command {
		choices := draw()
		return choices[g.IntN(len(choices))]
	}
	const both = "local n = tonumber(ARGV[1]) return {redis.call(unpack(ARGV, 2, n + 1)), redis.call(unpack(ARGV, n + 2))}"
	commands := []command{c("DEL", k), c(fill...)}
	for range 10 {
		first := next().args
		script := slices.Concat([]string{"EVAL", both, "1", k, strconv.Itoa(len(first))}, first, next().args)
		commands = append(commands, next(), next(), c("MULTI"), next(), next(), c("EXEC"), c(script...))
	}
	return append(commands, c("DEL", k))
}
