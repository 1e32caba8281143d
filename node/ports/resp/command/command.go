package command

import (
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Flags describe a command.
type Flags uint8

// The flags.
const (
	Reads        Flags = 1 << iota // it reads keys and writes none
	Writes                         // it may write keys
	Counted                        // its third argument is the number of keys, which follow
	CountedFirst                   // likewise, but its second argument
	Streams                        // its keys are the first half of the arguments after STREAMS
	DeclaresKeys                   // it need not use its keys, so an invalid one is refused only when it is used
)

// Signature is what COMMAND reports, and what clients route by.
type Signature struct {
	Name string
	// Arity counts the name too. A negative number is a minimum.
	Arity int
	Flags Flags
	// The positions of the keys. LastKey is -1 for the last argument; FirstKey is 0 if there are none.
	FirstKey, LastKey, KeyStep int
}

// Accepts reports whether a request may have n arguments.
func (s *Signature) Accepts(n int) bool { return n == s.Arity || s.Arity < 0 && n >= -s.Arity }

// Keys returns the keys of a request with a valid arity.
func (s *Signature) Keys(args [][]byte) [][]byte {
	if s.Flags&(Counted|CountedFirst) != 0 {
		return s.countedKeys(args)
	}
	switch {
	case s.Flags&Streams != 0:
		return streamKeys(args)
	case s.FirstKey == 0:
		return nil
	case s.LastKey > 0:
		return args[s.FirstKey : s.LastKey+1]
	case s.KeyStep == 1:
		return args[s.FirstKey : len(args)+s.LastKey+1]
	}
	var keys [][]byte
	for i := s.FirstKey; i < len(args); i += s.KeyStep {
		keys = append(keys, args[i])
	}
	return keys
}

func (s *Signature) countedKeys(args [][]byte) [][]byte {
	rest := args[2:]
	if s.Flags&CountedFirst != 0 {
		rest = args[1:]
	}
	switch n, valid := protocol.ParseInt(rest[0]); {
	case !valid || n < 0 || n >= int64(len(rest)):
		return nil
	case s.FirstKey != 0: // a destination
		return slices.Concat(args[1:2], rest[1:1+n])
	default:
		return rest[1 : 1+n]
	}
}

// Command is a command that can run in a transaction.
type Command struct {
	Signature
	Compile func(env *Env, args [][]byte) Plan
}

// Env is what commands need to know about the node.
type Env struct {
	// Now is the node's own clock. It only bounds the times that commands accept.
	Now func() time.Time
	// ShardTime estimates shard time where no answer of a shard tells it.
	ShardTime     func() time.Time
	MaxValueBytes func() int
	// Random returns a different seed each time.
	Random func() uint64
	// Database is that of the connection. It can change after Compile has returned.
	Database database.Number
	// UserMemory, if set, is the share of the connection's user.
	UserMemory *clientmem.Pool
	// Usage, if set, has the rate limits of that user.
	Usage *userlimit.User
	// OneSlot confines each script to one slot.
	OneSlot bool
	// CheckDatabases, if set, returns an error reply if the connection can use only database 0.
	CheckDatabases func() protocol.Value
	// Survey serves the commands of a script that read the keyspace without naming keys, such as SCAN.
	Survey func(ctx context.Context, v *View, args [][]byte) protocol.Value
}

// Plan says how to run a command. It has either Ops, or Apply, or only a Result.
type Plan struct {
	// Ops are one write or any number of reads. Finish turns their answers into the reply.
	Ops   []*kvv1.Operation
	reply func([]*kvv1.Answer) protocol.Value
	// Apply runs the command on a view of its keys. It may be called again with a newer view.
	Apply        func(*View) protocol.Value
	Result       protocol.Value
	keys         [][]byte // see Keys
	readsTTL     bool     // its read depends on more than the type of a collection
	moves        bool
	seesRefusals bool // reply also gets the answers that are errors
}

// Moves reports whether the plan only moves an element between collections, so a lost reply loses no data.
func (p *Plan) Moves() bool { return p.moves }

// Keys returns the keys that the plan uses, given those of its request. They differ if it names a database,
// or declares an invalid key.
func (p *Plan) Keys(named [][]byte) [][]byte {
	if p.keys != nil {
		return p.keys
	}
	return named
}

// Plan compiles a request with a valid arity.
func (c *Command) Plan(env *Env, args [][]byte) Plan {
	keys := c.Keys(args)
	invalid := slices.IndexFunc(keys, isInvalidKey)
	if invalid < 0 {
		return c.Compile(env, args)
	}
	if c.Flags&DeclaresKeys == 0 {
		return result(CheckKey(keys[invalid]))
	}
	plan := c.Compile(env, args)
	plan.keys = slices.DeleteFunc(slices.Clone(keys), isInvalidKey)
	return plan
}

func isInvalidKey(key []byte) bool { return CheckKey(key).IsError() }

// CheckKey returns an error reply for a key that cannot be stored, and null otherwise.
func CheckKey(key []byte) protocol.Value {
	if key = database.Key(key); len(key) == 0 || len(key) > state.MaxKeyBytes {
		return protocol.Errorf("ERR a key must have 1 to %d bytes, not %d", state.MaxKeyBytes, len(key))
	}
	return protocol.Null
}

// Finish returns the reply for the answers to p.Ops, or the result if there are none.
func (p *Plan) Finish(answers []*kvv1.Answer) protocol.Value {
	if p.Ops == nil {
		return p.Result
	}
	if i := slices.IndexFunc(answers, Refused); i >= 0 && !p.seesRefusals {
		return failure(answers[i].Error)
	}
	return p.reply(answers)
}

// Writes reports whether p.Ops are writes.
func (p *Plan) Writes() bool { return len(p.Ops) > 0 && p.Ops[0].Kind != kindGet }

// OneSlot reports whether all keys share a slot.
func OneSlot(keys [][]byte) bool {
	if len(keys) < 2 {
		return true
	}
	slot := shardmap.SlotOf(keys[0])
	return !slices.ContainsFunc(keys[1:], func(key []byte) bool { return shardmap.SlotOf(key) != slot })
}

func result(v protocol.Value) Plan { return Plan{Result: v} }

func apply(f func(*View) protocol.Value) Plan { return Plan{Apply: f} }

// single is a plan with one operation.
func single(op *kvv1.Operation, reply func(*kvv1.Answer) protocol.Value) Plan {
	return Plan{Ops: []*kvv1.Operation{op}, reply: func(answers []*kvv1.Answer) protocol.Value { return reply(answers[0]) }}
}

// perKey is a plan with one read for each key.
func perKey(keys [][]byte, op func(key []byte) *kvv1.Operation, reply func([]*kvv1.Answer) protocol.Value) Plan {
	ops := make([]*kvv1.Operation, len(keys))
	for i, key := range keys {
		ops[i] = op(key)
	}
	return Plan{Ops: ops, reply: reply}
}
