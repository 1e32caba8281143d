package resp

import (
	"cmp"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file handles a DEL or UNLINK that one transaction cannot hold (docs/design/ports.md).

const (
	// fewKeys fit every transaction, even if each is in another shard.
	fewKeys = 128
	// maxDeleteArgs replaces maxArgs for a delete that may be divided.
	maxDeleteArgs = 1 << 18
)

const deleteAdvice = "delete the keys in batches, or allow a DEL that is not atomic: kvctl settings set redis-divide-deletes on"

func (e *entry) deletes() bool { return e.Name == "del" || e.Name == "unlink" }

// raisedArgs is protocol.Limits.RaisedArgs. The reader does not know the command, so admit checks that.
func (c *conn) raisedArgs() int {
	if c.opts.DividesDeletes() {
		return maxDeleteArgs
	}
	return 0
}

// enqueueDelete tries a delete atomically, and acts only on its refusal, whichever limit has caused that.
func (c *conn) enqueueDelete(cmd engine.Command, keys [][]byte) {
	switch {
	case len(keys) <= fewKeys:
		c.session.Enqueue(cmd)
	case c.opts.DividesDeletes():
		cmd.IfTooLarge = func(protocol.Value) protocol.Value { return c.deleteInParts(keys) }
		c.session.Enqueue(cmd)
		c.session.Drain() // no later command may run before the parts (RP2)
	default:
		cmd.IfTooLarge = func(refusal protocol.Value) protocol.Value {
			return protocol.Errorf("%s; %s", refusal.Text, deleteAdvice)
		}
		c.session.Enqueue(cmd)
	}
}

// deleteInParts deletes each key by itself. It deletes none unless the user may delete all.
func (c *conn) deleteInParts(keys [][]byte) protocol.Value {
	if err := c.opts.Executor.AuthorizeWait(c.ctx, keys, true); err != nil {
		return command.Failure(err)
	}
	deleted := 0
	for part := range slices.Chunk(keys, txnsize.SmallParts) {
		ops := make([]*kvv1.Operation, len(part))
		for i, key := range part {
			ops[i] = command.Remove(key)
		}
		var refusal *kvv1.Error
		inDoubt := false
		for _, a := range c.opts.Executor.Do(c.ctx, ops, executor.Mode{}) {
			if a.Error == nil {
				deleted++
			} else if command.Refused(a) {
				refusal = cmp.Or(refusal, a.Error)
				inDoubt = inDoubt || a.Error.Kind == kvv1.ErrorKind_ERROR_KIND_OUTCOME_UNKNOWN
			}
		}
		switch {
		case refusal == nil:
		case deleted > 0 || inDoubt: // RP3
			return protocol.Errorf("OUTCOMEUNKNOWN %d keys were deleted, and others may remain; run the command again: %s", deleted, refusal.Message)
		default:
			return command.Failure(wire.ErrorFromProto(refusal))
		}
	}
	return protocol.Int(deleted)
}
