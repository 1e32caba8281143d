package kvop

import (
	"cmp"
	"fmt"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state"
)

const kindCollection = kvv1.OperationKind_OPERATION_KIND_COLLECTION

// IsCommand reports whether the value of an operation is a command on a collection.
func IsCommand(op *kvv1.Operation) bool {
	return op.Kind == kindCollection || op.Kind == kvv1.OperationKind_OPERATION_KIND_GET && len(op.Value) > 0 && collection.SpecOf(op.Value) != nil
}

// HasCommand reports whether an operation, or any part of its transaction, is a command on a collection.
func HasCommand(op *kvv1.Operation) bool {
	isCommand := func(l *kvv1.Leaf) bool { return l.GetKind() == kindCollection }
	return IsCommand(op) || slices.ContainsFunc(op.Txn.GetThen(), isCommand) || slices.ContainsFunc(op.Txn.GetOtherwise(), isCommand)
}

// CheckCommand refuses a command that is malformed or exceeds the limits. That of elements applies to each
// field, member and value that it adds, so those written under a higher limit remain accessible.
func (l Limits) CheckCommand(key, command []byte) error {
	largest, err := collection.Check(command)
	switch adds := collection.FlagsOf(command)&collection.Adds != 0; {
	case err != nil:
		return kverr.New(kverr.Invalid, "the value is not a command on a collection that this node supports")
	case len(command) > txnsize.MaxBulkBytes:
		return kverr.New(kverr.TooLarge, "the command has %d bytes; at most %d are allowed", len(command), txnsize.MaxBulkBytes)
	case adds && l.MaxElementBytes == 0 && largest > l.MaxValueBytes:
		return kverr.New(kverr.TooLarge, "an element has %d bytes; at most %d are allowed (--max-value-bytes)", largest, l.MaxValueBytes)
	case adds && largest > collection.MaxElementBytes:
		return kverr.New(kverr.TooLarge, "an element has %d bytes; at most %d are allowed", largest, collection.MaxElementBytes)
	case adds && largest > l.elementLimit() && !collection.IsPatch(command): // a smaller node can restore any backup
		return kverr.New(kverr.TooLarge, "an element has %d bytes; this node's --max-client-memory allows %d", largest, l.MaxElementBytes)
	case adds && len(database.Key(key)) > l.MaxKeyBytes:
		return kverr.New(kverr.TooLarge, "the key has %d bytes; at most %d are allowed", len(database.Key(key)), l.MaxKeyBytes)
	}
	return nil
}

func (l Limits) elementLimit() int { return cmp.Or(l.MaxElementBytes, l.MaxValueBytes) }

// moveCheck lets a branch of a transaction move elements that were stored before the size limit was
// lowered. They would otherwise block their queue.
type moveCheck struct {
	branch    []*kvv1.Leaf
	witnesses collection.Witnesses // nil until a command is large
}

// limitsFor returns the limits that apply to a command of the branch.
func (m *moveCheck) limitsFor(l Limits, command *kvv1.Leaf) Limits {
	if len(command.Value) <= l.elementLimit() {
		return l
	}
	if m.witnesses == nil {
		m.witnesses = make(collection.Witnesses)
		for _, leaf := range m.branch {
			if leaf.GetKind() == kindCollection {
				m.witnesses.Add(leaf.Value)
			}
		}
	}
	if m.witnesses.Cover(command.Value, l.elementLimit()) {
		l.MaxElementBytes = collection.MaxElementBytes
	}
	return l
}

// Describe returns the public part of a collection's head. That of a damaged head is empty, so the key is
// still not taken for a string.
func Describe(head []byte) *kvv1.Collection {
	h, _ := collection.DecodeHead(head)
	return &kvv1.Collection{Type: kvv1.CollectionType(h.Type), Elements: uint64(h.Count)}
}

// NotAString is the error for a request that needs the value of a key which holds a collection.
func NotAString(key []byte, c *kvv1.Collection) *kverr.Error {
	if name, is := database.NamespaceOf(key); is {
		return kverr.New(kverr.WrongType, "the key holds etcd namespace %s, not a string; read it through etcd's protocol", name)
	}
	return kverr.New(kverr.WrongType, "the key %.64q "+notAString, database.Key(key), collection.Type(c.Type))
}

const notAString = "holds a Redis %v, not a string; read it through the Redis port"

// reason describes the verdict of a refused write.
func reason(r *state.Result, op *state.Op) string {
	if r.Verdict == state.OverBudget && collection.FlagsOf(op.Value)&collection.Adds != 0 {
		if largest, _ := collection.Check(op.Value); largest > collection.MaxNameBytes { // it was checked before
			return fmt.Sprintf("the command is too large with its argument of %d bytes (%s)", largest, collection.ElementLimits)
		}
	}
	if d := r.Detail; r.Verdict == state.WrongType && d != nil && d.Number != 0 {
		return fmt.Sprintf("the key "+notAString, collection.Type(d.Number))
	}
	if r.Detail != nil && r.Detail.Incomplete {
		return wire.ErrIncompleteCollection.Error()
	}
	return r.Verdict.String()
}
