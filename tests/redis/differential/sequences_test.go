package differential

import (
	"strconv"
	"strings"
	"time"
)

// sequence returns a few commands that leave the connection outside a transaction, watching nothing.
func (g *generator) sequence() []command {
	if g.oneIn(20) {
		g.oneSlot = g.oneIn(3)
	}
	switch n := g.IntN(1000); {
	case n < 15:
		return g.refocus()
	case n < 20:
		return g.divergence()
	case n < 23:
		return g.selectDatabase(g.pick(databases...))
	case n < 24:
		return g.groupSession()
	case n < 745:
		return []command{g.onKeys()}
	case n < 780:
		return []command{g.draw(outsideTransactions)}
	case n < 900:
		return []command{g.script()}
	case n < 915:
		return []command{g.manageScripts()}
	case n < 950:
		return g.transaction()
	case n < 991:
		return g.watchedTransaction()
	case n < 996:
		return []command{g.misplaced()}
	}
	return g.limit(g.IntN(limitCases))
}

// databases are those in use. A session has the same names for its keys in each.
var databases = []string{"15", "1", "0"}

// selectDatabase switches both connections.
func (g *generator) selectDatabase(database string) []command {
	g.database = database
	first := newCommand("SELECT", database)
	second := first
	second.second = true
	return []command{second, first}
}

// longPipeline returns commands on keys with little between them that would keep a node from committing
// them together.
func (g *generator) longPipeline() (commands []command) {
	for n := 40 + g.IntN(160); len(commands) < n; {
		switch g.IntN(12) {
		case 0:
			commands = append(commands, g.transaction()...)
		case 1, 2:
			commands = append(commands, g.script())
		default:
			commands = append(commands, g.onKeys())
		}
	}
	return commands
}

func (g *generator) transaction() []command {
	commands := []command{newCommand("MULTI")}
	for range g.IntN(6) {
		switch g.IntN(40) {
		case 0:
			commands = append(commands, newCommand("MULTI"))
		case 1:
			commands = append(commands, newCommand("WATCH", g.key()))
		case 2:
			commands = append(commands, g.unknown())
		case 3:
			commands = append(commands, newCommand(g.pick("PING", "UNWATCH")))
		case 4, 5, 6, 7:
			commands = append(commands, g.script())
		default:
			commands = append(commands, g.onKeys())
		}
	}
	return append(commands, newCommand(g.pick("EXEC", "EXEC", "EXEC", "EXEC", "EXEC", "DISCARD")))
}

// watchedTransaction has one command between WATCH and MULTI, which may or may not change a watched
// key.
func (g *generator) watchedTransaction() []command {
	g.watching = true
	defer func() { g.watching = false }()
	intruder := g.onKeys()
	for intruder.subject == "LTRIM" || intruder.changesGroup() { // it could fall under idleTrim or watchedGroup
		intruder = g.onKeys()
	}
	intruder.second = g.oneIn(2)
	commands := []command{newCommand("WATCH", g.key(), g.key()), newCommand("WATCH", g.collectionKey()), intruder}
	if g.oneIn(8) {
		commands = append(commands, newCommand("UNWATCH"))
	}
	return append(commands, g.transaction()...)
}

func (g *generator) unknown() command {
	return newCommand(append([]string{g.pick("NOSUCH", "getx", "")}, repeat(0, 3, key)(g)...)...)
}

// misplaced returns a command that makes no sense outside a transaction, or none at all.
func (g *generator) misplaced() command {
	if g.oneIn(2) {
		return g.unknown()
	}
	return newCommand(strings.Fields(g.pick("EXEC", "DISCARD", "WATCH", "MULTI x", "DISCARD x"))...)
}

const limitCases = 13

// limit goes up to one of Ringfort's limits, where the servers must agree, and then beyond it.
func (g *generator) limit(n int) []command {
	k := g.key()
	return append([]command{newCommand("DEL", k)}, g.limitCase(n, k)...)
}

func (g *generator) limitCase(n int, k string) []command {
	c := newCommand
	switch n {
	case 0:
		longest := k + strings.Repeat("k", maxKey-len(k))
		return []command{c("SET", longest, "v"), c("GETDEL", longest), c("SET", g.pick("", longest+"k"), "v").under(keySize)}
	case 1:
		beyond := [][]string{
			{"APPEND", k, "x"}, {"SETRANGE", k, strconv.Itoa(maxValue), "x"}, {"SETBIT", k, strconv.Itoa(8 * maxValue), "1"},
			{"BITFIELD", k, "SET", "u8", "#" + strconv.Itoa(maxValue), "1"}, {"SETRANGE", k, "9223372036854775807", "x"},
		}
		return []command{
			c("SETRANGE", k, strconv.Itoa(maxValue-1), "x"), c(beyond[g.IntN(len(beyond))]...).under(valueSize),
			c("BITCOUNT", k), c("GETDEL", k),
		}
	case 2:
		const year = 365 * 24 * time.Hour
		ttl := func(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }
		return []command{c("SETEX", k, ttl(maxTTL), "v"), c("EXPIRE", k, ttl(maxTTL+year)), c("TTL", k).under(longTTL), c("PERSIST", k)}
	case 3:
		mset, del := []string{"MSET"}, []string{"DEL"}
		for i := range tooManyKeys {
			key := g.prefix() + strconv.Itoa(i)
			mset, del = append(mset, key, "v"), append(del, key)
		}
		return []command{c(mset[:1+2*manyKeys]...), c(mset...).under(keyCount), c(del...).under(keyCount), c(del[:1+manyKeys]...)}
	case 4:
		return []command{c("EVAL", "return redis.call('set', ARGV[1], 'v')", "1", k, k+"undeclared")}
	case 5:
		return []command{c("EVAL", "return redis.call(unpack(ARGV))", "1", k, g.pick("RANDOMKEY", "FLUSHALL")).under(allKeys)}
	case 6:
		refused := c(strings.Fields(g.pick("RANDOMKEY", "FLUSHDB", "CLIENT ID"))...)
		return []command{c("MULTI"), refused.under(keyCommands), g.unknown(), c("EXEC")}
	case 7:
		script := g.unique("return 1")
		exists := c("SCRIPT", "EXISTS", digest(script))
		onOtherNode := command{args: exists.args, subject: exists.subject, rule: scriptCache, second: true}
		return []command{c("SCRIPT", "LOAD", script), exists, onOtherNode}
	case 8:
		return []command{c("EVAL", "return 2^52 % 1000", "0"), c("EVAL", "return 2^63 % 1000", "0").under(luaRemainder)}
	case 9:
		return []command{
			c("DEL", k), c("WATCH", k), c("BITFIELD", k, "OVERFLOW", "FAIL", "SET", "i8", "0", "128"), c("MULTI"), c("EXEC").under(fieldOverflow),
			c("BITFIELD", k, "OVERFLOW", "SAT", "SET", "i8", "0", "-9223372036854775808", "GET", "i8", "0").under(fieldOverflow), c("DEL", k),
		}
	case 10:
		return []command{
			c("SELECT", g.pick("16", "99", "-1")).under(refusedSelect), c("DEL", k).under(refusedSelect), c("FLUSHDB").under(refusedSelect),
			c("SELECT", g.database), c("EVAL", "redis.pcall('select', 2) return redis.call('del', KEYS[1])", "1", k).under(refusedSelect), c("GET", k),
		}
	case 11: // A key that existed counts as changed even if it gets its value back.
		return []command{c("SET", k, "v"), c("WATCH", k), c("DEL", k), c("SET", k, "v"), c("MULTI"), c("GET", k), c("EXEC")}
	}
	return []command{c("DEL", k), c("WATCH", k), c("SET", k, "v"), c("DEL", k), c("MULTI"), c("GET", k), c("EXEC")}
}
