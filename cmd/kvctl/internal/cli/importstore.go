package cli

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/collectionclient"
	"github.com/ringfort/ringfort/internal/database"
)

// records is the cluster as an ndjson.Store. It writes as a restore does.
type records struct {
	target   backup.ClusterTarget
	extended func() error // the result of requireExtended
}

func (r records) Put(ctx context.Context, key string, value []byte, ttl time.Duration) error {
	if database.Marked(key) {
		if err := r.extended(); err != nil {
			return err
		}
	}
	return asCondition(r.target.Put(ctx, key, value, ttl))
}

func (r records) Patch(ctx context.Context, key string, patch collection.Patch, ttl time.Duration, version uint64) (uint64, error) {
	if err := r.extended(); err != nil {
		return 0, err
	}
	version, err := r.target.Patch(ctx, key, patch, ttl, version)
	return version, asCondition(err)
}

func asCondition(err error) error {
	if errors.Is(err, backup.ErrExists) {
		return client.ErrConditionFailed
	}
	return err
}

func (r records) Get(ctx context.Context, key string) ([]byte, error) {
	return store{r.target.Client}.Get(ctx, key)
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
