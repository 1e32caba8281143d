package command

import (
	"bytes"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

func del(_ *Env, args [][]byte) Plan {
	if len(args) == 2 {
		return single(Remove(args[1]), appliedReply)
	}
	txn := &kvv1.Txn{}
	for _, key := range args[1:] {
		txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kindDelete, Key: key, IfPresent: true})
	}
	return single(transaction(txn), func(a *kvv1.Answer) protocol.Value {
		if a.DetailDropped {
			return errResultLost
		}
		return countFound(a.Leaves)
	})
}

func exists(_ *Env, args [][]byte) Plan { return perKey(args[1:], Probe, countFound) }

func countFound[A interface{ GetFound() bool }](answers []A) protocol.Value {
	n := 0
	for _, a := range answers {
		if a.GetFound() {
			n++
		}
	}
	return protocol.Int(n)
}

func keyType(_ *Env, args [][]byte) Plan {
	return single(Probe(args[1]), func(a *kvv1.Answer) protocol.Value {
		if a.Found && a.Collection == nil {
			return protocol.Status("string")
		}
		return protocol.Status(collection.Type(a.Collection.GetType()).String())
	})
}

func copyKey(env *Env, args [][]byte) Plan {
	from, to, replace := args[1], args[2], false
	for i := 3; i < len(args); i++ {
		switch {
		case Is(args[i], "replace"):
			replace = true
		case Is(args[i], "db") && i+1 < len(args):
			i++
			db, problem := env.ParseDatabase(args[i])
			if problem.IsError() {
				return result(problem)
			}
			to = db.Store(database.Key(to))
		default:
			return result(ErrSyntax)
		}
	}
	return transfer(from, to, func(v *View) protocol.Value {
		source := v.read(from)
		copies := source.exists && (replace || !v.read(to).exists)
		if copies {
			v.copyTo(to, from)
		}
		return protocol.Bool(copies)
	})
}

func move(env *Env, args [][]byte) Plan {
	db, problem := env.ParseDatabase(args[2])
	if problem.IsError() {
		return result(problem)
	}
	from, to := args[1], db.Store(database.Key(args[1]))
	renaming := rename(true)(env, [][]byte{args[0], from, to})
	return transfer(from, to, func(v *View) protocol.Value {
		if !v.peek(from).exists {
			return protocol.Int(0)
		}
		return v.Run(&renaming)
	})
}

// transfer is the plan of a command whose destination may be in another database.
func transfer(from, to []byte, body func(*View) protocol.Value) Plan {
	if bytes.Equal(from, to) {
		return result(protocol.Errorf("ERR source and destination objects are the same"))
	}
	return Plan{Apply: body, keys: [][]byte{from, to}}
}
