package command

import (
	"math"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state"
)

// timeUnit says how a command expresses a time.
type timeUnit struct {
	millis   int64
	absolute bool
}

var (
	inSeconds = timeUnit{1000, false}
	inMillis  = timeUnit{1, false}
	atSeconds = timeUnit{1000, true}
	atMillis  = timeUnit{1, true}
)

// expiry is what a write does to a key's TTL. A relative TTL stays relative, so that it runs from the
// moment at which the shard applies it. An absolute one goes to the shard even if it seems to be past,
// because only shard time may decide that.
type expiry struct {
	mode   kvv1.Expiry
	micros uint64
	past   bool // the key is deleted instead
}

// deadline returns when the key expires if the write is applied at now, or 0 if it never does.
func (e expiry) deadline(now uint64) uint64 {
	if e.mode == kvv1.Expiry_EXPIRY_AFTER {
		return now + e.micros
	}
	return e.micros
}

func (e expiry) put(key, value []byte) *kvv1.Operation {
	if e.past {
		return &kvv1.Operation{Kind: kindDelete, Key: key}
	}
	return &kvv1.Operation{Kind: kindPut, Key: key, Value: value, Expiry: e.mode, TtlUs: e.micros}
}

func (e expiry) change(key []byte) *kvv1.Operation {
	if e.past {
		return Remove(key)
	}
	return &kvv1.Operation{Kind: kindExpire, Key: key, Expiry: e.mode, TtlUs: e.micros}
}

func (env *Env) parseExpiry(arg []byte, unit timeUnit, name []byte) (e expiry, problem protocol.Value) {
	n, valid := protocol.ParseInt(arg)
	if !valid {
		return e, ErrNotInteger
	}
	now, millis := env.Now().UnixMilli(), n*unit.millis
	if n > math.MaxInt64/unit.millis || n < math.MinInt64/unit.millis || !unit.absolute && millis > math.MaxInt64-now {
		return e, errInvalidExpiry(name)
	}
	// Applications use a huge TTL to mean "never". A shorter one serves as well, and TTL reports it (docs/design/ports.md).
	longest := state.MaxTTL.Milliseconds()
	switch {
	case millis <= 0:
		e = expiry{past: true}
	case unit.absolute:
		e = expiry{mode: kvv1.Expiry_EXPIRY_AT, micros: uint64(min(millis, now+longest)) * 1000}
	default:
		e = expiry{mode: kvv1.Expiry_EXPIRY_AFTER, micros: uint64(min(millis, longest)) * 1000}
	}
	return e, problem
}

// positiveExpiry is parseExpiry for the commands that refuse zero and negative times.
func (env *Env) positiveExpiry(arg []byte, unit timeUnit, name []byte) (expiry, protocol.Value) {
	if n, valid := protocol.ParseInt(arg); valid && n <= 0 {
		return expiry{}, errInvalidExpiry(name)
	}
	return env.parseExpiry(arg, unit, name)
}

func errInvalidExpiry(name []byte) protocol.Value {
	return protocol.Errorf("ERR invalid expire time in '%s' command", lower(name))
}

// expireOptions are the conditions of EXPIRE.
type expireOptions struct{ nx, xx, gt, lt bool }

func parseExpireOptions(args [][]byte) (o expireOptions, problem protocol.Value) {
	for _, arg := range args {
		switch lower(arg) {
		case "nx":
			o.nx = true
		case "xx":
			o.xx = true
		case "gt":
			o.gt = true
		case "lt":
			o.lt = true
		default:
			return o, protocol.Errorf("ERR Unsupported option %.128s", Quotable(arg))
		}
	}
	switch {
	case o.nx && (o.xx || o.gt || o.lt):
		problem = protocol.Errorf("ERR NX and XX, GT or LT options at the same time are not compatible")
	case o.gt && o.lt:
		problem = protocol.Errorf("ERR GT and LT options at the same time are not compatible")
	}
	return o, problem
}

// allow compares two deadlines in milliseconds. A current one of 0 means that there is none.
func (o expireOptions) allow(current, wanted uint64) bool {
	if current == 0 {
		return !o.xx && !o.gt
	}
	return !o.nx && (!o.gt || wanted > current) && (!o.lt || wanted < current)
}

func expire(unit timeUnit) compiler {
	return func(env *Env, args [][]byte) Plan {
		key := args[1]
		o, problem := parseExpireOptions(args[3:])
		if problem.IsError() {
			return result(problem)
		}
		e, problem := env.parseExpiry(args[2], unit, args[0])
		switch {
		case problem.IsError():
			return result(problem)
		case o != expireOptions{}:
			return apply(func(v *View) protocol.Value {
				it, now := v.read(key), v.now(key)
				changes := it.exists && o.allow(it.expiry.deadline(now)/1000, e.deadline(now)/1000)
				if changes {
					v.do(e.change(key))
				}
				return protocol.Bool(changes)
			})
		case e.past:
			return single(e.change(key), appliedReply)
		}
		return single(e.change(key), func(a *kvv1.Answer) protocol.Value { return protocol.Bool(a.Found) })
	}
}

func persist(_ *Env, args [][]byte) Plan {
	return apply(func(v *View) protocol.Value { return protocol.Bool(v.persist(args[1])) })
}

// persist removes the TTL of a key and reports whether it had one. Otherwise it writes nothing.
func (v *View) persist(key []byte) bool {
	expires := v.read(key).expiry != expiry{}
	if expires {
		v.do(expiry{}.change(key))
	}
	return expires
}

func ttl(unit timeUnit) compiler {
	return func(env *Env, args [][]byte) Plan {
		plan := single(Probe(args[1]), func(a *kvv1.Answer) protocol.Value {
			switch {
			case !a.Found:
				return protocol.Int(-2)
			case a.ExpiresUs == 0:
				return protocol.Int(-1)
			}
			millis := int64(a.ExpiresUs / 1000)
			if !unit.absolute {
				millis = max(millis-int64(env.shardTime(a)/1000), 0)
			}
			return protocol.Int((millis + unit.millis/2) / unit.millis)
		})
		plan.readsTTL = true
		return plan
	}
}

// shardTime returns the time of the shard that gave an answer. Not every answer tells it, but the
// shard's versions never run ahead of it.
func (env *Env) shardTime(a *kvv1.Answer) uint64 {
	if a.ShardTimeUs != 0 {
		return a.ShardTimeUs
	}
	return max(uint64(env.ShardTime().UnixMicro()), a.ShardVersion)
}
