package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/ringfort/ringfort/client"
)

// scaleRequest is a kind of request whose rate the scale command measures.
type scaleRequest struct {
	load
	operation operation // nil for the load's gets and puts
	hotKeys   int       // how many keys it uses; 0 for all
	dial      dialer
	redis     bool // etcd is left out
}

var scaleRequests = []scaleRequest{
	{load: namedMix("get", "get")},
	{load: namedMix("95/5", "95/5")},
	{load: namedMix("hot-get", "get"), hotKeys: 1},
	{load: ownKeys("list"), operation: listRandomPrefix},
	{load: ownKeys("list-tag"), operation: listRandomTag},
	{load: namedMix("put", "put")},
	{load: ownKeys("commit"), operation: commitTwoKeys},
	{load: ownKeys("transfer"), operation: transferBetweenAccounts},
	{load: ownKeys("hot-transfer"), operation: transferBetweenAccounts, hotKeys: hotAccounts},
	{load: ownKeys("range-txn"), operation: summarizeRandomPrefix},
	{load: ownKeys("watch"), operation: changeWatchedKey, dial: dialWatcher},
	{load: namedMix("redis", "50/50"), dial: dialPlainPort, redis: true},
	{load: namedMix("redis-cluster", "50/50"), dial: dialClusterPorts, redis: true},
}

// narrow returns the fleet with only the keys that the request uses.
func (r scaleRequest) narrow(fleet []*contender) (narrowed []*contender) {
	for _, c := range fleet {
		c = c.as(c.name)
		c.keys = cmp.Or(r.hotKeys, c.keys)
		narrowed = append(narrowed, c)
	}
	return narrowed
}

func namedMix(name, mix string) load {
	l, err := parseLoad(mix)
	if err != nil {
		panic(err)
	}
	return load{name, l.mix}
}

func scaleRequestNames() string {
	var names []string
	for _, r := range scaleRequests {
		names = append(names, r.name)
	}
	return strings.Join(names, ",")
}

func parseScaleRequest(name string) (scaleRequest, error) {
	for _, r := range scaleRequests {
		if r.name == name {
			return r, nil
		}
	}
	return scaleRequest{}, fmt.Errorf("%q is not one of %s", name, scaleRequestNames())
}

// transferBetweenAccounts has equally fresh reads in both systems.
func transferBetweenAccounts(ctx context.Context, c caller) error {
	update := updateInRingfort
	if _, ok := c.store.(etcdStore); ok {
		update = updateInEtcd(concurrency.Serializable)
	}
	return c.transfer(ctx, update, func() {})
}

// taggedKey gives each ten keys one hash tag.
func taggedKey(i int) string { return fmt.Sprintf("{%07d}/%d", i/listedKeys, i%listedKeys) }

func listRandomTag(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	k := taggedKey(i)
	keys, err := c.store.(lister).list(ctx, k[:len(k)-1], 0)
	return cmp.Or(err, require(len(keys) == listedKeys && keys[i%listedKeys] == k, "the listing of a tag is wrong"))
}

// summarizer is a store that reads a prefix and writes another key in one transaction.
type summarizer interface {
	summarize(ctx context.Context, prefix, into string, value []byte) (keys int, err error)
}

func summarizeRandomPrefix(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	k := key(i)
	keys, err := c.store.(summarizer).summarize(ctx, k[:len(k)-1], "summary/"+k, c.values.Fill(c.value))
	return cmp.Or(err, require(keys == listedKeys, "a transaction has not seen all keys of its range"))
}

func (s ringfortStore) summarize(ctx context.Context, prefix, into string, value []byte) (keys int, err error) {
	err = s.c.Update(ctx, func(tx *client.Tx) error {
		keys = 0
		for _, err := range tx.Scan(client.Prefix(prefix)) {
			if err != nil {
				return err
			}
			keys++
		}
		tx.Put(into, value)
		return nil
	})
	return keys, err
}

func (s etcdStore) summarize(ctx context.Context, prefix, into string, value []byte) (int, error) {
	read, err := s.c.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	unchanged := clientv3.Compare(clientv3.ModRevision(prefix), "<", read.Header.Revision+1).WithPrefix()
	r, err := s.c.Txn(ctx).If(unchanged).Then(clientv3.OpPut(into, string(value))).Commit()
	if err != nil {
		return 0, err
	}
	return len(read.Kvs), require(r.Succeeded, "a range has changed although nobody writes it")
}

// watchingStore is a client object that watches a prefix of its own.
type watchingStore struct {
	store
	prefix  string
	changes fanout
	life    context.Context // ends with the watch
	end     context.CancelCauseFunc
	running sync.WaitGroup
}

func dialWatcher(ctx context.Context, s system, number int) (store, error) {
	plain, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	w := &watchingStore{store: plain, prefix: fmt.Sprintf("watched/%d/", number), changes: fanout{watchers: 1}}
	w.life, w.end = context.WithCancelCause(ctx)
	ready := make(chan struct{})
	w.running.Go(func() {
		err := plain.(watcher).watch(w.life, w.prefix, sync.OnceFunc(func() { close(ready) }), w.changes.received)
		w.end(errors.Join(errors.New("the watch has ended"), err))
	})
	select {
	case <-ready:
		return w, nil
	case <-w.life.Done():
		w.close()
		return nil, context.Cause(w.life)
	}
}

func (w *watchingStore) close() {
	w.end(nil)
	w.running.Wait()
	w.store.close()
}

func changeWatchedKey(ctx context.Context, c caller) error {
	w := c.store.(*watchingStore)
	_, i := c.ops.Next()
	return errors.Join(w.changes.changeKey(ctx, c, w.prefix+key(i)), context.Cause(w.life))
}

// dialPlainPort spreads clients over the nodes, as a load balancer would.
func dialPlainPort(_ context.Context, s system, number int) (store, error) {
	nodes := s.(*ringfort).nodes
	return redisStore{redis.NewClient(&redis.Options{Addr: nodes[number%len(nodes)].RedisAddress, ReadTimeout: stallTimeout})}, nil
}

func dialClusterPorts(_ context.Context, s system, number int) (store, error) {
	nodes := s.(*ringfort).nodes
	seed := nodes[number%len(nodes)].RedisClusterAddress
	return redisStore{redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{seed}, ReadTimeout: stallTimeout})}, nil
}
