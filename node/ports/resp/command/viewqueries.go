package command

import (
	"bytes"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/collection"
)

// This file lets a view that has only read be confirmed by reads, which need no log entry (RP7). A query is a
// command on a collection that only reads.

// Queries returns the view's queries as reads, in order. It returns false if a command has tried to write,
// even without effect, since only Verify can repeat such a command.
func (v *View) Queries() (reads []*kvv1.Operation, onlyReads bool) {
	if v.journal.changed {
		return nil, false
	}
	for _, l := range v.journal.leaves {
		cmd, err := collection.DecodeCommand(l.Value)
		if err != nil || cmd.Spec.Writes() {
			return nil, false
		}
		cmd.Expect = nil
		reads = append(reads, OnCollection(l.Key, cmd))
	}
	return reads, true
}

// HoldsAt reports whether the view's commands would have had the same replies at some moment, given the answers
// of that moment for its Loaded keys and for its Queries.
func (v *View) HoldsAt(keys, queries []*kvv1.Answer) bool {
	for i, e := range v.entries {
		if e.read && e.version != keys[i].Version {
			return false
		}
	}
	return slices.EqualFunc(v.journal.leaves, queries, func(l *kvv1.Leaf, a *kvv1.Answer) bool {
		cmd, err := collection.DecodeCommand(l.Value)
		return err == nil && cmd.Accepts(a.Value)
	})
}

// Answered holds the answers to queries by their key. Each is used once, as random ones must be.
type Answered map[string][]answeredQuery

type answeredQuery struct {
	cmd    *collection.Command
	answer *kvv1.Answer
}

// NewAnswered pairs the result of Queries with its answers.
func NewAnswered(queries []*kvv1.Operation, answers []*kvv1.Answer) Answered {
	all := make(Answered)
	for i, op := range queries {
		if cmd, err := collection.DecodeCommand(op.Value); err == nil {
			all[string(op.Key)] = append(all[string(op.Key)], answeredQuery{cmd, answers[i]})
		}
	}
	return all
}

// take removes the answer to a command and returns it, or nil. The command gets the seed of that answer.
func (all Answered) take(key []byte, cmd *collection.Command) *kvv1.Answer {
	queries := all[string(key)]
	for i, q := range queries {
		if q.cmd.Spec == cmd.Spec && slices.EqualFunc(q.cmd.Args, cmd.Args, bytes.Equal) {
			all[string(key)], cmd.Seed = queries[i+1:], q.cmd.Seed // a script that runs again keeps its order
			return q.answer
		}
	}
	return nil
}

// queryShard runs a query on the shard, after the records in the cache have turned out not to fit together.
func (v *View) queryShard(e *entry, cmd *collection.Command) (collection.Reply, error) {
	e.elements = nil // it has no changes
	if err := v.open(e); err != nil {
		return collection.Reply{}, err
	}
	return v.replyIn(v.fetch(OnCollection(e.key, cmd))[0])
}

// itemBytes is what a view keeps for each item that it has fetched, beside the encoding. A record has two.
const itemBytes = 32

// replyIn decodes the answer to a read of a collection, and charges for that.
func (v *View) replyIn(a *kvv1.Answer) (collection.Reply, error) {
	switch {
	case a.Error.GetKind() == wrongType: // the key was replaced after the view had read it
		v.torn = true
		return collection.Reply{}, collection.ErrInconsistent
	case a.Error != nil:
		return collection.Reply{}, wire.ErrorFromProto(a.Error)
	}
	reply, err := collection.DecodeReply(a.Value)
	if err != nil || v.source.Memory == nil {
		return reply, err
	}
	return reply, v.source.Memory.Reserve(itemBytes * countItems(reply))
}

func countItems(reply collection.Reply) int {
	n := len(reply.Items)
	for _, item := range reply.Items {
		n += countItems(item)
	}
	return n
}
