package command

import (
	"math"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/text/redisnum"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// incrBy adds its argument, or 1 if it has none, with the given sign.
func incrBy(sign int64) compiler {
	return func(_ *Env, args [][]byte) Plan {
		amount, valid := int64(1), true
		if len(args) > 2 {
			amount, valid = protocol.ParseInt(args[2])
		}
		switch {
		case !valid:
			return result(ErrNotInteger)
		case sign < 0 && amount == math.MinInt64:
			return result(protocol.Errorf("ERR decrement would overflow"))
		}
		return single(&kvv1.Operation{Kind: kindAdd, Key: args[1], Delta: sign * amount}, counterReply)
	}
}

func counterReply(a *kvv1.Answer) protocol.Value { return protocol.Int(a.Counter) }

func incrByFloat(_ *Env, args [][]byte) Plan {
	return onStrings(args[1:2], func(v *View) protocol.Value {
		text := []byte("0")
		if e := v.read(args[1]); e.exists {
			text = e.value
		}
		sum, increment := redisnum.ParseLongDouble(text), redisnum.ParseLongDouble(args[2])
		if sum == nil || increment == nil {
			return protocol.Errorf("ERR value is not a valid float")
		}
		value, finite := redisnum.AddLongDoubles(sum, increment)
		if !finite {
			return protocol.Errorf("ERR increment would produce NaN or Infinity")
		}
		v.update(args[1], value)
		return protocol.Bulk(value)
	})
}
