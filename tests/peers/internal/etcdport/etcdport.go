// Package etcdport holds the etcd code of docs/develop/porting.md, so that make lint compiles it.
// The Ringfort code of that page is in client/lock/example_etcd_test.go.
package etcdport

import (
	"context"
	"errors"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// Only the manual uses these functions.
var _ = []any{connect, appendText, followJobs, announce, publish, campaign, observeLeader, transfer}

func connect(endpoints []string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints})
}

func appendText(ctx context.Context, cli *clientv3.Client, key, text string) error {
	for {
		got, err := cli.Get(ctx, key)
		if err != nil {
			return err
		}
		var old string
		var revision int64
		if len(got.Kvs) > 0 {
			old = string(got.Kvs[0].Value)
			revision = got.Kvs[0].ModRevision
		}
		resp, err := cli.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
			Then(clientv3.OpPut(key, old+text)).
			Commit()
		if err != nil || resp.Succeeded {
			return err
		}
	}
}

func followJobs(ctx context.Context, cli *clientv3.Client, jobs map[string]string,
	revision int64, save func(int64)) error {
	for ctx.Err() == nil {
		if revision == 0 {
			list, err := cli.Get(ctx, "job/", clientv3.WithPrefix())
			if err != nil {
				return err
			}
			clear(jobs)
			for _, kv := range list.Kvs {
				jobs[string(kv.Key)] = string(kv.Value)
			}
			revision = list.Header.Revision
			save(revision)
		}
		for resp := range cli.Watch(ctx, "job/", clientv3.WithPrefix(), clientv3.WithRev(revision+1)) {
			if errors.Is(resp.Err(), rpctypes.ErrCompacted) {
				revision = 0 // List the keys again.
				break
			}
			if resp.Err() != nil {
				return resp.Err()
			}
			for _, e := range resp.Events {
				switch e.Type {
				case clientv3.EventTypePut:
					jobs[string(e.Kv.Key)] = string(e.Kv.Value)
				case clientv3.EventTypeDelete:
					delete(jobs, string(e.Kv.Key))
				}
				revision = e.Kv.ModRevision
			}
			save(revision)
		}
	}
	return ctx.Err()
}

func announce(ctx context.Context, cli *clientv3.Client, key, address string) error {
	lease, err := cli.Grant(ctx, 10)
	if err != nil {
		return err
	}
	defer cli.Revoke(context.WithoutCancel(ctx), lease.ID)
	if _, err := cli.Put(ctx, key, address, clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	renewals, err := cli.KeepAlive(ctx, lease.ID)
	if err != nil {
		return err
	}
	for range renewals { // The channel is closed when ctx ends or the lease is lost.
	}
	if ctx.Err() != nil {
		return nil
	}
	return errors.New("the lease is lost")
}

func publish(ctx context.Context, cli *clientv3.Client, report string) error {
	session, err := concurrency.NewSession(cli, concurrency.WithTTL(15))
	if err != nil {
		return err
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, "locks/report")
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	defer mutex.Unlock(ctx)

	resp, err := cli.Txn(ctx).If(mutex.IsOwner()).Then(clientv3.OpPut("report", report)).Commit()
	if err == nil && !resp.Succeeded {
		return errors.New("the lock is lost")
	}
	return err
}

func campaign(ctx context.Context, session *concurrency.Session, address string,
	lead func(ctx context.Context, fence int64) error) error {
	election := concurrency.NewElection(session, "scheduler")
	if err := election.Campaign(ctx, address); err != nil {
		return err
	}
	defer election.Resign(context.WithoutCancel(ctx))

	leading, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(session.Ctx(), cancel)
	defer stop()
	return lead(leading, election.Rev())
}

func observeLeader(ctx context.Context, session *concurrency.Session, found func(string)) {
	for resp := range concurrency.NewElection(session, "scheduler").Observe(ctx) {
		found(string(resp.Kvs[0].Value))
	}
}

func transfer(ctx context.Context, cli *clientv3.Client, from, to string, amount int) error {
	_, err := concurrency.NewSTM(cli, func(stm concurrency.STM) error {
		source, _ := strconv.Atoi(stm.Get(from)) // A missing key reads as "", which gives 0.
		if source < amount {
			return errors.New("insufficient funds")
		}
		stm.Put(from, strconv.Itoa(source-amount))
		target, _ := strconv.Atoi(stm.Get(to))
		stm.Put(to, strconv.Itoa(target+amount))
		return nil
	}, concurrency.WithAbortContext(ctx))
	return err
}
