package command

import (
	"bytes"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file lists the commands on several collections, and has those that move or pop elements.

func multiKeyCommands() []*Command {
	all := []*Command{
		{Signature{"lmove", 5, Writes, 1, 2, 1}, lmove},
		{Signature{"rpoplpush", 3, Writes, 1, 2, 1}, rpoplpush},
		{Signature{"smove", 4, Writes, 1, 2, 1}, smove},
		{Signature{"lmpop", -4, Writes | CountedFirst, 0, 0, 0}, popFirst(listPops)},
		{Signature{"zmpop", -4, Writes | CountedFirst, 0, 0, 0}, popFirst(sortedSetPops)},
		{Signature{"zrangestore", -5, Writes, 1, 2, 1}, zrangestore},
		{Signature{"sintercard", -3, Reads | CountedFirst, 0, 0, 0}, algebra{operator: intersection, counts: true}.compile},
		{Signature{"zintercard", -3, Reads | CountedFirst, 0, 0, 0}, algebra{operator: intersection, counts: true, sorted: true}.compile},
	}
	for _, op := range []string{union, intersection, difference} {
		all = append(all,
			&Command{Signature{"s" + op, -2, Reads, 1, -1, 1}, algebra{operator: op}.compile},
			&Command{Signature{"s" + op + "store", -3, Writes, 1, -1, 1}, algebra{operator: op, stores: true}.compile},
			&Command{Signature{"z" + op, -3, Reads | CountedFirst, 0, 0, 0}, algebra{operator: op, sorted: true}.compile},
			&Command{Signature{"z" + op + "store", -4, Writes | Counted, 1, 1, 1}, algebra{operator: op, sorted: true, stores: true}.compile})
	}
	return all
}

// The commands for each end of a collection.
var (
	listPops      = map[string]string{"left": "lpop", "right": "rpop"}
	listPushes    = map[string]string{"left": "lpush", "right": "rpush"}
	sortedSetPops = map[string]string{"min": "zpopmin", "max": "zpopmax"}
)

var errNumKeys = protocol.Errorf("ERR numkeys should be greater than 0")

func movePlan(run func(*View) protocol.Value) Plan { return Plan{Apply: run, moves: true} }

func lmove(_ *Env, args [][]byte) Plan {
	pop, push := listPops[lower(args[3])], listPushes[lower(args[4])]
	if pop == "" || push == "" {
		return result(ErrSyntax)
	}
	return moveElement(args[1], args[2], pop, push)
}

func rpoplpush(_ *Env, args [][]byte) Plan { return moveElement(args[1], args[2], "rpop", "lpush") }

func moveElement(from, to []byte, pop, push string) Plan {
	end := []byte("0")
	if pop == "rpop" {
		end = []byte("-1")
	}
	return movePlan(func(v *View) protocol.Value {
		element := v.call("lindex", from, end)
		if element.Kind != protocol.KindBulk {
			return element
		}
		// Pushing first keeps the TTL of a list that is rotated, and leaves the source alone after an error.
		if reply := v.send(push, to, element.Text); reply.IsError() {
			return reply
		}
		v.send(pop, from)
		return element
	})
}

func smove(_ *Env, args [][]byte) Plan {
	from, to, member := args[1], args[2], args[3]
	return movePlan(func(v *View) protocol.Value {
		if !v.peek(from).exists {
			return protocol.Int(0)
		}
		if reply := v.send("scard", to); reply.IsError() {
			return reply
		}
		if bytes.Equal(from, to) {
			return v.call("sismember", from, member)
		}
		removed := v.call("srem", from, member)
		if removed.Int == 1 {
			v.send("sadd", to, member)
		}
		return removed
	})
}

// popFirst is LMPOP or ZMPOP.
func popFirst(pops map[string]string) compiler {
	return func(_ *Env, args [][]byte) Plan {
		n, valid := protocol.ParseInt(args[1])
		switch {
		case !valid || n < 1:
			return result(errNumKeys)
		case n > int64(len(args)-3) || pops[lower(args[2+n])] == "":
			return result(ErrSyntax)
		}
		keys, pop, options, count := args[2:2+n], pops[lower(args[2+n])], args[3+n:], int64(1)
		if len(options) >= 2 && Is(options[0], "count") {
			if count, valid = protocol.ParseInt(options[1]); !valid || count < 1 {
				return result(protocol.Errorf("ERR count should be greater than 0"))
			}
			options = options[2:]
		}
		if len(options) > 0 {
			return result(ErrSyntax)
		}
		if n == 1 { // it needs no view, and so cannot lose a race
			return single(OnCollection(keys[0], collection.NewCommand(pop, decimal(count))), func(a *kvv1.Answer) protocol.Value {
				return poppedFrom(keys[0], CollectionReply(a))
			})
		}
		return apply(func(v *View) protocol.Value {
			for _, key := range keys {
				if reply := poppedFrom(key, v.call(pop, key, decimal(count))); reply.Kind != protocol.KindNullArray {
					return reply
				}
			}
			return protocol.NullArray
		})
	}
}

func poppedFrom(key []byte, popped protocol.Value) protocol.Value {
	switch {
	case popped.IsError():
		return popped
	case popped.Len() == 0:
		return protocol.NullArray
	case popped.Kind == protocol.KindPairs:
		popped.Kind = protocol.KindNestedPairs
	}
	return protocol.Array(protocol.Bulk(database.Key(key)), popped)
}
