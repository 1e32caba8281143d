package command

import (
	"math"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/text/redisnum"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// Blocking is a command that can wait. Its plan, which transactions and scripts use, never does.
type Blocking struct {
	Command
	// Parse returns a valid request's wait, or an error reply.
	Parse waitParser
}

type waitParser = func(env *Env, args [][]byte) (*Wait, protocol.Value)

// Wait is a parsed blocking command. Its plans reply with a null if they find nothing.
type Wait struct {
	Keys    [][]byte // that it waits for, by priority
	Type    collection.Type
	Count   int64         // of the elements that it pops
	Timeout time.Duration // 0 for none, or NoWait
	// Prepare, if set, returns a plan that must succeed before the wait begins.
	Prepare func() Plan
	// Try returns the plan for when one of Keys is ready, and the keys that it uses.
	Try func(key []byte) (Plan, [][]byte)
	// Now returns the plan that does not wait.
	Now func() Plan
	// GroupRead is set for XREADGROUP.
	GroupRead *GroupRead
}

// IsPlain reports whether the command runs as the plan Now even outside a transaction.
func (w *Wait) IsPlain() bool { return w.Timeout == NoWait && (w.GroupRead == nil || len(w.Keys) == 1) }

// NoWait is the timeout of XREAD and XREADGROUP without BLOCK.
const NoWait time.Duration = -1

// BlockingCommands lists the commands that can wait.
var BlockingCommands = []*Blocking{
	blocking(Signature{"blpop", -3, Writes, 1, -2, 1}, blockingPop("lpop")),
	blocking(Signature{"brpop", -3, Writes, 1, -2, 1}, blockingPop("rpop")),
	blocking(Signature{"bzpopmin", -3, Writes, 1, -2, 1}, blockingPop("zpopmin")),
	blocking(Signature{"bzpopmax", -3, Writes, 1, -2, 1}, blockingPop("zpopmax")),
	blocking(Signature{"blmove", 6, Writes, 1, 2, 1}, blockingMove(lmove)),
	blocking(Signature{"brpoplpush", 4, Writes, 1, 2, 1}, blockingMove(rpoplpush)),
	blocking(Signature{Name: "blmpop", Arity: -5, Flags: Writes | Counted}, blockingPopFirst(collection.List, popFirst(listPops))),
	blocking(Signature{Name: "bzmpop", Arity: -5, Flags: Writes | Counted}, blockingPopFirst(collection.SortedSet, popFirst(sortedSetPops))),
	blocking(Signature{Name: "xread", Arity: -4, Flags: Reads | Streams}, parseXRead),
	blocking(Signature{Name: "xreadgroup", Arity: -7, Flags: Writes | Streams}, parseXReadGroup),
}

func blocking(s Signature, parse waitParser) *Blocking {
	b := &Blocking{Command: Command{Signature: s}}
	b.Parse = func(env *Env, args [][]byte) (*Wait, protocol.Value) {
		for _, key := range s.Keys(args) {
			if problem := CheckKey(key); problem.IsError() {
				return nil, problem
			}
		}
		return parse(env, args)
	}
	b.Compile = func(env *Env, args [][]byte) Plan {
		w, problem := b.Parse(env, args)
		if problem.IsError() {
			return result(problem)
		}
		return w.Now()
	}
	return b
}

// FoundNothing reports whether a reply is a null of either kind.
func FoundNothing(reply protocol.Value) bool {
	return reply.Kind == protocol.KindNull || reply.Kind == protocol.KindNullArray
}

func parseTimeout(seconds []byte) (time.Duration, protocol.Value) {
	n, valid := redisnum.ParseDouble(seconds)
	if !valid {
		return 0, protocol.Errorf("ERR timeout is not a float or out of range")
	}
	return timeoutOf(math.Ceil(n * 1000))
}

func timeoutOf(millis float64) (time.Duration, protocol.Value) {
	switch {
	case millis < 0:
		return 0, protocol.Errorf("ERR timeout is negative")
	case millis >= math.MaxInt64:
		return 0, protocol.Errorf("ERR timeout is out of range")
	case millis >= float64(math.MaxInt64/time.Millisecond): // centuries
		return 0, protocol.Null
	}
	return time.Duration(millis) * time.Millisecond, protocol.Null
}

func blockingPop(name string) waitParser {
	cmd := collection.NewCommand(name)
	return func(_ *Env, args [][]byte) (w *Wait, problem protocol.Value) {
		w = &Wait{Keys: args[1 : len(args)-1], Type: cmd.Spec.Type, Count: 1}
		w.Try = func(key []byte) (Plan, [][]byte) {
			return single(OnCollection(key, cmd), func(a *kvv1.Answer) protocol.Value { return withKey(key, CollectionReply(a)) }), [][]byte{key}
		}
		w.Now = func() Plan { return apply(w.tryEach) }
		w.Timeout, problem = parseTimeout(args[len(args)-1])
		return w, problem
	}
}

func (w *Wait) tryEach(v *View) protocol.Value {
	for _, key := range w.Keys {
		plan, _ := w.Try(key)
		if reply := v.Run(&plan); !FoundNothing(reply) {
			return reply
		}
	}
	return protocol.NullArray
}

// withKey turns the reply of a pop into that of its blocking form.
func withKey(key []byte, popped protocol.Value) protocol.Value {
	switch name := protocol.Bulk(database.Key(key)); {
	case popped.IsError():
		return popped
	case popped.Kind == protocol.KindBulk:
		return protocol.Array(name, popped)
	case popped.Len() == 2:
		return protocol.Array(name, popped.Item(0), popped.Item(1))
	}
	return protocol.NullArray
}

func blockingMove(move compiler) waitParser {
	return func(env *Env, args [][]byte) (w *Wait, problem protocol.Value) {
		plan := move(env, args[:len(args)-1])
		if plan.Result.IsError() {
			return nil, plan.Result
		}
		w = &Wait{Keys: args[1:2], Type: collection.List, Count: 1, Now: func() Plan { return plan }}
		w.Try = func([]byte) (Plan, [][]byte) { return move(env, args[:len(args)-1]), args[1:3] }
		w.Timeout, problem = parseTimeout(args[len(args)-1])
		return w, problem
	}
}

// blockingPopFirst is BLMPOP or BZMPOP, whose arguments after the timeout are those of pop.
func blockingPopFirst(t collection.Type, pop compiler) waitParser {
	return func(env *Env, args [][]byte) (w *Wait, problem protocol.Value) {
		plan := pop(env, args[1:])
		if plan.Result.IsError() {
			return nil, plan.Result
		}
		n, _ := protocol.ParseInt(args[2])
		w = &Wait{Keys: args[3 : 3+n], Type: t, Count: 1, Now: func() Plan { return plan }}
		options := args[3+n:]
		if len(options) > 1 {
			w.Count, _ = protocol.ParseInt(options[2])
		}
		w.Try = func(key []byte) (Plan, [][]byte) {
			return pop(env, slices.Concat([][]byte{args[0], decimal(1), key}, options)), [][]byte{key}
		}
		w.Timeout, problem = parseTimeout(args[1])
		return w, problem
	}
}
