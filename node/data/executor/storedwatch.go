package executor

import (
	"context"
	"iter"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/database"
)

// WatchStored watches the stored keys of all databases for the node itself. It authorizes nothing, and the
// watches of clients cannot use up its place, so a node must have few.
func (e *Executor) WatchStored(ctx context.Context, opts ...client.WatchOption) iter.Seq2[client.Changes, error] {
	return e.watchStored(ctx, client.All(), opts...)
}

func (e *Executor) watchStored(ctx context.Context, keys client.Keys, opts ...client.WatchOption) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		c, err := e.watches.get(database.With(ctx, database.All))
		if err != nil {
			yield(client.Changes{}, err)
			return
		}
		for changes, err := range chargedWatch(ctx, e.Memory(), c, []client.Keys{keys}, opts) {
			if !yield(changes, fromClient(err)) {
				return
			}
		}
	}
}

// KeyNotice is what FollowStored reports.
type KeyNotice struct {
	Kind NoticeKind
	// Patch is the change of a collection. It is nil if the key was deleted or holds something else.
	Patch []byte
}

// NoticeKind says what a KeyNotice is about.
type NoticeKind uint8

// The kinds.
const (
	// Following says that all later changes will arrive.
	Following NoticeKind = iota
	Changed
	// Interrupted says that changes are delayed. If it is the last notice, they are lost.
	Interrupted
)

// FollowStored is WatchStored for the later changes of one collection. It is cheap, so a node may have many.
func (e *Executor) FollowStored(ctx context.Context, key []byte) iter.Seq[KeyNotice] {
	return func(yield func(KeyNotice) bool) {
		withPatches := clienthooks.WithPatches().(client.WatchOption)
		for changes, err := range e.watchStored(ctx, client.Key(string(key)), withPatches, client.WithStalls()) {
			for _, notice := range noticesOf(&changes, err) {
				if !yield(notice) {
					return
				}
			}
		}
	}
}

func noticesOf(changes *client.Changes, err error) []KeyNotice {
	if err != nil || changes.Kind == client.Stalled {
		return []KeyNotice{{Kind: Interrupted}}
	}
	if changes.Kind != client.ChangeSet {
		return []KeyNotice{{Kind: Following}}
	}
	notices := make([]KeyNotice, len(changes.Events))
	for i, e := range changes.Events {
		notices[i].Kind = Changed
		if e.Type == client.EventCollection {
			notices[i].Patch = e.Value
		}
	}
	return notices
}
