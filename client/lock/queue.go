package lock

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/lockqueue"
)

const (
	// entryTTL is how long the entry of a dead client stays in a queue.
	entryTTL = client.MinEphemeralTTL
	// flagTTL is how long the flag stays if the last waiter dies.
	flagTTL = time.Minute
	// queueTimeout bounds each use of a queue, because the lock may work while its queue does not.
	queueTimeout = 3 * time.Second
)

// queue orders the clients that wait for one lock (docs/design/locks.md). Each has an ephemeral key, its entry.
// The queue only says who should try next. Mutual exclusion rests on the lock's key alone.
type queue struct {
	client       *client.Client
	lock, prefix string
}

func newQueue(c *client.Client, key string) queue { return queue{c, key, lockqueue.Prefix(key)} }

// flag is a key that exists while there may be entries, because a Txn has no condition on a range.
// It sorts after all entries.
func (q queue) flag() string { return q.prefix + "waiting" }

// first returns the first of some keys, or the zero Item. It skips entries that are not ephemeral. A copy
// of a database can have those, and nobody would ever remove them.
func (q queue) first(ctx context.Context, keys client.Keys, opts ...client.ScanOption) (first client.Item, err error) {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	for item, scanErr := range q.client.Scan(ctx, keys, append(opts, client.Piecewise(), client.Limit(1), client.KeysOnly())...) {
		first, err = item, scanErr
	}
	counts := func(item client.Item) bool { return item.Ephemeral || item.Key == q.flag() }
	if err != nil || first.Key == "" || counts(first) {
		return first, err
	}
	for item, err := range q.client.Scan(ctx, keys, append(opts, client.Piecewise(), client.KeysOnly())...) {
		if err != nil || counts(item) {
			return item, err
		}
	}
	return client.Item{}, nil
}

// clearIfEmpty deletes the flag unless there are entries, and reports whether it has seen one. If it
// fails, the flag expires.
func (q queue) clearIfEmpty(ctx context.Context) (occupied bool) {
	first, err := q.first(ctx, client.Prefix(q.prefix))
	if err == nil && first.Key == q.flag() {
		// A client that has joined since the scan writes the flag after its entry.
		_, _ = q.client.Delete(ctx, q.flag(), client.IfVersion(first.Version))
		return false
	}
	return first.Key != ""
}

// place is a client's position in a queue.
type place struct {
	queue
	entry   *client.Registration
	flagDue *time.Timer // the flag must be written again
}

// join adds an entry after all existing ones. Its name begins with the shard's version, and id
// breaks ties. An entry that expires during a pause is restored at the same position.
func (q queue) join(ctx context.Context, id uint64) (*place, error) {
	ctx, cancel := withGrace(ctx) // an entry in doubt would delay the others
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	_, version, err := read(ctx, q.client, q.lock)
	if err != nil {
		return nil, err
	}
	p := &place{queue: q, flagDue: time.NewTimer(0)}
	p.entry, err = q.client.Register(ctx, fmt.Sprintf("%s%016x-%016x", q.prefix, version, id), nil, entryTTL,
		client.OnRestore(func() { p.flagDue.Reset(0) }))
	if err != nil {
		return nil, err
	}
	p.setFlag(ctx)
	return p, nil
}

func (p *place) setFlag(ctx context.Context) {
	p.flagDue.Reset(flagTTL / renewals)
	if _, err := p.client.Put(ctx, p.flag(), nil, client.WithTTL(flagTTL)); err != nil {
		p.flagDue.Reset(outagePause)
	}
}

// awaitFront returns when no entry precedes this one. It watches only the nearest, so a client that
// leaves wakes one other.
func (p *place) awaitFront(ctx context.Context) error {
	for {
		ahead, err := p.first(ctx, client.Range(p.prefix, p.entry.Key()), client.Reverse())
		if err != nil || ahead.Key == "" {
			return err
		}
		if err := await(ctx, p.client, ahead.Key, Holder.IsZero); err != nil {
			return err
		}
	}
}

// leave removes the entry. If that fails, the client retries in the background or lets it expire.
func (p *place) leave(ctx context.Context) {
	_ = p.entry.Close(ctx)
	p.flagDue.Stop()
}
