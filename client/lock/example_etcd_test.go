package lock_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
)

// The functions of this file also appear in docs/develop/porting.md, and etcd_test.go runs them.

func connect(ctx context.Context, endpoints []string, opts ...client.Option) (*client.Client, error) {
	return client.Open(ctx, strings.Join(endpoints, ","), opts...)
}

func appendText(ctx context.Context, c *client.Client, key, text string) error {
	for {
		item, err := c.Get(ctx, key)
		condition := client.IfVersion(item.Version)
		if errors.Is(err, client.ErrNotFound) {
			condition = client.IfAbsent()
		} else if err != nil {
			return err
		}
		_, err = c.Put(ctx, key, append(item.Value, text...), condition)
		if !errors.Is(err, client.ErrConditionFailed) {
			return err
		}
	}
}

func followJobs(ctx context.Context, c *client.Client, jobs map[string]string,
	token client.Token, save func(client.Token)) error {
	keys := client.Prefix("job/")
	for ctx.Err() == nil {
		if token.IsZero() {
			clear(jobs)
			var report client.ScanReport
			for item, err := range c.Scan(ctx, keys, client.WithReport(&report)) {
				if err != nil {
					return err
				}
				jobs[item.Key] = string(item.Value)
			}
			token = report.Token()
			save(token)
		}
		for ch, err := range c.Watch(ctx, keys, client.From(token), client.WithProgress()) {
			if errors.Is(err, client.ErrCompacted) {
				token = client.Token{} // List the keys again.
				break
			}
			if errors.Is(err, client.ErrUnavailable) {
				break // An outage has lasted for a minute. Watch again from the same token.
			}
			if err != nil {
				return err
			}
			for _, e := range ch.Events {
				switch e.Type {
				case client.EventPut:
					jobs[e.Key] = string(e.Value)
				case client.EventDelete, client.EventExpire:
					delete(jobs, e.Key)
				}
			}
			token = ch.Token
			save(token)
		}
	}
	return ctx.Err()
}

func announce(ctx context.Context, c *client.Client, key, address string) error {
	reg, err := c.Register(ctx, key, []byte(address), 10*time.Second, client.WithoutRestore())
	if err != nil {
		return err
	}
	defer reg.Close(context.WithoutCancel(ctx))
	select {
	case <-ctx.Done():
		return nil
	case <-reg.Done():
		return reg.Err() // It matches client.ErrKeyLost, or client.ErrClosed.
	}
}

func publish(ctx context.Context, c *client.Client, report string) error {
	lease, err := lock.Lock(ctx, c, "locks/report", lock.WithTTL(15*time.Second))
	if err != nil {
		return err
	}
	defer lease.Unlock(ctx)

	result, err := c.Txn().
		If(lease.Guard()).
		Then(client.OpPut("report", []byte(report))).
		Commit(ctx, client.CrossSlot())
	if err == nil && !result.Succeeded {
		return lock.ErrLost
	}
	return err
}

func campaign(ctx context.Context, c *client.Client, address string,
	lead func(ctx context.Context, lease *lock.Lease) error) error {
	return lock.Do(ctx, c, "scheduler", lead, lock.WithValue(address))
}

func observeLeader(ctx context.Context, c *client.Client, found func(string)) error {
	for leader, err := range lock.Observe(ctx, c, "scheduler") {
		if err != nil {
			return err
		}
		if !leader.IsZero() { // A zero value means that there is no leader.
			found(leader.Value)
		}
	}
	return nil
}

func transfer(ctx context.Context, c *client.Client, from, to string, amount int) error {
	return c.Update(ctx, func(tx *client.Tx) error {
		source, err := readBalance(tx, from)
		if err != nil {
			return err
		}
		if source < amount {
			return errors.New("insufficient funds")
		}
		tx.Put(from, []byte(strconv.Itoa(source-amount)))
		target, err := readBalance(tx, to)
		if err != nil {
			return err
		}
		tx.Put(to, []byte(strconv.Itoa(target+amount)))
		return nil
	})
}

func readBalance(tx *client.Tx, key string) (int, error) {
	item, err := tx.Get(key)
	if errors.Is(err, client.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(item.Value))
}
