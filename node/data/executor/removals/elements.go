package removals

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
)

// This file finds the elements that an operation removes or adds.

// maxElements bounds the elements of one operation that count.
const maxElements = 1024

// idFields name the ID in a job of Celery and of Sidekiq. Their workers wrap or change a job before they save it.
var idFields = [][]byte{[]byte(`"delivery_tag":`), []byte(`"jid":`)}

// digestOf is the same on every node. It covers the ID of a job, or else the whole element.
func digestOf(user string, element []byte) uint64 {
	seed := xxhash.Sum64String(user)
	for _, field := range idFields {
		_, rest, _ := bytes.Cut(element, field)
		rest, isString := bytes.CutPrefix(bytes.TrimLeft(rest, " "), []byte(`"`))
		if id, _, closed := bytes.Cut(rest, []byte(`"`)); isString && closed {
			return seed ^ xxhash.Sum64(field) ^ xxhash.Sum64(id)
		}
	}
	return seed ^ xxhash.Sum64(element)
}

// commandsOf calls f with the commands on collections that an operation has if its comparisons hold, and with
// their positions.
func commandsOf(op *kvv1.Operation, f func(i int, command []byte)) {
	if op.Kind == kvv1.OperationKind_OPERATION_KIND_COLLECTION {
		f(0, op.Value)
	}
	for i, leaf := range op.Txn.GetThen() {
		if leaf.GetKind() == kvv1.OperationKind_OPERATION_KIND_COLLECTION {
			f(i, leaf.Value)
		}
	}
}

// addedBy returns the digests of the arguments with which an operation adds to collections, and whether it
// may also remove elements.
func addedBy(user string, op *kvv1.Operation) (digests []uint64, removes bool) {
	commandsOf(op, func(_ int, command []byte) {
		flags := collection.FlagsOf(command)
		removes = removes || flags&collection.Removes != 0
		if flags&collection.Adds == 0 {
			return
		}
		cmd, err := collection.DecodeCommand(command)
		if err != nil {
			return // its shard refuses it
		}
		for _, arg := range cmd.Args[:min(len(cmd.Args), maxElements-len(digests))] {
			digests = append(digests, digestOf(user, arg))
		}
	})
	return digests, removes
}

// removedBy returns the elements that an applied operation is known to have removed.
func removedBy(op *kvv1.Operation, a *kvv1.Answer) (elements [][]byte) {
	if a.Otherwise || len(a.Leaves) != len(op.Txn.GetThen()) {
		return nil
	}
	var lastRead []byte // the key
	commandsOf(op, func(i int, command []byte) {
		switch {
		case op.Txn == nil:
			elements = appendRemoved(elements, command, a.Value, false)
		case collection.FlagsOf(command)&(collection.Adds|collection.Removes) == 0:
			lastRead = op.Txn.Then[i].Key
		default:
			elements = appendRemoved(elements, command, a.Leaves[i].Value, bytes.Equal(lastRead, op.Txn.Then[i].Key))
		}
	})
	return elements[:min(len(elements), maxElements)]
}

// appendRemoved adds the elements of one command. afterRead says that its transaction has just read the key.
func appendRemoved(elements [][]byte, command, encodedReply []byte, afterRead bool) [][]byte {
	spec := collection.SpecOf(command)
	if spec == nil || spec.Flags&collection.Removes == 0 || spec.Type == collection.Stream || spec.Type == collection.Hash {
		return elements
	}
	cmd, err := collection.DecodeCommand(command)
	if err != nil {
		return elements
	}
	reply, _ := collection.DecodeReply(encodedReply) // the commands of a script have none
	counted := func(n int) bool {
		if bytes.Equal(cmd.Expect, collection.AnySuccess) { // the script has ignored the reply
			return afterRead
		}
		return reply.Int >= int64(n) || cmd.Expect != nil && cmd.Accepts(collection.Reply{Kind: collection.KindInt, Int: int64(n)}.Encode())
	}
	switch {
	case spec.Flags&collection.Pops != 0:
		for _, item := range append(reply.Items, reply) {
			if item.Kind == collection.KindBulk {
				elements = append(elements, item.Text)
			}
		}
	case (spec.Name == "zrem" || spec.Name == "srem") && counted(len(cmd.Args)):
		elements = append(elements, cmd.Args...)
	case spec.Name == "lrem" && counted(1):
		elements = append(elements, cmd.Args[1])
	}
	return elements
}
