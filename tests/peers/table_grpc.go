package main

import (
	"cmp"
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// ringfortGRPC uses the generated stubs on one node, as a program in another language would.
type ringfortGRPC struct {
	conn     *grpc.ClientConn
	kv       kvv1.KVClient
	keyspace kvv1.KeyspaceClient
}

func dialRingfortGRPC(_ context.Context, s system, number int) (store, error) {
	r := s.(*ringfort)
	conn, err := grpc.NewClient("passthrough:///"+r.node(number).Address, grpc.WithTransportCredentials(r.security), grpc.WithNoProxy())
	if err != nil {
		return nil, err
	}
	return ringfortGRPC{conn, kvv1.NewKVClient(conn), kvv1.NewKeyspaceClient(conn)}, nil
}

func (s ringfortGRPC) close() { _ = s.conn.Close() }

func (s ringfortGRPC) get(ctx context.Context, key string) error {
	r, err := s.kv.Get(ctx, &kvv1.GetRequest{Key: []byte(key)})
	return cmp.Or(err, require(r.GetFound(), "a key is missing"))
}

func (s ringfortGRPC) put(ctx context.Context, key string, value []byte) error {
	_, err := s.kv.Put(ctx, &kvv1.PutRequest{Key: []byte(key), Value: value})
	return err
}

func (s ringfortGRPC) putMany(ctx context.Context, keys []string, values [][]byte) error {
	txn := &kvv1.Txn{CrossSlot: true}
	for i, key := range keys {
		txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte(key), Value: values[i]})
	}
	_, err := s.kv.Txn(ctx, &kvv1.TxnRequest{Txn: txn})
	return err
}

func (s ringfortGRPC) putBoth(ctx context.Context, x, y string, value []byte) error {
	return s.putMany(ctx, []string{x, y}, [][]byte{value, value})
}

func (s ringfortGRPC) list(ctx context.Context, prefix string, limit int) (keys []string, _ error) {
	pages, err := s.keyspace.Scan(ctx, &kvv1.KeyspaceScanRequest{Prefix: []byte(prefix), Limit: uint32(limit)})
	for err == nil {
		var page *kvv1.KeyspacePage
		page, err = pages.Recv()
		for _, item := range page.GetItems() {
			keys = append(keys, string(item.Key))
		}
	}
	if errors.Is(err, io.EOF) {
		return keys, nil
	}
	return nil, err
}

func (s ringfortGRPC) watch(ctx context.Context, prefix string, ready func(), changed func([]byte)) error {
	events, err := s.keyspace.Watch(ctx, &kvv1.KeyspaceWatchRequest{Prefix: []byte(prefix)})
	if err != nil {
		return err
	}
	for {
		event, err := events.Recv()
		if err != nil {
			return err
		}
		ready()
		for _, change := range event.Changes {
			changed(change.Value)
		}
	}
}
