package main

import (
	"context"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringfort/ringfort/client"
)

const listedKeys = 10

// lister is a store that reads a prefix in key order, with the values and linearizably. A limit of
// 0 means all keys.
type lister interface {
	list(ctx context.Context, prefix string, limit int) (keys []string, err error)
}

func listRandomPrefix(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	k := key(i)
	return expectListing(ctx, c.store, k[:len(k)-1], 0, i-i%listedKeys, listedKeys)
}

// expectListing fails unless the listing returns n keys, from key number first on.
func expectListing(ctx context.Context, s store, prefix string, limit, first, n int) error {
	keys, err := s.(lister).list(ctx, prefix, limit)
	if err == nil && (len(keys) != n || keys[0] != key(first) || keys[n-1] != key(first+n-1) || !slices.IsSorted(keys)) {
		return fmt.Errorf("listing %s returned %q instead of %d keys from %s", prefix, keys, n, key(first))
	}
	return err
}

func (s ringfortStore) list(ctx context.Context, prefix string, limit int) (keys []string, _ error) {
	var opts []client.ScanOption
	if limit > 0 {
		opts = append(opts, client.Limit(limit))
	}
	for item, err := range s.c.Scan(ctx, client.Prefix(prefix), opts...) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, item.Key)
	}
	return keys, nil
}

func (s etcdStore) list(ctx context.Context, prefix string, limit int) (keys []string, _ error) {
	r, err := s.c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithLimit(int64(limit)))
	if err != nil {
		return nil, err
	}
	for _, kv := range r.Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys, nil
}
