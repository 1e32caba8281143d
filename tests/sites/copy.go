package sites

import (
	"context"
	"io/fs"
	"slices"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/node/nodetest"
)

// Copy is the target of a one-way replication. It shows all objects of Source, which sees none of its writes.
type Copy struct {
	Source locations.Storage
	nodetest.Bucket
}

// Get implements backup.Storage.
func (c *Copy) Get(ctx context.Context, name string) ([]byte, error) {
	if data, err := c.Bucket.Get(ctx, name); err == nil {
		return data, nil
	}
	return c.Source.Get(ctx, name)
}

// List implements backup.Storage.
func (c *Copy) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	own, err := c.Bucket.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	copied, err := c.Source.List(ctx, prefix)
	return slices.Concat(copied, own), err
}

// PutNew implements backup.ExclusivePutter.
func (c *Copy) PutNew(ctx context.Context, name string, data []byte) error {
	if _, err := c.Source.Get(ctx, name); err == nil {
		return fs.ErrExist
	}
	return c.Bucket.PutNew(ctx, name, data)
}
