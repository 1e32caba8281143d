package kvserver

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file admits commands on collections, and answers the reads that meet one.

const kindCollection = kvv1.OperationKind_OPERATION_KIND_COLLECTION

// replyShare bounds a reply by the size of the client memory, because it is built before it is charged.
const replyShare = 8

// largestMovable returns the size of the largest element for whose move a node has the memory. A view gets a
// quarter of that, and is charged for nine copies and for the small elements that it reads ahead.
func largestMovable(clientMemory int64) int {
	const viewShare, copies, readAhead = 4, 9, 1 << 20
	return int(min((clientMemory/viewShare-readAhead)/copies, collection.MaxElementBytes))
}

// ElementLimit returns the size of the largest element that a node accepts, or 0 if max-value-bytes applies.
func ElementLimit(maxValueBytes int, clientMemory int64) int {
	if maxValueBytes < collection.NewestRules.ValueLimitFor(collection.MaxElementBytes) {
		return 0
	}
	return max(maxValueBytes, largestMovable(clientMemory))
}

// withElementLimit adds the limit of elements, unless max-value-bytes applies to them.
func (s *Server) withElementLimit(l kvop.Limits) kvop.Limits {
	l.MaxElementBytes = ElementLimit(l.MaxValueBytes, s.memory.Limit())
	return l
}

// checkCommand refuses a command on a collection that is invalid or too large.
func checkCommand(op *kvv1.Operation, limits kvop.Limits) error {
	switch {
	case isRead(op) && (verbOfCommand(op.Value) != VerbGet || op.KeysOnly || op.WantLease):
		return kverr.New(kverr.Invalid, "a get can only run a command that reads, and not with keys_only or want_lease")
	case kvop.IsCommand(op):
		return limits.CheckCommand(op.Key, op.Value)
	}
	return nil
}

func verbOfCommand(command []byte) Verb {
	switch flags := collection.FlagsOf(command); {
	case flags&collection.Adds != 0:
		return VerbPut
	case flags&collection.Removes != 0:
		return VerbDelete
	}
	return VerbGet
}

// authorizeCommand always asks for permission to read, because replies reveal what the collection holds.
func (s *Server) authorizeCommand(ctx context.Context, key, command []byte) error {
	verb := verbOfCommand(command)
	return s.authorize(ctx, verb, key, verb != VerbGet)
}

// returnedElements is ReturnedValues for a command. The budget bounds a reply with any number of elements.
func returnedElements(command []byte) int {
	return collection.MaxReturned(command, collection.MaxBytes/defaultValueBytes)
}

// typeProblem returns the refusal of a read that has run a command or found a collection, or nil.
func (b *readBatch) typeProblem(a *kvv1.Answer, key []byte, v *replica.Value, anyType bool) *kvv1.Error {
	switch {
	case v.Omitted, v.Verdict == state.Applied:
	case v.Incomplete:
		return b.server.failure(b.shard, kverr.New(kverr.WrongType, "%w", wire.ErrIncompleteCollection))
	case v.Verdict != 0:
		return b.server.failure(b.shard, kverr.New(v.Verdict.Kind(), "%v", v.Verdict))
	case v.Collection:
		if a.Collection = kvop.Describe(v.Data); !anyType {
			return b.server.failure(b.shard, kvop.NotAString(key, a.Collection))
		}
	}
	return nil
}
