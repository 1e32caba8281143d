package cli

import (
	"context"

	"github.com/ringfort/ringfort/client"
)

// store is a client as the loads of bench see it.
type store struct{ client *client.Client }

func (s store) Put(ctx context.Context, key string, value []byte) error {
	_, err := s.client.Put(ctx, key, value)
	return err
}

func (s store) Get(ctx context.Context, key string) ([]byte, error) {
	item, err := s.client.Get(ctx, key)
	return item.Value, err
}
