package collection

import (
	"math"
	"slices"
	"strconv"

	"github.com/ringfort/ringfort/internal/text/redisnum"
)

var hashCommands = []*Spec{
	{"hset", -4, Adds, Hash, hset},
	{"hmset", -4, Adds, Hash, hmset},
	{"hsetnx", 4, Adds, Hash, hsetnx},
	{"hincrby", 4, Adds, Hash, hincrby},
	{"hincrbyfloat", 4, Adds, Hash, hincrbyfloat},
	{"hdel", -3, Removes, Hash, removeMembers},
	{"hget", 3, 0, Hash, hget},
	{"hmget", -3, 0, Hash, hmget},
	{"hexists", 3, 0, Hash, isMember},
	{"hstrlen", 3, 0, Hash, hstrlen},
	{"hlen", 2, 0, Hash, length},
	{"hgetall", 2, 0, Hash, hgetall},
	{"hkeys", 2, 0, Hash, hkeys},
	{"hvals", 2, 0, Hash, hvals},
	{"hrandfield", -2, Random, Hash, randomMembers("withvalues", valueOf)},
	{"hscan", -3, Scans, Hash, scan(nameOf, valueOf)},
}

func hset(r *run, args [][]byte) Reply {
	if r.requireArity(len(args)%2 == 0); !r.open() {
		return null
	}
	before := r.head.Count
	for pair := range slices.Chunk(args, 2) {
		r.put(pair[0], pair[1])
	}
	return integer(r.head.Count - before)
}

func hmset(r *run, args [][]byte) Reply {
	hset(r, args)
	return statusOK
}

func hsetnx(r *run, args [][]byte) Reply {
	absent := r.open() && !r.has(args[0])
	if absent {
		r.insert(Element{Name: args[0], Value: args[1]})
	}
	return boolean(absent)
}

// number returns the value of a field that is to be incremented.
func (r *run) number(field []byte) []byte {
	r.open()
	if value, found := r.get(field); found {
		return value
	}
	return []byte("0")
}

func hincrby(r *run, args [][]byte) Reply {
	delta := r.integer(args[1])
	n, valid := redisnum.ParseInt(r.number(args[0]))
	r.require(valid, "ERR hash value is not an integer")
	r.require(delta >= 0 && n <= math.MaxInt64-delta || delta < 0 && n >= math.MinInt64-delta, "ERR increment or decrement would overflow")
	r.put(args[0], strconv.AppendInt(nil, n+delta, 10))
	return integer(n + delta)
}

func hincrbyfloat(r *run, args [][]byte) Reply {
	delta := redisnum.ParseLongDouble(args[1])
	r.require(delta != nil, errNotFloat)
	r.require(delta == nil || !delta.IsInf(), "ERR value is NaN or Infinity")
	n := redisnum.ParseLongDouble(r.number(args[0]))
	if r.require(n != nil, "ERR hash value is not a float"); r.err != nil {
		return null
	}
	// The time to convert a number to decimal grows with its exponent.
	r.spend(Cost{Steps: accessSteps + max(n.MantExp(nil), -n.MantExp(nil), delta.MantExp(nil), -delta.MantExp(nil))})
	sum, finite := redisnum.AddLongDoubles(n, delta)
	r.require(finite, "ERR increment would produce NaN or Infinity")
	r.put(args[0], sum)
	return bulk(sum)
}

func hget(r *run, args [][]byte) Reply { return r.lookUp(valueOf)(args[0]) }

func hmget(r *run, fields [][]byte) Reply {
	lookUp := r.lookUp(valueOf)
	before := r.cost
	values := make([]Reply, len(fields))
	checked := false
	for i, field := range fields {
		if !checked && r.looksTooLarge(before, i, int64(len(fields))) {
			checked = true
			r.fits(func() { aggregate(KindArray, fields[i:], lookUp) })
		}
		values[i] = lookUp(field)
	}
	return array(values...)
}

func hstrlen(r *run, args [][]byte) Reply {
	r.exists()
	value, _ := r.get(args[0])
	return integer(len(value))
}

func hgetall(r *run, _ [][]byte) Reply { return aggregate(KindMap, r.sorted(r.keep), nameOf, valueOf) }

func hkeys(r *run, _ [][]byte) Reply { return aggregate(KindArray, r.sorted(r.keepName), nameOf) }

func hvals(r *run, _ [][]byte) Reply { return aggregate(KindArray, r.sorted(r.keep), valueOf) }
