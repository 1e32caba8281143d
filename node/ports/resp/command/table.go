package command

import (
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// All lists the commands of this package.
var All = []*Command{
	keyless("ping", -1, ping),
	keyless("echo", 2, echo),
	keyless("time", 1, serverTime),
	keyless("select", 2, selectDatabase),

	oneKey("get", 2, Reads, get),
	oneKey("strlen", 2, Reads, strlen),
	oneKey("getrange", 4, Reads, getRange),
	oneKey("substr", 4, Reads, getRange),
	oneKey("set", -3, Writes, set),
	oneKey("setnx", 3, Writes, setNX),
	oneKey("setex", 4, Writes, setWithTTL(inSeconds)),
	oneKey("psetex", 4, Writes, setWithTTL(inMillis)),
	oneKey("getset", 3, Writes, getSet),
	oneKey("getdel", 2, Writes, getDel),
	oneKey("getex", -2, Writes, getEx),
	oneKey("append", 3, Writes, appendValue),
	oneKey("setrange", 4, Writes, setRange),
	{Signature{"mget", -2, Reads, 1, -1, 1}, mget},
	{Signature{"mset", -3, Writes, 1, -1, 2}, mset(false)},
	{Signature{"msetnx", -3, Writes, 1, -1, 2}, mset(true)},

	oneKey("incr", 2, Writes, incrBy(1)),
	oneKey("decr", 2, Writes, incrBy(-1)),
	oneKey("incrby", 3, Writes, incrBy(1)),
	oneKey("decrby", 3, Writes, incrBy(-1)),
	oneKey("incrbyfloat", 3, Writes, incrByFloat),

	{Signature{"del", -2, Writes, 1, -1, 1}, del},
	{Signature{"unlink", -2, Writes, 1, -1, 1}, del},
	{Signature{"exists", -2, Reads, 1, -1, 1}, exists},
	{Signature{"touch", -2, Reads, 1, -1, 1}, exists},
	oneKey("type", 2, Reads, keyType),
	{Signature{"memory", -3, Reads, 2, 2, 1}, memoryUsage},
	{Signature{"rename", 3, Writes, 1, 2, 1}, rename(false)},
	{Signature{"renamenx", 3, Writes, 1, 2, 1}, rename(true)},
	{Signature{"copy", -3, Writes, 1, 2, 1}, copyKey},
	oneKey("move", 3, Writes, move),

	oneKey("expire", -3, Writes, expire(inSeconds)),
	oneKey("pexpire", -3, Writes, expire(inMillis)),
	oneKey("expireat", -3, Writes, expire(atSeconds)),
	oneKey("pexpireat", -3, Writes, expire(atMillis)),
	oneKey("persist", 2, Writes, persist),
	oneKey("ttl", 2, Reads, ttl(inSeconds)),
	oneKey("pttl", 2, Reads, ttl(inMillis)),
	oneKey("expiretime", 2, Reads, ttl(atSeconds)),
	oneKey("pexpiretime", 2, Reads, ttl(atMillis)),

	oneKey("getbit", 3, Reads, getBit),
	oneKey("setbit", 4, Writes, setBit),
	oneKey("bitcount", -2, Reads, bitCount),
	oneKey("bitpos", -3, Reads, bitPos),
	{Signature{"bitop", -4, Writes, 2, -1, 1}, bitOp},
	oneKey("bitfield", -2, Writes, bitField(false)),
	oneKey("bitfield_ro", -2, Reads, bitField(true)),
}

type compiler = func(*Env, [][]byte) Plan

func keyless(name string, arity int, compile compiler) *Command {
	return &Command{Signature{Name: name, Arity: arity}, compile}
}

func oneKey(name string, arity int, flags Flags, compile compiler) *Command {
	return &Command{Signature{name, arity, flags, 1, 1, 1}, compile}
}

var pong = protocol.Status("PONG")

func ping(_ *Env, args [][]byte) Plan {
	switch len(args) {
	case 1:
		return result(pong)
	case 2:
		return result(protocol.Bulk(args[1]))
	}
	return result(WrongArity("ping"))
}

func echo(_ *Env, args [][]byte) Plan { return result(protocol.Bulk(args[1])) }

// serverTime answers with shard time, because clients compute expiration times from it.
func serverTime(*Env, [][]byte) Plan {
	return apply(func(v *View) protocol.Value {
		now := int64(v.time())
		return protocol.Array(protocol.Bulk(decimal(now/1e6)), protocol.Bulk(decimal(now%1e6)))
	})
}
