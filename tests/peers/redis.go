package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/redis/go-redis/v9"
)

type redisCluster struct {
	servers
	addresses []string
	tls       *tlsFiles
}

const (
	redisMasters = 3
	redisSlots   = 16384
)

// startRedis starts three masters that sync each write, and a replica of each.
func startRedis(ctx context.Context, s setup) (system, error) {
	addresses, err := freeAddressesFrom(s.firstPort, 4*redisMasters)
	if err != nil {
		return nil, err
	}
	buses := addresses[2*redisMasters:]
	r := &redisCluster{addresses: addresses[:2*redisMasters], tls: s.tls}
	for i, address := range r.addresses {
		home := filepath.Join(s.dir, fmt.Sprintf("s%d", i))
		listen := []string{"--port", portOf(address)}
		if s.tls != nil {
			listen = []string{"--port", "0", "--tls-port", portOf(address), "--tls-cluster", "yes", "--tls-replication", "yes",
				"--tls-cert-file", s.tls.Cert, "--tls-key-file", s.tls.Key, "--tls-ca-cert-file", s.tls.Authorities}
		}
		if err = os.MkdirAll(home, 0o700); err == nil {
			err = r.start(s.binary, append(listen, "--bind", "127.0.0.1", "--cluster-port", portOf(buses[i]), "--dir", home,
				"--logfile", filepath.Join(home, "log"), "--cluster-enabled", "yes", "--appendonly", "yes", "--appendfsync", "always", "--save", "")...)
		}
		if err != nil {
			r.stop()
			return nil, err
		}
	}
	if err := r.form(ctx, buses); err != nil {
		r.stop()
		return nil, err
	}
	return r, nil
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}

// form has the servers meet and divides the slots.
func (r *redisCluster) form(ctx context.Context, buses []string) error {
	var ids []string
	for i, address := range r.addresses {
		c := redis.NewClient(&redis.Options{Addr: address, TLSConfig: r.tls.client()})
		defer c.Close()
		if err := until(ctx, func(ctx context.Context) error { return c.Ping(ctx).Err() }); err != nil {
			return err
		}
		id, err := c.Do(ctx, "CLUSTER", "MYID").Text()
		if err != nil {
			return err
		}
		ids = append(ids, id)
		if err := c.Do(ctx, "CLUSTER", "MEET", "127.0.0.1", portOf(r.addresses[0]), portOf(buses[0])).Err(); err != nil {
			return err
		}
		if i < redisMasters {
			err = c.ClusterAddSlotsRange(ctx, i*redisSlots/redisMasters, (i+1)*redisSlots/redisMasters-1).Err()
		} else {
			err = until(ctx, func(ctx context.Context) error { return c.ClusterReplicate(ctx, ids[i-redisMasters]).Err() })
		}
		if err != nil {
			return err
		}
	}
	// Each server refuses keys until it has heard of all slots.
	for _, address := range r.addresses {
		c := redis.NewClient(&redis.Options{Addr: address, TLSConfig: r.tls.client()})
		defer c.Close()
		if err := until(ctx, func(ctx context.Context) error {
			info, err := c.ClusterInfo(ctx).Result()
			return cmp.Or(err, require(strings.Contains(info, "cluster_state:ok"), "the cluster has not formed"))
		}); err != nil {
			return err
		}
	}
	return nil
}

func (r *redisCluster) connect(ctx context.Context) (store, error) {
	return awaitRedis(ctx, redis.NewClusterClient(&redis.ClusterOptions{Addrs: r.addresses, PoolSize: 1024, TLSConfig: r.tls.client()}))
}

func awaitRedis(ctx context.Context, c redis.UniversalClient) (store, error) {
	s := redisStore{c}
	if err := until(ctx, func(ctx context.Context) error { return s.put(ctx, "ready", nil) }); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// redisServer is a primary and any replicas. All sync each write, but the primary does not wait for the others.
type redisServer struct {
	servers
	address string
}

// redisStarter returns the function that starts so many servers with the same data.
func redisStarter(copies int) func(context.Context, setup) (system, error) {
	return func(ctx context.Context, s setup) (system, error) {
		r := new(redisServer)
		if err := r.up(ctx, s, copies); err != nil {
			r.stop()
			return nil, err
		}
		return r, nil
	}
}

func (r *redisServer) up(ctx context.Context, s setup, copies int) error {
	addresses, err := freeAddressesFrom(s.firstPort, copies)
	if err != nil {
		return err
	}
	r.address = addresses[0]
	for i, address := range addresses {
		home := filepath.Join(s.dir, fmt.Sprintf("s%d", i))
		args := []string{"--bind", "127.0.0.1", "--port", portOf(address), "--dir", home,
			"--logfile", "log", "--appendonly", "yes", "--appendfsync", "always", "--save", ""}
		if i > 0 {
			args = append(args, "--replicaof", "127.0.0.1", portOf(r.address))
		}
		if err := os.MkdirAll(home, 0o700); err != nil {
			return err
		}
		if err := r.start(s.binary, args...); err != nil {
			return err
		}
	}
	primary := redis.NewClient(&redis.Options{Addr: r.address})
	defer primary.Close()
	return until(ctx, func(ctx context.Context) error {
		info, err := primary.Info(ctx, "replication").Result()
		return cmp.Or(err, require(strings.Count(info, "state=online") == copies-1, "not all replicas are online"))
	})
}

func (r *redisServer) connect(ctx context.Context) (store, error) {
	return awaitRedis(ctx, redis.NewClient(&redis.Options{Addr: r.address}))
}

type redisStore struct{ c redis.UniversalClient }

func (s redisStore) put(ctx context.Context, key string, value []byte) error {
	return s.c.Set(ctx, key, value, 0).Err()
}

func (s redisStore) get(ctx context.Context, key string) error { return s.c.Get(ctx, key).Err() }

func (s redisStore) putMany(ctx context.Context, keys []string, values [][]byte) error {
	pipeline := s.c.Pipeline()
	for i, key := range keys {
		pipeline.Set(ctx, key, values[i], 0)
	}
	_, err := pipeline.Exec(ctx)
	return err
}

func (s redisStore) close() { _ = s.c.Close() }
