package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file makes plans of the commands of package collection, which have one key each.

const kindCollection = kvv1.OperationKind_OPERATION_KIND_COLLECTION

// Collections returns the commands on hashes, lists, sets, sorted sets and streams.
func Collections() (all []*Command) {
	for _, spec := range collection.Specs {
		flags := Reads
		if spec.Writes() {
			flags = Writes
		}
		if spec.OnMetadata() {
			all = append(all, groupCommand(spec, flags))
			continue
		}
		all = append(all, oneKey(spec.Name, spec.Arity, flags, func(env *Env, args [][]byte) Plan {
			return planCollection(env, args[1], &collection.Command{Spec: spec, Args: args[2:]})
		}))
	}
	return append(all, multiKeyCommands()...)
}

func planCollection(env *Env, key []byte, cmd *collection.Command) Plan {
	switch {
	case cmd.Spec.Flags&collection.Random != 0:
		cmd.Seed = env.Random()
	case cmd.Spec.Flags&collection.Scans != 0:
		return planScan(key, cmd)
	}
	return single(OnCollection(key, cmd), CollectionReply)
}

// planScan filters each page on this node, because the time that a pattern takes is not part of the budget.
func planScan(key []byte, cmd *collection.Command) Plan {
	match, problem, width := glob.All, protocol.Null, 2
	skipsEmpty := false // in Redis, * matches an empty name, but ** does not
	for option := range slices.Chunk(cmd.Args[1:], 2) {
		if len(option) == 2 && Is(option[0], "match") {
			match, problem = glob.Parse(option[1])
			skipsEmpty = len(option[1]) > 1
		}
	}
	if problem.IsError() {
		return result(problem)
	}
	if cmd.Spec.Type == collection.Set {
		width = 1
	}
	return single(OnCollection(key, cmd), func(a *kvv1.Answer) protocol.Value {
		reply := CollectionReply(a)
		if reply.IsError() || match == glob.All && !skipsEmpty {
			return reply
		}
		return protocol.Array(reply.Item(0), reply.Item(1).Filter(width, func(name protocol.Value) bool {
			return match.Matches(string(name.Text)) && (len(name.Text) > 0 || !skipsEmpty)
		}))
	})
}

// OnCollection returns the operation that runs a command. It is a get unless the command writes.
func OnCollection(key []byte, cmd *collection.Command) *kvv1.Operation {
	op := &kvv1.Operation{Kind: kindGet, Key: key, Value: cmd.Encode()}
	if cmd.Spec.Writes() {
		op.Kind = kindCollection
	}
	return op
}

// CollectionReply returns the reply in a successful answer to OnCollection. An aggregate is packed.
func CollectionReply(a *kvv1.Answer) protocol.Value {
	if a.DetailDropped {
		return errResultLost
	}
	reply, err := protocol.Packed(a.Value)
	if err != nil {
		return Failure(err)
	}
	return reply
}
