package differential

import (
	"crypto/sha1"
	"fmt"
	"strconv"
	"strings"
)

// scripts take two keys and two arguments.
var scripts = []string{
	// What lock and rate-limit libraries do.
	`if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`,
	`if redis.call('set', KEYS[1], ARGV[1], 'NX') then return 1 end return redis.call('get', KEYS[1])`,
	`redis.call('set', KEYS[1], 0, 'NX') local n = redis.call('incrby', KEYS[1], 3) return {math.fmod(n, 1000), #ARGV[1] % -7, redis.call('pttl', KEYS[1]) > 0}`,
	`local a, b = unpack(redis.call('mget', KEYS[1], KEYS[2])) redis.call('mset', KEYS[1], b or '', KEYS[2], a or '') return {a, b}`,
	// A write stays when the script fails after it.
	`redis.call('set', KEYS[1], ARGV[1]) return redis.call('incr', KEYS[2])`,
	`redis.call('set', KEYS[1], ARGV[1]) return redis.error_reply('LIMIT reached')`,
	// What job queues do with their arguments.
	`local packed = cmsgpack.pack({ARGV[1], #ARGV[2] * -1000, #ARGV[1] / 8, {n = true}}) return {packed, cmsgpack.unpack(packed)}`,
	// Conversions between Lua and RESP.
	`return {1, -2.9, 'three', true, false, {4, {ARGV[1]}}, {ok = 'FINE'}, {err = 'BAD thing'}, nil, 'unreachable'}`,
	`return {#KEYS, #ARGV, KEYS[2], ARGV[2], #ARGV[1], redis.sha1hex(ARGV[1])}`,
	`return redis.status_reply('DONE')`,
	`return redis.call('exists', KEYS[1]) == 1`,
	`return`,
	`local r = redis.pcall('incr', KEYS[1]) return {type(r), type(r) == 'table' and r.err}`,
	`return {type(redis.call('get', KEYS[1])), redis.call('type', KEYS[1]).ok}`,
	`redis.call('set', KEYS[1], #ARGV[1] / 8) redis.call('set', KEYS[2], #ARGV[2] * 1e6) return redis.call('mget', KEYS[1], KEYS[2])`,
	`return {tostring(#ARGV[1] / 4), string.format('%d:%5.2f:%s', #ARGV[1], #ARGV[2] / 3, 'x'), math.floor(#ARGV[1] / 3), table.concat(ARGV, '|')}`,
}

// own makes a script the session's own, so that no other session loads it. Under WATCH, whether it
// gets loaded falls under scriptCache, so there it is used only once.
func (g *generator) own(script string) string {
	if g.watching {
		return g.unique(script)
	}
	return script + " -- " + g.name
}

func (g *generator) unique(script string) string { return fmt.Sprintf("%s -- %x", script, g.Uint64()) }

func digest(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }

// eval returns a command that runs a script, by its text or by its digest.
func (g *generator) eval(script string, keys, args []string) command {
	name := g.pick("EVAL", "EVAL", "EVAL", "EVALSHA", "EVALSHA", "EVAL_RO", "EVALSHA_RO")
	if script = g.own(script); strings.HasPrefix(name, "EVALSHA") {
		if script = digest(script); g.oneIn(10) {
			script = g.pick(strings.ToUpper(script), script[1:], "")
		}
	}
	count := strconv.Itoa(len(keys))
	if g.oneIn(30) {
		count = g.pick("-1", "100", "x", "")
	}
	return newCommand(append(append([]string{name, script, count}, keys...), args...)...)
}

// script returns a command that runs one of the scripts, or has a script call any commands.
func (g *generator) script() command {
	if g.oneIn(5) {
		return g.severalCalls()
	}
	if g.oneIn(2) {
		return g.eval(g.pick(scripts...), []string{g.key(), g.key()}, []string{g.value(), g.value()})
	}
	called := g.onKeys()
	for called.blocks() {
		called = g.onKeys()
	}
	keys := append(called.keys(), g.key())
	if g.oneIn(3) {
		keys = keys[g.IntN(len(keys)+1):] // the others are undeclared
	}
	c := g.eval("return redis."+g.pick("call", "pcall")+"(unpack(ARGV))", keys, called.args)
	c.subject, c.rule = called.subject, called.rule
	return c
}

// callEach takes commands, each after the number of its words.
const callEach = `local replies, i = {}, 1
while i <= #ARGV do
  replies[#replies + 1] = redis.pcall(unpack(ARGV, i + 1, i + ARGV[i]))
  i = i + ARGV[i] + 1
end
return replies`

// severalCalls returns a script whose commands see each other's writes. Most of its keys are undeclared.
func (g *generator) severalCalls() command {
	var args []string
	for n := 2 + g.IntN(6); n > 0; {
		if called := g.onKeys(); called.rule == nil && !called.blocks() {
			args, n = append(append(args, strconv.Itoa(len(called.args))), called.args...), n-1
		}
	}
	return g.eval(callEach, []string{g.collectionKey()}, args)
}

// manageScripts returns a SCRIPT command that affects no other session.
func (g *generator) manageScripts() command {
	script := g.own(g.pick(scripts...))
	switch g.IntN(10) {
	case 0:
		return newCommand("SCRIPT", g.pick("LOAD", "EXISTS", "bogus"))
	case 1, 2, 3:
		return newCommand("SCRIPT", "LOAD", script)
	}
	return newCommand("SCRIPT", "exists", digest(script), digest(g.own(g.pick(scripts...))), "x")
}
