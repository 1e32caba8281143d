package recording

import (
	"context"
	"iter"

	"golang.org/x/sync/semaphore"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/collectionclient"
)

// Watcher is the cluster's changes. A *client.Client is one, if it selects database.All.
type Watcher interface {
	Watch(ctx context.Context, keys client.Keys, opts ...client.WatchOption) iter.Seq2[client.Changes, error]
}

// Feed is what Follow needs of a Watcher.
type Feed interface {
	// Changes yields all changes after a position, or from now on if that is zero.
	Changes(ctx context.Context, after client.Token) iter.Seq2[client.Changes, error]
	// Head returns a position that includes every write acknowledged before the call.
	Head(ctx context.Context) (client.Token, error)
	// Confirm fails with errRolledBack if the history of the cluster has passed a change without having it.
	Confirm(ctx context.Context, cluster string, id backup.ChangeID) error
}

type WatchFeed struct{ Watcher }

func (w WatchFeed) Changes(ctx context.Context, after client.Token) iter.Seq2[client.Changes, error] {
	opts := []client.WatchOption{client.WithProgress(), client.WithStalls(), collectionclient.WithPatches(), collectionclient.WithFlushes()}
	if !after.IsZero() {
		opts = append(opts, client.From(after))
	}
	return w.Watch(ctx, client.All(), opts...)
}

// Head starts a watch of a nearly empty key range, only to learn where it begins.
func (w WatchFeed) Head(ctx context.Context) (client.Token, error) {
	for ch, err := range w.Watch(ctx, client.Range("\x00", "\x00\x00"), client.FromNow(), client.AnyType()) {
		if err != nil || !ch.Token.IsZero() {
			return ch.Token, err
		}
	}
	return client.Token{}, client.ErrUnavailable
}

// The bounds of a backlog. At either one the watch waits, and the nodes have to retain the changes.
const (
	backlogBytes = 64 << 20
	backlogSets  = 32 << 10
)

// backlog receives changes while a segment is being uploaded.
type backlog struct {
	queue chan *delivery
	room  *semaphore.Weighted // the receiver releases each delivery's bytes
}

// delivery is one result of a watch.
type delivery struct {
	client.Changes
	err   error
	bytes int64
}

func newBacklog() backlog {
	return backlog{make(chan *delivery, backlogSets), semaphore.NewWeighted(backlogBytes)}
}

func (b backlog) fill(ctx context.Context, changes iter.Seq2[client.Changes, error]) {
	const eventOverhead, spanOverhead = 80, 16
	for ch, err := range changes {
		size := 0
		for _, e := range ch.Events {
			size += eventOverhead + len(e.Key) + len(e.Value)
		}
		for range ch.Token.Versions() {
			size += spanOverhead
		}
		d := &delivery{ch, err, int64(min(size, backlogBytes))}
		if b.room.Acquire(ctx, d.bytes) != nil {
			return
		}
		select {
		case b.queue <- d:
		case <-ctx.Done():
			return
		}
	}
}
