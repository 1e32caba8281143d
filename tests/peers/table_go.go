package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
)

// longTTL does not end during a run.
const longTTL = 30 * 24 * time.Hour

// inBoth is a request that has its own code for each of the two Go clients.
func inBoth(ours func(context.Context, *client.Client, caller) error, theirs func(context.Context, *clientv3.Client, caller) error) operation {
	return func(ctx context.Context, c caller) error {
		if s, ok := c.store.(ringfortStore); ok {
			return ours(ctx, s.c, c)
		}
		return theirs(ctx, c.store.(etcdStore).c, c)
	}
}

var getStale = inBoth(func(ctx context.Context, db *client.Client, c caller) error {
	_, err := db.Get(ctx, c.key(), client.Any())
	return err
}, func(ctx context.Context, db *clientv3.Client, c caller) error {
	_, err := db.Get(ctx, c.key(), clientv3.WithSerializable())
	return err
})

var readFromSnapshot = inBoth(func(ctx context.Context, db *client.Client, c caller) error {
	x, y := c.key(), c.key()
	snapshot, err := db.Snapshot(ctx, client.Key(x), client.Key(y))
	if err != nil {
		return err
	}
	_, errX := snapshot.Get(ctx, x)
	_, errY := snapshot.Get(ctx, y)
	return errors.Join(errX, errY, snapshot.Close())
}, func(ctx context.Context, db *clientv3.Client, c caller) error {
	first, err := db.Get(ctx, c.key())
	if err != nil {
		return err
	}
	_, err = db.Get(ctx, c.key(), clientv3.WithRev(first.Header.Revision))
	return err
})

// putWithTTL gives each key its own expiration time, which in etcd takes a lease.
var putWithTTL = inBoth(func(ctx context.Context, db *client.Client, c caller) error {
	_, err := db.Put(ctx, "ttl/"+c.key(), c.values.Fill(c.value), client.WithTTL(longTTL))
	return err
}, func(ctx context.Context, db *clientv3.Client, c caller) error {
	_, err := putWithLease(ctx, db, "ttl/"+c.key(), c.values.Fill(c.value))
	return err
})

func putWithLease(ctx context.Context, db *clientv3.Client, key string, value []byte) (clientv3.LeaseID, error) {
	lease, err := db.Grant(ctx, int64(longTTL.Seconds()))
	if err != nil {
		return 0, err
	}
	_, err = db.Put(ctx, key, string(value), clientv3.WithLease(lease.ID))
	return lease.ID, err
}

// lastUnique numbers the keys that no two callers may share.
var lastUnique atomic.Int64

func unique(prefix string) string { return fmt.Sprintf("%s%d/", prefix, lastUnique.Add(1)) }

var registerAndRemove = inBoth(func(ctx context.Context, db *client.Client, c caller) error {
	r, err := db.Register(ctx, unique("service/"), c.values.Fill(c.value), time.Minute)
	if err != nil {
		return err
	}
	return r.Close(ctx)
}, func(ctx context.Context, db *clientv3.Client, c caller) error {
	lease, err := putWithLease(ctx, db, unique("service/"), c.values.Fill(c.value))
	if err != nil {
		return err
	}
	_, err = db.Revoke(ctx, lease)
	return err
})

// putTen writes ten keys under a new prefix.
func putTen(ctx context.Context, c caller) (prefix string, _ error) {
	prefix = unique("range/")
	keys := make([]string, listedKeys)
	for i := range keys {
		keys[i] = fmt.Sprint(prefix, i)
	}
	return prefix, c.store.putMany(ctx, keys, c.newValues(len(keys)))
}

var putAndDeleteRange = inBoth(func(ctx context.Context, db *client.Client, c caller) error {
	prefix, errPut := putTen(ctx, c)
	deleted, err := db.DeleteRange(ctx, client.Prefix(prefix), nil)
	return cmp.Or(errPut, err, require(deleted == listedKeys, "not all keys were deleted"))
}, func(ctx context.Context, db *clientv3.Client, c caller) error {
	prefix, errPut := putTen(ctx, c)
	r, err := db.Delete(ctx, prefix, clientv3.WithPrefix())
	return cmp.Or(errPut, err, require(err == nil && r.Deleted == listedKeys, "not all keys were deleted"))
})

func updateOneKey(ctx context.Context, c caller) error {
	update := updateInRingfort
	if _, ok := c.store.(etcdStore); ok {
		update = updateInEtcd(concurrency.Serializable)
	}
	return update(ctx, c.store, key(0), key(0), func(x, _ []byte) ([]byte, []byte) { return x, credited(x, 1) })
}

// beginAndCommit makes one attempt. A conflict is rare, and counts as a request in both systems.
var beginAndCommit = inBoth(func(ctx context.Context, db *client.Client, c caller) error {
	tx, err := db.Begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	item, err := tx.Get(c.key())
	if err != nil {
		return err
	}
	tx.Put(item.Key, credited(item.Value, 1))
	if err := tx.Commit(); !errors.Is(err, client.ErrConflict) {
		return err
	}
	return nil
}, func(ctx context.Context, db *clientv3.Client, c caller) error {
	k := c.key()
	r, err := db.Get(ctx, k)
	if err != nil || len(r.Kvs) == 0 {
		return cmp.Or(err, fmt.Errorf("key %s is missing", k))
	}
	unchanged := clientv3.Compare(clientv3.ModRevision(k), "=", r.Kvs[0].ModRevision)
	_, err = db.Txn(ctx).If(unchanged).Then(clientv3.OpPut(k, string(credited(r.Kvs[0].Value, 1)))).Commit()
	return err
})

// etcdLocker keeps one session for all its locks, as etcd recommends.
type etcdLocker struct {
	etcdStore
	session *concurrency.Session
}

func dialLocker(ctx context.Context, s system, _ int) (store, error) {
	plain, err := s.connect(ctx)
	theirs, ok := plain.(etcdStore)
	if !ok {
		return plain, err
	}
	session, err := concurrency.NewSession(theirs.c)
	if err != nil {
		plain.close()
		return nil, err
	}
	return etcdLocker{theirs, session}, nil
}

func (l etcdLocker) close() {
	_ = l.session.Close() // Its lease would expire anyway.
	l.etcdStore.close()
}

func lockAndUnlock(ctx context.Context, c caller) error {
	name := "lock/" + c.key()
	if l, ok := c.store.(etcdLocker); ok {
		mutex := concurrency.NewMutex(l.session, name)
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		return mutex.Unlock(ctx)
	}
	lease, err := lock.Lock(ctx, c.store.(ringfortStore).c, name)
	if err != nil {
		return err
	}
	return lease.Unlock(ctx)
}

// opener opens further client objects, which know all servers and wait for nothing but their first call.
type opener struct {
	store
	system system
}

func dialOpener(ctx context.Context, s system, _ int) (store, error) {
	plain, err := s.connect(ctx)
	return opener{plain, s.(*reached).system}, err
}

func (o opener) open(ctx context.Context) (store, error) {
	if e, ok := o.system.(*etcd); ok {
		c, err := clientv3.New(clientv3.Config{Endpoints: e.endpoints})
		return etcdStore{c}, err
	}
	c, err := client.Open(ctx, strings.Join(o.system.(*ringfort).endpoints(), ","))
	return ringfortStore{c}, err
}

func openGetClose(ctx context.Context, c caller) error {
	s, err := c.store.(opener).open(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	return s.get(ctx, c.key())
}

func (s ringfortStore) count(ctx context.Context, prefix string) (int, error) {
	n, err := s.c.Count(ctx, client.Prefix(prefix))
	return int(n), err
}

func (s etcdStore) count(ctx context.Context, prefix string) (int, error) {
	r, err := s.c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return int(r.Count), nil
}

func (s ringfortStore) delete(ctx context.Context, key string) error {
	_, err := s.c.Delete(ctx, key)
	return err
}

func (s etcdStore) delete(ctx context.Context, key string) error {
	_, err := s.c.Delete(ctx, key)
	return err
}
