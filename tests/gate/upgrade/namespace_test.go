package upgrade

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/ringfort/ringfort/tests/harness"
)

// etcdClient creates a namespace and its user with the kvctl of the release.
func (u *upgrade) etcdClient() *clientv3.Client {
	var last harness.Result
	for _, line := range []string{
		"namespace create app", "role set tenant --databases etcd --read-all --write-all",
		"user set app --roles tenant --namespace app", "user token app",
	} {
		last = u.olderKvctl(line)
		if last.Code != 0 {
			u.t.Fatal(last)
		}
	}
	config := clientv3.Config{Username: "app", Password: strings.TrimSpace(last.Stdout), DialTimeout: stepTimeout, Logger: zap.NewNop()}
	for _, name := range []string{"n1", "n2", "n3"} {
		config.Endpoints = append(config.Endpoints, u.Node(name).EtcdAddress)
	}
	c, err := clientv3.New(config)
	harness.Check(u.t, err)
	return c
}

// countInNamespace increments a key until stop is closed. Each increment must take exactly one revision,
// and a watch must see all of them in order, whichever build leads.
func countInNamespace(ctx context.Context, c *clientv3.Client, stop <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const firstRevision = 2
	events := c.Watch(ctx, "counter", clientv3.WithRev(firstRevision))
	for n := int64(0); ; n++ {
		if err := increment(ctx, c, n); err != nil {
			return fmt.Errorf("increment %d in the namespace: %w", n, err)
		}
		select {
		case seen := <-events:
			if len(seen.Events) != 1 || seen.Events[0].Kv.ModRevision != firstRevision+n || string(seen.Events[0].Kv.Value) != fmt.Sprint(n+1) {
				return fmt.Errorf("after increment %d, the watch of the namespace has %v: %v", n, seen.Events, seen.Err())
			}
		case <-time.After(stepTimeout):
			return fmt.Errorf("the watch of the namespace has missed increment %d", n)
		}
		select {
		case <-stop:
			return nil
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// increment repeats its transaction after an error, because etcd's protocol leaves the outcome open then.
func increment(ctx context.Context, c *clientv3.Client, from int64) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		done, err := c.Txn(ctx).
			If(clientv3.Compare(clientv3.Version("counter"), "=", from)).
			Then(clientv3.OpPut("counter", fmt.Sprint(from+1))).
			Commit()
		switch {
		case err == nil && !done.Succeeded && attempt == 1:
			return fmt.Errorf("the key does not have version %d", from)
		case err == nil || ctx.Err() != nil:
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}
