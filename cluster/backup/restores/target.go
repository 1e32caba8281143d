package restores

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// ClusterTarget is a cluster as a ShardedTarget.
type ClusterTarget struct {
	Client   *client.Client // it selects database.All
	Timeout  time.Duration  // of each request
	IfAbsent bool           // existing keys are kept, except that a collection replaces an incomplete one
	Resumed  bool           // the cluster's keys come from an interrupted full restore, so they may be deleted
}

// ErrUnfinished marks a failed Patch that has already replaced the key's previous value.
var ErrUnfinished = errors.New("refuses commands until it is written again or deleted")

var putEach = clienthooks.PutEach.(func(*client.Client, context.Context, []client.KV, []client.WriteOption, []client.WriteOption) []client.WriteResult)

// Shards implements ShardedTarget.
func (t ClusterTarget) Shards(ctx context.Context) []shardmap.Arc {
	ctx, cancel := context.WithTimeout(ctx, min(t.Timeout, client.DefaultTimeout))
	defer cancel()
	return clienthooks.ShardSlots(ctx, t.Client)
}

// Scan implements ShardedTarget.
func (t ClusterTarget) Scan(ctx context.Context, slots shardmap.Arc, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return t.Client.Scan(ctx, client.All().InSlots(slots), append(opts, client.Piecewise(), client.BySlot(), client.AnyType())...)
}

// Now implements ShardedTarget.
func (t ClusterTarget) Now() time.Time { return t.Client.ShardTime() }

// PutBatch implements ShardedTarget.
func (t ClusterTarget) PutBatch(ctx context.Context, pairs []client.KV, expiries []Expiry) []client.WriteResult {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	var opts []client.WriteOption
	if t.IfAbsent {
		opts = append(opts, client.IfAbsent())
	}
	pairs = slices.Clone(pairs)
	each := make([]client.WriteOption, len(pairs))
	for i := range pairs {
		pairs[i].Key = backup.StoredKey(pairs[i].Key)
		each[i] = expiries[i].option()
	}
	results := putEach(t.Client, ctx, pairs, each, opts)
	for i := range results {
		if errors.Is(results[i].Err, client.ErrConditionFailed) {
			results[i].Err = ErrExists
		}
	}
	return results
}

// Put implements Target.
func (t ClusterTarget) Put(ctx context.Context, key string, value []byte, expiry Expiry) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	var opts []client.WriteOption
	if option := expiry.option(); option != nil {
		opts = append(opts, option)
	}
	if t.IfAbsent {
		opts = append(opts, client.IfAbsent())
	}
	_, err := t.Client.Put(ctx, backup.StoredKey(key), value, opts...)
	if errors.Is(err, client.ErrConditionFailed) {
		return ErrExists
	}
	return err
}

// Delete implements Target.
func (t ClusterTarget) Delete(ctx context.Context, key string) error {
	if !t.Resumed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	_, err := t.Client.Delete(ctx, backup.StoredKey(key))
	return err
}

// Patch implements CollectionTarget.
func (t ClusterTarget) Patch(ctx context.Context, key string, patch collection.Patch, expiry Expiry, version uint64) (_ uint64, err error) {
	if patch.Replace && t.IfAbsent {
		if version, err = t.vacancy(ctx, key); err != nil {
			return 0, err
		}
	}
	for pages := slices.Collect(patch.Pages()); len(pages) > 0; {
		page := pages[0]
		page.Incomplete = patch.Incomplete || len(pages) > 1
		switch r, err := t.commit(ctx, key, &page, expiry, version); {
		case errors.Is(err, client.ErrTooLarge) && len(page.Elements) > 1: // the elements that it deletes count too
			half := len(page.Elements) / 2
			pages[0].Elements, page.Elements, page.Replace = page.Elements[:half], page.Elements[half:], false
			pages = slices.Insert(pages, 1, page)
		case err != nil && !page.Replace:
			return 0, fmt.Errorf("the %s %w: %w", page.Type, ErrUnfinished, err)
		case err != nil:
			return 0, err
		case r.Succeeded:
			version, pages = r.Version, pages[1:]
		case page.Replace:
			return 0, ErrExists
		default:
			return 0, fmt.Errorf("another client changed the key while its %s was being written", page.Type)
		}
	}
	return version, nil
}

// vacancy returns 0 for an absent key, the version of an incomplete collection, and otherwise ErrExists.
func (t ClusterTarget) vacancy(ctx context.Context, key string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	reply, item, err := collectionclient.Read(ctx, t.Client, key, collection.PageCommand(nil))
	switch {
	case errors.Is(err, client.ErrNotFound):
		return 0, nil
	case errors.Is(err, client.ErrWrongType):
		return 0, ErrExists
	case err != nil:
		return 0, err
	}
	page, _, err := collection.PageOf(reply)
	if err == nil && !page.Incomplete {
		err = ErrExists
	}
	return item.Version, err
}

func (t ClusterTarget) commit(ctx context.Context, key string, page *collection.Patch, expiry Expiry, version uint64) (client.TxnResult, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	txn := t.Client.Txn().Then(collectionclient.Op(key, page.Command()))
	if !page.Replace || t.IfAbsent {
		txn.If(client.VersionIs(key, version))
	}
	if expiry != (Expiry{}) && !page.Incomplete {
		txn.Then(expiry.op(key))
	}
	return txn.Commit(ctx)
}
