package command

import (
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// assumedElementBytes stands for the size of an element where none can be sampled.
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
	return apply(func(v *View) protocol.Value {
		switch it := v.peek(key); {
		case !it.exists:
			return protocol.Null
		case it.isString():
			return protocol.Int(len(key) + len(it.value))
		}
		size, err := v.usageOf(v.byKey[string(key)])
		if err != nil {
			v.Abort(Failure(err))
			return v.aborted
		}
		return protocol.Int(int64(len(key)) + size)
	})
}

// usageOf estimates the size of a collection. The commit does not check the result, so a script can inspect
// a busy queue. Unless the view has changes, the shard takes the samples.
func (v *View) usageOf(e *entry) (int64, error) {
	if err := v.open(e); err != nil {
		return 0, err
	}
	var reply collection.Reply
	var err error
	if cmd := collection.UsageCommand(); v.journal.changed || e.elements.Head().Inline() {
		reply, _, err = e.elements.Clone().Run(cmd, e.now, new(collection.Cost))
	} else {
		reply, err = v.replyIn(v.fetch(OnCollection(e.key, cmd))[0])
	}
	if errors.Is(err, collection.ErrInconsistent) && v.torn || errors.Is(err, collection.ErrUnindexed) {
		return assumedElementBytes * int64(e.describe().GetElements()), nil
	}
	return reply.Int, err
}
