package executor

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/leadersearch"
)

// popTimeout is how long a pop in doubt is retried. It covers the restart of a machine. A longer one would cost
// disk space, because a shard may keep a large reply until its request ID expires.
const popTimeout = 5 * time.Minute

var errAbandoned = kverr.New(kverr.Unavailable, "the client closed the connection before its elements were removed; keep it open until the reply arrives")

// extendForPops gives the batch time for another attempt while a pop is in doubt (X5). A client can find out
// what became of other writes, but a popped element exists only in the reply that the shard has kept.
func (l *lane) extendForPops() {
	for i, p := range l.pending[:l.batch] {
		if p.InDoubt && Pops(l.ops[i]) {
			l.until = time.Now().Add(min(Timeout, popTimeout-time.Since(l.began)))
			if time.Now().After(l.deadline) {
				l.numbers.setAside(l.ids)
			}
			return
		}
	}
}

// dropAbandonedPops takes the pops out of the batch if no client would receive their elements (X6). It returns
// an error if the time of the other writes is over, which only the pops had extended.
func (l *lane) dropAbandonedPops() error {
	if l.mode.Abandoned == nil || !slices.ContainsFunc(l.ops[:l.batch], Pops) || !l.mode.Abandoned() {
		return nil
	}
	kept := 0
	for i, p := range l.pending[:l.batch] {
		if Pops(l.ops[i]) {
			p.Last = failure(errAbandoned)
			l.finish(p)
			continue
		}
		l.ops[kept], l.pending[kept] = l.ops[i], p
		kept++
	}
	l.ops, l.pending = slices.Delete(l.ops, kept, l.batch), slices.Delete(l.pending, kept, l.batch)
	l.batch, l.until = kept, l.deadline
	if time.Now().After(l.deadline) {
		return leadersearch.ErrTooLate
	}
	return nil
}

// settleRemovals notes what the batch has removed, and marks the refused writes that save such elements as
// prepaid (AD8). It returns their positions. A write that a later one has overtaken stays refused (X2).
func (l *lane) settleRemovals(ctx context.Context, answers []*kvv1.Answer) map[int]bool {
	ledger := l.opts.Removals
	if ledger == nil || !isWrite(l.ops[0]) {
		return nil
	}
	user := access.From(ctx).Name()
	var positions []int
	var refused []*kvv1.Operation
	for i, a := range answers {
		if a.Error == nil {
			ledger.Note(user, l.ops[i], a)
		}
		if kindOf(a).Decided() {
			positions, refused = nil, nil
		} else if kindOf(a) == kverr.NoSpace && !l.ops[i].Prepaid {
			positions, refused = append(positions, i), append(refused, l.ops[i])
		}
	}
	if len(refused) == 0 {
		return nil
	}
	prepaid := make(map[int]bool)
	for n, paid := range ledger.Claim(ctx, user, refused) {
		if i := positions[n]; paid {
			prepaid[i] = true
			l.ops[i] = proto.CloneOf(l.ops[i]) // an earlier attempt may still be reading it
			l.ops[i].Prepaid = true
			answers[i] = proto.CloneOf(answers[i])
			answers[i].Error.RetryAfterUs = 0
		}
	}
	return prepaid
}

// Pops reports whether an operation may remove elements for its caller.
// It counts every removal in a transaction, because scripts also pop by reading and then removing.
func Pops(op *kvv1.Operation) bool {
	if op.Kind == kvv1.OperationKind_OPERATION_KIND_COLLECTION {
		return collection.FlagsOf(op.Value)&collection.Pops != 0
	}
	return op.Txn != nil && (removesElements(op.Txn.Then) || removesElements(op.Txn.Otherwise))
}

// removesElements includes draining a collection by reading it and then deleting its key.
func removesElements(leaves []*kvv1.Leaf) bool {
	read := make(map[string]bool)
	for _, l := range leaves {
		switch l.GetKind() {
		case kvv1.OperationKind_OPERATION_KIND_DELETE:
			if read[string(l.Key)] {
				return true
			}
		case kvv1.OperationKind_OPERATION_KIND_COLLECTION:
			switch spec := collection.SpecOf(l.Value); {
			case spec == nil, spec == collection.RenameFrom:
			case spec.Flags&collection.Removes != 0:
				return true
			case spec.Type != collection.None && !spec.Writes():
				read[string(l.Key)] = true
			}
		}
	}
	return false
}

// AuthorizeWait checks that the caller may read the keys of a blocking command, and change them if it pops.
// Only a refusal is audited, since the operation that ends the wait is authorized as usual.
func (e *Executor) AuthorizeWait(ctx context.Context, keys [][]byte, pops bool) error {
	err := e.Authorize(ctx, "wait", access.Keys)
	for _, key := range keys {
		if err == nil && !e.opts.Guard.Grants(ctx, access.Read, key) {
			err = e.opts.Guard.AuthorizeKey(ctx, kvserver.VerbGet, key)
		}
		if err == nil && pops && !e.opts.Guard.Grants(ctx, access.Write, key) {
			err = e.opts.Guard.AuthorizeKey(ctx, kvserver.VerbDelete, key)
		}
	}
	return err
}
