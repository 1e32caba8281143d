package transfer

import (
	"context"
	"errors"
	"sync"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/ndjson"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/text/exportline"
)

// records is the cluster as an ndjson.Store. It writes as a restore does.
type records struct {
	target restores.ClusterTarget
}

func (r records) Put(ctx context.Context, key string, value []byte, expiry exportline.Expiry) error {
	err := r.target.Put(ctx, key, value, restores.Expiry(expiry))
	if failed, is := errors.AsType[*client.Error](err); is && database.Marked(failed.Key) { // name the key as the file does
		_, failed.Key = database.Split(failed.Key)
	}
	return asCondition(err)
}

func (r records) Patch(ctx context.Context, key string, patch collection.Patch, expiry exportline.Expiry, version uint64) (uint64, error) {
	version, err := r.target.Patch(ctx, key, patch, restores.Expiry(expiry), version)
	return version, asCondition(err)
}

func asCondition(err error) error {
	if errors.Is(err, restores.ErrExists) {
		return client.ErrConditionFailed
	}
	return err
}

func (r records) Get(ctx context.Context, key string) ([]byte, error) {
	item, err := r.target.Client.Get(ctx, key)
	return item.Value, err
}

func (r records) Page(ctx context.Context, key string, cursor []byte) (collection.Patch, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.target.Timeout)
	defer cancel()
	reply, _, err := collectionclient.Read(ctx, r.target.Client, key, collection.PageCommand(cursor))
	if err != nil {
		return collection.Patch{}, nil, err
	}
	return collection.PageOf(reply)
}

// unfinishedKeys is a store that remembers the collections that an import has begun but not completed.
type unfinishedKeys struct {
	ndjson.Store
	keys *sync.Map // of stored keys
}

func (u unfinishedKeys) Patch(ctx context.Context, key string, patch collection.Patch, expiry exportline.Expiry, version uint64) (uint64, error) {
	version, err := u.Store.Patch(ctx, key, patch, expiry, version)
	switch {
	case err == nil && !patch.Incomplete:
		u.keys.Delete(key)
	case err == nil, errors.Is(err, restores.ErrUnfinished), errors.Is(err, client.ErrInDoubt):
		u.keys.Store(key, nil)
	}
	return version, err
}

func warnUnfinished(out *output.Printer, keys *sync.Map) {
	for key := range keys.Range {
		out.Note("warning: %s may hold only a part of its collection, and then refuses commands; repeat the import or delete the key",
			output.DescribeKey(key.(string)))
	}
}
