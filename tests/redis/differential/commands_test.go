package differential

import (
	"slices"
	"strings"
	"time"
)

// command is one request to both servers.
type command struct {
	args []string
	// subject is the command whose reply comes back. It differs from the first argument if that is
	// in lower case or is a script that only calls the subject.
	subject string
	rule    *rule
	// second sends the command on the session's second connection, which leads to another node.
	second bool
}

func newCommand(args ...string) command { return command{args: args, subject: args[0]} }

func (c command) under(r *rule) command {
	c.rule = r
	return c
}

func (c command) String() string {
	var words []string
	for _, arg := range c.args {
		words = append(words, abbreviate(arg, 100))
	}
	return strings.Join(words, " ")
}

// part draws some of a command's arguments.
type part func(*generator) []string

func one(draw func(*generator) string) part {
	return func(g *generator) []string { return []string{draw(g)} }
}

func word(keywords ...string) part {
	return one(func(g *generator) string { return g.word(keywords...) })
}

func all(parts ...part) part {
	return func(g *generator) (args []string) {
		for _, p := range parts {
			args = append(args, p(g)...)
		}
		return args
	}
}

func either(parts ...part) part {
	return func(g *generator) []string { return parts[g.IntN(len(parts))](g) }
}

func repeat(least, most int, parts ...part) part {
	return func(g *generator) []string {
		return g.some(least, most, func() []string { return all(parts...)(g) })
	}
}

func optional(parts ...part) part { return repeat(0, 1, parts...) }

var (
	key     = one((*generator).key)
	value   = one((*generator).value)
	integer = one((*generator).integer)
	float   = one((*generator).float)
	bit     = one((*generator).bit)

	byteOffset = one(func(g *generator) string { return g.offset(40, "-1", "-9223372036854775808") })
	bitOffset  = one(func(g *generator) string { return g.offset(200, "-1", "4294967296", "9223372036854775807") })
	database   = one(func(g *generator) string {
		return g.pick(g.database, g.database, g.database, "16", "-1", "x", "4294967296")
	})

	seconds      = one(func(g *generator) string { return g.ttl(time.Second) })
	milliseconds = one(func(g *generator) string { return g.ttl(time.Millisecond) })
	unixSeconds  = one(func(g *generator) string { return g.deadline(time.Second) })
	unixMillis   = one(func(g *generator) string { return g.deadline(time.Millisecond) })

	expiry     = either(all(word("EX"), seconds), all(word("PX"), milliseconds), all(word("EXAT"), unixSeconds), all(word("PXAT"), unixMillis))
	conditions = repeat(0, 2, word("NX", "XX", "GT", "LT"))

	field = all(
		one(func(g *generator) string {
			if g.oneIn(15) {
				return g.pick("u64", "i65", "i0", "u", "8", "I8", "U8", "i-1", "i08", "")
			}
			return g.pick("i1", "u1", "i8", "u8", "i64", "u63", "i"+g.between(1, 64), "u"+g.between(1, 63))
		}),
		either(bitOffset, bitOffset, one(func(g *generator) string {
			return "#" + g.pick(g.between(0, 5), g.between(0, 5), g.between(-1, 1), "", "4294967296")
		})))
	// These two leave out what falls under fieldOverflow.
	fieldValue = one(func(g *generator) string {
		return strings.Replace(g.integer(), "-9223372036854775", "-4223372036854775", 1)
	})
	overflow = one(func(g *generator) string {
		if g.watching {
			return g.word("WRAP", "SAT")
		}
		return g.word("WRAP", "SAT", "FAIL")
	})
	getField   = all(word("GET"), field)
	writeField = all(optional(word("OVERFLOW"), overflow), either(all(word("SET"), field, fieldValue), all(word("INCRBY"), field, integer)))
)

// syntax describes a command that is allowed in transactions and scripts.
type syntax struct {
	name   string
	weight int
	args   part
	rule   *rule
}

var grammar = []syntax{
	{"GET", 6, key, nil},
	{"SET", 10, all(key, value, repeat(0, 3, either(expiry, word("NX", "XX", "GET", "KEEPTTL")))), nil},
	{"SETNX", 1, all(key, value), nil},
	{"SETEX", 1, all(key, seconds, value), nil},
	{"PSETEX", 1, all(key, milliseconds, value), nil},
	{"GETSET", 1, all(key, value), nil},
	{"GETDEL", 1, key, nil},
	{"GETEX", 3, all(key, repeat(0, 2, either(expiry, expiry, word("PERSIST")))), nil},
	{"MGET", 4, repeat(1, 8, key), nil},
	{"MSET", 2, repeat(1, 4, key, value), nil},
	{"MSETNX", 1, repeat(1, 2, key, value), nil},
	{"APPEND", 2, all(key, value), nil},
	{"STRLEN", 1, key, nil},
	{"GETRANGE", 2, all(key, integer, integer), nil},
	{"SUBSTR", 1, all(key, integer, integer), nil},
	{"SETRANGE", 2, all(key, byteOffset, value), nil},
	{"INCR", 2, key, nil},
	{"DECR", 2, key, nil},
	{"INCRBY", 2, all(key, integer), nil},
	{"DECRBY", 2, all(key, integer), nil},
	{"INCRBYFLOAT", 3, all(key, float), nil},

	{"DEL", 2, repeat(1, 3, key), nil},
	{"UNLINK", 1, repeat(1, 3, key), nil},
	{"EXISTS", 2, repeat(1, 8, key), nil},
	{"TOUCH", 1, repeat(1, 4, key), nil},
	{"TYPE", 1, key, nil},
	{"RENAME", 1, all(key, key), nil},
	{"RENAMENX", 1, all(key, key), nil},
	{"COPY", 2, all(key, key, repeat(0, 2, either(word("REPLACE"), all(word("DB"), database)))), unknownDatabase},

	{"EXPIRE", 2, all(key, seconds, conditions), nil},
	{"PEXPIRE", 2, all(key, milliseconds, conditions), nil},
	{"EXPIREAT", 2, all(key, unixSeconds, conditions), nil},
	{"PEXPIREAT", 2, all(key, unixMillis, conditions), nil},
	{"PERSIST", 1, key, nil},
	{"TTL", 1, key, elapsedTime},
	{"PTTL", 1, key, elapsedTime},
	{"EXPIRETIME", 1, key, elapsedTime},
	{"PEXPIRETIME", 3, key, elapsedTime},

	{"SETBIT", 2, all(key, bitOffset, bit), nil},
	{"GETBIT", 1, all(key, either(bitOffset, integer)), nil},
	{"BITCOUNT", 2, all(key, optional(integer, integer, optional(word("BIT", "BYTE")))), nil},
	{"BITPOS", 3, all(key, bit, optional(integer, optional(integer, optional(word("BIT", "BYTE"))))), nil},
	{"BITOP", 2, all(word("AND", "OR", "XOR", "NOT"), key, repeat(1, 3, key)), nil},
	{"BITFIELD", 4, all(key, repeat(0, 3, either(getField, writeField, writeField))), nil},
	{"BITFIELD_RO", 1, all(key, repeat(0, 3, either(getField, getField, getField, getField, writeField))), nil},
}

// outsideTransactions describes the other commands that sessions can use while others are at work.
var outsideTransactions = []syntax{
	// A script cannot declare a key of another database.
	{"MOVE", 2, all(either(key, collection), either(database, word(databases...), word(databases...))), unknownDatabase},
	{"COPY", 1, all(either(key, collection), key, word("DB"), word(databases...), optional(word("REPLACE"))), unknownDatabase},
	{"KEYS", 1, one(func(g *generator) string { return g.prefix() + g.pattern() }), keyOrder},
	{"PING", 1, optional(value), nil},
	{"ECHO", 1, value, nil},
	{"SELECT", 1, one(func(g *generator) string { return g.database }), nil}, // any other is in limit
	{"UNWATCH", 1, all(), nil},
}

// draw returns a command from a table. Some have too few or too many arguments.
func (g *generator) draw(table []syntax) command {
	total := 0
	for _, s := range table {
		total += s.weight
	}
	n := g.IntN(total)
	s := table[slices.IndexFunc(table, func(s syntax) bool {
		n -= s.weight
		return n < 0
	})]
	c := command{args: append([]string{s.name}, s.args(g)...), subject: s.name, rule: s.rule}
	if s.name == "SELECT" || s.name == "SPOP" { // a mistake would fall under refusedSelect or randomElements
		return c
	}
	switch g.IntN(40) {
	case 0:
		c.args = c.args[:1+g.IntN(len(c.args))]
	case 1:
		if c.blocks() && c.args[len(c.args)-1] == "" { // The timeout would become a key under keySize.
			break
		}
		c.args = append(c.args, g.key()) // Anything else could be taken for a key that sessions share.
	case 2, 3, 4:
		c.args[0] = strings.ToLower(s.name)
	}
	return c
}
