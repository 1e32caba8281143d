package standby

import (
	"context"
	"fmt"
	"slices"
	"sort"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/slottag"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file translates records and changes into operations. Shards count those, and another release may
// resume a round, so a different translation needs a new cluster version.

func (s *sender) addRecord(ctx context.Context, r *adminv1.CutRecord) error {
	if r.GetPage() {
		return s.addPatch(ctx, r.GetKey(), r.GetValue(), r.GetExpires())
	}
	return s.add(ctx, expiring(state.Op{Kind: state.OpPut, Key: r.GetKey(), Value: r.GetValue()}, r.GetExpires()))
}

// addChanges adds those of a round's changes that are in the sender's slots.
func (s *sender) addChanges(ctx context.Context, changes []restores.SlotChange) error {
	changes = changes[sort.Search(len(changes), func(i int) bool { return changes[i].Slot >= s.at.Slot }):]
	for len(changes) > 0 && changes[0].Slot < s.end {
		n := 1
		for n < len(changes) && changes[n].Slot == changes[0].Slot && changes[n].Version == changes[0].Version {
			n++
		}
		if err := s.add(ctx, renamesOf(changes[:n])...); err != nil {
			return err
		}
		for _, c := range changes[:n] {
			if err := s.addChange(ctx, c.Change); err != nil {
				return err
			}
		}
		changes = changes[n:]
	}
	return nil
}

func (s *sender) addChange(ctx context.Context, c *kvv1.Change) error {
	switch c.Kind {
	case kvv1.ChangeKind_CHANGE_KIND_PUT:
		return s.add(ctx, expiring(state.Op{Kind: state.OpPut, Key: c.Key, Value: c.Value}, c.ExpiresUs))
	case kvv1.ChangeKind_CHANGE_KIND_DELETE, kvv1.ChangeKind_CHANGE_KIND_EXPIRE:
		return s.add(ctx, state.Op{Kind: state.OpDelete, Key: c.Key})
	case kvv1.ChangeKind_CHANGE_KIND_DEADLINE:
		return s.add(ctx, expiring(state.Op{Kind: state.OpExpire, Key: c.Key}, c.ExpiresUs))
	case kvv1.ChangeKind_CHANGE_KIND_COLLECTION:
		_, patch := collection.CutRename(c.Value)
		return s.addPatch(ctx, c.Key, patch, c.ExpiresUs)
	case kvv1.ChangeKind_CHANGE_KIND_FLUSH:
		return s.add(ctx, state.Op{Kind: state.OpFlush, Key: c.Key})
	}
	return fmt.Errorf("the recording has a change of the unknown kind %d: upgrade the standby", c.Kind)
}

// addPatch adds a patch of any size. The collection is incomplete between its pages, so that it does not
// disappear if one leaves it empty.
func (s *sender) addPatch(ctx context.Context, key, encoded []byte, expires uint64) error {
	patch, err := collection.DecodePatch(encoded)
	if err != nil {
		return fmt.Errorf("slot %d: %w", shardmap.SlotOf(key), err)
	}
	pages := slices.Collect(patch.Pages())
	for i, page := range pages {
		page.Incomplete = patch.Incomplete || i < len(pages)-1
		if err := s.add(ctx, txn(command(key, page.Command()), expiring(state.Op{Kind: state.OpExpire, Key: key}, expires))); err != nil {
			return err
		}
	}
	return nil
}

// renamesOf moves the collections that one version has renamed in a slot. A transaction can swap keys, so
// each passes through a temporary name.
func renamesOf(changes []restores.SlotChange) []state.Op {
	var away, back []state.Op
	for i, c := range changes {
		if source, _ := collection.CutRename(c.Value); c.Kind == kvv1.ChangeKind_CHANGE_KIND_COLLECTION && source != nil {
			temporary := fmt.Appendf(nil, "\x00standby{%s}%d.%d", slottag.Of(c.Slot), c.Version, i)
			away, back = append(away, rename(source, temporary)), append(back, rename(temporary, c.Key))
		}
	}
	return append(away, back...)
}

func rename(from, to []byte) state.Op {
	return txn(command(from, &collection.Command{Spec: collection.RenameFrom}), command(to, &collection.Command{Spec: collection.RenameTo}))
}

func command(key []byte, c *collection.Command) state.Op {
	return state.Op{Kind: state.OpCollection, Key: key, Value: c.Encode()}
}

func txn(leaves ...state.Op) state.Op {
	return state.Op{Kind: state.OpTxn, Key: leaves[0].Key, Txn: &state.Txn{Then: leaves}}
}

func expiring(op state.Op, at uint64) state.Op {
	if at != 0 {
		op.Expiry, op.TTL = state.ExpireAt, at
	}
	return op
}
