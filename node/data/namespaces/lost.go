package namespaces

import (
	"context"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is about namespaces that are lost, or that are being restored.

// mayBeLost reports whether the shard of the namespace has ever been recreated. The default namespace must
// then not come back by itself: its clients would take it for one whose keys were all deleted, and it would
// be in the way of a restore.
func (n Namespace) mayBeLost() bool {
	slot := shardmap.SlotOf(n.key)
	return slices.ContainsFunc(n.client.executor.Map().Fences(), func(f shardmap.Fence) bool { return f.Arc.Contains(slot) })
}

// Current is Do for a Status whose revision a client will see. It first raises that if it is due (NS4).
func (n Namespace) Current(ctx context.Context) (mvcc.Response, error) {
	for {
		res, err := n.Do(ctx, &mvcc.Status{})
		if err != nil || !res.State.Copied {
			return res, err
		}
		if err := n.finish(ctx); err != nil {
			return mvcc.Response{}, err
		}
	}
}

// explain lets clients retry while a restore writes the namespace.
func (n Namespace) explain(err error) error {
	if !errors.Is(err, wire.ErrIncompleteCollection) {
		return err
	}
	message := "namespace " + n.name + " is being restored; if that was interrupted, repeat it or remove the namespace"
	return &kverr.Error{Kind: kverr.Unavailable, Message: message, Err: wire.ErrIncompleteCollection}
}
