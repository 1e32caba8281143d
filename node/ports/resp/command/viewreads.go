package command

import (
	"bytes"
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// This file has the reads that a view makes while its commands run.

// errStale only ends a run that will be repeated. No client gets it.
var errStale = protocol.Errorf("TRYAGAIN a collection changed while it was read")

var errCrowded = kverr.New(kverr.Overloaded, "too many scripts on this node are waiting for the same shards; nothing was written")

// Source gives a view its memory, the elements of collections, and the keys that scripts have not declared.
type Source struct {
	// Memory, if set, is charged with what the view produces. Releasing that is up to the caller.
	Memory protocol.Memory
	// Read runs reads with the caller's permissions, and charges their memory.
	Read func([]*kvv1.Operation) []*kvv1.Answer
	// Guess, if set, may have the view take the elements of a read for absent. The caller then discards the view.
	Guess func(*kvv1.Operation) bool
	// Admits, if set, decides whether the current step of a shared view may use more keys.
	Admits func(keys [][]byte) bool
	// AdmitsRemoval, if set, decides whether the current step may run a command that removes elements.
	AdmitsRemoval func() bool
	// Answered may have answers from the same moment as the keys of the view, which then need no Read.
	Answered Answered
	// Alone says that the view serves one command, on the goroutine of its connection.
	Alone bool
}

type lazyReads struct {
	source                  Source
	wait                    func(keys [][]byte, read func()) bool
	postponed               [][]byte
	undeclared, torn, stale bool
}

// WaitWith makes the view's reads run inside a function, or directly again if that is nil. The function aborts
// the view by returning false instead. It gets no keys for a scan.
func (v *View) WaitWith(wait func(keys [][]byte, read func()) bool) { v.wait = wait }

// Postponed returns the keys of the read for which the view was not allowed to wait, if that has aborted it.
func (v *View) Postponed() [][]byte { return v.postponed }

// Undeclared reports whether a script has used a key that it did not declare.
func (v *View) Undeclared() bool { return v.undeclared }

// Torn reports whether elements were read from another version than their head. Only Commit, Verify or
// HoldsAt can then show that the replies are right.
func (v *View) Torn() bool { return v.torn }

// Stale reports whether the view is so torn that a command could not run. All must run again on a new one.
func (v *View) Stale() bool { return v.stale }

// Loaded returns all keys of the view, and the answers to their reads.
func (v *View) Loaded() ([][]byte, []*kvv1.Answer) {
	answers := make([]*kvv1.Answer, len(v.entries))
	for i, e := range v.entries {
		answers[i] = e.answer
	}
	return v.keys, answers
}

func (v *View) fetch(ops ...*kvv1.Operation) (answers []*kvv1.Answer) {
	keys := make([][]byte, len(ops))
	for i, op := range ops {
		keys[i] = op.Key
	}
	if !v.waitFor(keys, func() { answers = v.source.Read(ops) }) {
		return slices.Repeat([]*kvv1.Answer{{Error: wire.ErrorToProto(errCrowded)}}, len(ops))
	}
	return answers
}

func (v *View) waitFor(keys [][]byte, read func()) bool {
	if v.wait == nil {
		timelimit.Wait(v.Context(context.Background()), read)
	} else if !v.wait(keys, read) {
		v.postponed = keys
		v.Abort(Failure(errCrowded))
		return false
	}
	return true
}

// entryBytes is about the memory of an entry with its answer.
const entryBytes = 640

// Use makes keys part of the view, or aborts it.
func (v *View) Use(keys [][]byte) {
	if v.aborted.IsError() || !slices.ContainsFunc(keys, func(key []byte) bool { return !v.has(key) }) {
		return
	}
	keys = slices.DeleteFunc(Distinct(keys), v.has)
	if v.source.Admits != nil && !v.source.Admits(keys) {
		v.Abort(errNotShared)
		return
	}
	v.undeclared = true
	if v.load(slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return v.byKey[string(key)] != nil })); v.aborted.IsError() {
		return
	}
	for _, key := range keys {
		if v.steps > 0 {
			v.enter(key)
		}
	}
}

func (v *View) load(keys [][]byte) {
	ops, size := make([]*kvv1.Operation, len(keys)), 0
	for i, key := range keys {
		ops[i], size = Load(key), size+entryBytes+len(key)
	}
	if len(keys) == 0 || !v.spend(size) || !v.Reserve(size) {
		return
	}
	answers := v.fetch(ops...)
	if i := slices.IndexFunc(answers, Refused); i >= 0 {
		v.Abort(failure(answers[i].Error))
		return
	}
	v.keys = append(v.keys, keys...)
	v.addEntries(keys, answers)
}

// Distinct returns a sorted copy of keys without repetitions.
func Distinct(keys [][]byte) [][]byte {
	return slices.CompactFunc(slices.SortedFunc(slices.Values(keys), bytes.Compare), bytes.Equal)
}

// open prepares an entry that is not a string for commands on collections.
func (v *View) open(e *entry) error {
	switch {
	case e.elements != nil:
	case !e.exists:
		e.elements, e.cache = collection.Open(collection.Head{}, nil), nil
	default:
		head, err := collection.DecodeHead(e.value)
		if err != nil {
			return err
		}
		var cache *collection.Cache
		cache = collection.NewCache(head, func(cmd *collection.Command) (collection.Reply, error) {
			op := OnCollection(e.key, cmd)
			if reply, possible := cache.Guess(); possible && v.source.Guess != nil && v.source.Guess(op) {
				return reply, nil
			}
			return v.recordsIn(v.fetch(op)[0], e)
		})
		e.cache = cache
		e.elements = collection.Open(head, e.cache)
	}
	return nil
}

func (v *View) recordsIn(a *kvv1.Answer, e *entry) (collection.Reply, error) {
	// Background work rearranges a collection without a new version, so records must not be older than their head.
	fitsHead := a.Version == e.version && a.ShardVersion >= e.answer.ShardVersion
	v.torn = v.torn || a.Error == nil && !fitsHead
	return v.replyIn(a)
}

// Prefetch reads the elements that operations on collections are likely to need in one round.
func (v *View) Prefetch(ops []*kvv1.Operation) {
	if len(ops) < 2 || len(v.source.Answered) > 0 {
		return
	}
	for _, op := range ops {
		if e := v.byKey[string(op.Key)]; e.kind != collection.None && v.open(e) == nil && e.cache != nil {
			if cmd, err := collection.DecodeCommand(op.Value); err == nil {
				e.cache.Prepare(cmd)
			}
		}
	}
	var reads []*kvv1.Operation
	for _, e := range v.entries {
		if e.cache != nil {
			if cmd := e.cache.Request(); cmd != nil {
				reads = append(reads, OnCollection(e.key, cmd))
			}
		}
	}
	if len(reads) == 0 {
		return
	}
	for i, a := range v.fetch(reads...) {
		e := v.byKey[string(reads[i].Key)]
		if reply, err := v.recordsIn(a, e); err == nil {
			_ = e.cache.Fill(reply) // a command that needs the records asks again, and reports the error
		}
	}
}
