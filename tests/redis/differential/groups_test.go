package differential

import (
	"slices"
	"strings"
	"time"
)

// This file describes the commands of consumer groups. An entry is idle either for less than a run takes, or
// for years, so both servers agree on which entries to claim.

const longIdle = "100000000"

var (
	// Idle and delivery times differ, and so do the sizes of the radix tree.
	groupTimes = &rule{name: "radix-tree", tolerates: func(c command, ringfort, redis reply, skew time.Duration) bool {
		return sameApartFromTimes(ringfort, redis, c.subject == "XPENDING", 2*skew.Milliseconds()+2)
	}}

	// In Redis, only a change to the entries of a stream counts for WATCH.
	watchedGroup = &rule{name: "change to a group", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return ringfort.isNull() && redis.isArray()
	}}

	// XREADGROUP checks all IDs before any type or group.
	invalidGroupID = &rule{name: "invalid ID", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return (strings.HasPrefix(ringfort.raw, "-ERR Invalid stream ID") || strings.HasPrefix(ringfort.raw, "-ERR The $ ID")) &&
			(strings.HasPrefix(redis.raw, "-WRONGTYPE") || strings.HasPrefix(redis.raw, "-NOGROUP"))
	}}
)

// sameApartFromTimes compares two replies. In a list of pending entries, each has a time before its last item.
func sameApartFromTimes(a, b reply, inPending bool, tolerance int64) bool {
	if len(a.items) == 0 || a.raw[0] != b.raw[0] || len(a.items) != len(b.items) {
		return a.raw == b.raw
	}
	name := ""
	for i, item := range a.items {
		got, ok1 := item.integer()
		want, ok2 := b.items[i].integer()
		isTime := name == "idle" || name == "seen-time" || inPending && i == len(a.items)-2
		switch numbers := ok1 && ok2; {
		case numbers && strings.HasPrefix(name, "radix-tree"):
		case numbers && isTime && max(got-want, want-got) <= tolerance:
		case !sameApartFromTimes(item, b.items[i], inPending || name == "pending", tolerance):
			return false
		}
		name = item.text
	}
	return true
}

var (
	group       = literal("g", "g", "g", "g", "g", "g", "g", "g", "g", "h", "", "streams", "g\x00\r\n")
	consumer    = literal("a", "a", "b", "b", "c", "", "noack")
	position    = either(literal("0", "0", "$"), streamID)
	entriesRead = optional(word("ENTRIESREAD"), literal("0", "1", "5", "1000", "-1", "-2", "x"))
	minIdle     = literal("0", "0", "0", "0", "-1", longIdle, longIdle, "x")
	readFrom    = either(literal(">"), literal(">"), literal(">", "0"), streamID)
	streamLimit = one((*generator).streamLimit)

	claimOptions = repeat(0, 3, either(
		word("FORCE"), word("JUSTID"), all(word("IDLE"), literal("0", "-5", "90000000000", "9223372036854775807", "x")),
		all(word("TIME"), literal("0", "1000", "-1", "99999999999999", "x")), all(word("RETRYCOUNT"), literal("0", "7", "-1", "x")),
		all(word("LASTID"), streamID)))
)

var groupGrammar = []syntax{
	{"XADD", 10, all(collection, one((*generator).newStreamID), member, value), nil},
	{"XDEL", 2, all(collection, repeat(1, 3, streamID)), nil},
	{"XTRIM", 1, all(collection, trimming), nil},
	{"XSETID", 1, all(collection, one((*generator).newStreamID), repeat(0, 2, either(
		all(word("ENTRIESADDED"), literal("0", "5", "1000", "-1", "x")), all(word("MAXDELETEDID"), streamID)))), nil},
	{"XGROUP", 4, all(literal("CREATE", "create"), collection, group, position, optional(word("MKSTREAM")), entriesRead), nil},
	{"XGROUP", 3, either(
		all(literal("SETID"), collection, group, position, entriesRead), all(literal("DESTROY", "NOSUCH"), collection, group),
		all(literal("CREATECONSUMER"), collection, group, consumer), all(literal("DELCONSUMER"), collection, group, consumer)), nil},
	{"XREADGROUP", 10, all(literal("GROUP"), group, consumer,
		repeat(0, 2, either(popCount, popCount, literal("NOACK"), all(literal("BLOCK"), literal("2", "2", "2", "-1")))), word("STREAMS"),
		either(all(collection, readFrom), all(collection, readFrom), all(collection, collection, readFrom, readFrom))), invalidGroupID},
	{"XACK", 3, all(collection, group, repeat(1, 4, streamID)), nil},
	{"XCLAIM", 4, all(collection, group, consumer, minIdle, repeat(1, 4, streamID), claimOptions), nil},
	{"XAUTOCLAIM", 3, all(collection, group, consumer, minIdle, streamLimit, popCount, optional(word("JUSTID"))), nil},
	{"XPENDING", 1, all(collection, group), nil},
	{"XPENDING", 3, all(collection, group, optional(word("IDLE"), minIdle),
		either(all(literal("-"), literal("+")), all(streamLimit, streamLimit)), count, optional(consumer)), groupTimes},
	{"XINFO", 2, all(literal("GROUPS"), collection), nil},
	{"XINFO", 3, either(
		all(literal("CONSUMERS"), collection, group), all(literal("STREAM"), collection, optional(word("FULL"), popCount))), groupTimes},
}

// changesGroup reports whether a command could fall under watchedGroup.
func (c command) changesGroup() bool {
	return slices.Contains([]string{"XSETID", "XGROUP", "XREADGROUP", "XACK", "XCLAIM", "XAUTOCLAIM"}, c.subject)
}

// groupSession works on one group for long enough that its commands find pending entries.
func (g *generator) groupSession() []command {
	defer func(focus *dataType) { g.focus = focus }(g.focus)
	g.focus = &dataType{name: "stream"}
	c, k := newCommand, g.prefix()+"stream1"
	commands := []command{
		c("DEL", k), c("XGROUP", "CREATE", k, "g", "$", "MKSTREAM"),
		c("WATCH", k), c("XGROUP", "CREATECONSUMER", k, "g", "a"), c("MULTI"), c("EXEC").under(watchedGroup),
	}
	for range 80 {
		commands = append(commands, g.draw(groupGrammar))
	}
	return append(commands, c("XINFO", "STREAM", k, "FULL", "COUNT", "0").under(groupTimes))
}
