package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

// assumedElementBytes stands for the size of an element, because a collection records only their number.
const assumedElementBytes = 64

// memoryUsage estimates the size of a key. asynq cannot inspect a queue without it.
func memoryUsage(_ *Env, args [][]byte) Plan {
	if !Is(args[1], "usage") {
		return result(protocol.Errorf("UNSUPPORTED Ringfort supports only MEMORY USAGE"))
	}
	for option := range slices.Chunk(args[3:], 2) {
		if len(option) != 2 || !Is(option[0], "samples") {
			return result(ErrSyntax)
		}
		if _, valid := protocol.ParseInt(option[1]); !valid {
			return result(ErrNotInteger)
		}
	}
	key := args[2]
	return single(&kvv1.Operation{Kind: kindGet, Key: key, AnyType: true}, func(a *kvv1.Answer) protocol.Value {
		if !a.Found {
			return protocol.Null
		}
		return protocol.Int(len(key) + len(a.Value) + assumedElementBytes*int(a.Collection.GetElements()))
	})
}
