package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

type etcd struct {
	servers
	endpoints []string
	tls       *tlsFiles
}

// startEtcd starts three members with their defaults, but with room for the keys and their history.
func startEtcd(_ context.Context, s setup) (system, error) {
	return startEtcdMembers(s, 3, func(string) []string {
		return []string{"--log-level", "error", "--quota-backend-bytes", fmt.Sprint(8<<30 + 4*s.keys*(s.valueSize+100))}
	})
}

func startEtcdMembers(s setup, members int, flagsOf func(member string) []string) (*etcd, error) {
	addresses, err := freeAddresses(2 * members)
	if err != nil {
		return nil, err
	}
	scheme, flags := "http://", []string{}
	if s.tls != nil {
		scheme = "https://"
		for _, p := range []string{"--", "--peer-"} {
			flags = append(flags, p+"cert-file", s.tls.Cert, p+"key-file", s.tls.Key, p+"trusted-ca-file", s.tls.Authorities, p+"client-cert-auth")
		}
	}
	var cluster []string
	for i, a := range addresses[:members] {
		cluster = append(cluster, fmt.Sprintf("m%d=%s", i, scheme+a))
	}
	e := &etcd{endpoints: addresses[members:], tls: s.tls}
	for i, peer := range addresses[:members] {
		name, client := fmt.Sprintf("m%d", i), addresses[members+i]
		if err := e.start(s.binary, append(slices.Concat(flags, flagsOf(name)), "--name", name, "--data-dir", filepath.Join(s.dir, name),
			"--listen-peer-urls", scheme+peer, "--initial-advertise-peer-urls", scheme+peer,
			"--listen-client-urls", scheme+client, "--advertise-client-urls", scheme+client,
			"--initial-cluster", strings.Join(cluster, ","))...); err != nil {
			e.stop()
			return nil, err
		}
	}
	return e, nil
}

func (e *etcd) connect(ctx context.Context) (store, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: e.endpoints, DialTimeout: startTimeout, TLS: e.tls.client()})
	if err != nil {
		return nil, err
	}
	if err := until(ctx, func(ctx context.Context) error { _, err := c.Get(ctx, "ready"); return err }); err != nil {
		_ = c.Close()
		return nil, err
	}
	return etcdStore{c}, nil
}

type etcdStore struct{ c *clientv3.Client }

func (s etcdStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.c.Put(ctx, key, string(value))
	return err
}

func (s etcdStore) get(ctx context.Context, key string) error {
	r, err := s.c.Get(ctx, key)
	if err == nil && len(r.Kvs) == 0 {
		return fmt.Errorf("key %s is missing", key)
	}
	return err
}

func (s etcdStore) putMany(ctx context.Context, keys []string, values [][]byte) error {
	ops := make([]clientv3.Op, len(keys))
	for i, key := range keys {
		ops[i] = clientv3.OpPut(key, string(values[i]))
	}
	_, err := s.c.Txn(ctx).Then(ops...).Commit()
	return err
}

func (s etcdStore) close() { _ = s.c.Close() }
