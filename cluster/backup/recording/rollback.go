package recording

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file notices that a cluster has lost recorded writes, as it does when all nodes return from disk
// images. A shard accepts the recording's position again once a new write has passed it (BS10).

// probesAtOnce bounds the watches that look for recorded changes.
const probesAtOnce = 16

var ErrRolledBack = errors.New("the cluster has lost writes that were already recorded")

// lastChanges has the last recorded change of each shard.
type lastChanges struct {
	all     []backup.ChangeID
	doubted []backup.ChangeID // their shards have been out of sight since they were recorded
}

// add notes a change set.
func (l *lastChanges) add(ch *client.Changes) {
	id := backup.ChangeID{Slot: shardmap.SlotOf([]byte(ch.Events[0].Key)), Version: ch.Version}
	l.all = append(slices.DeleteFunc(l.all, inSlots(ch.Slots())), id)
}

func inSlots(slots shardmap.Arc) func(backup.ChangeID) bool {
	return func(id backup.ChangeID) bool { return backup.OrAllSlots(slots).Contains(id.Slot) }
}

// doubt makes the next call of confirm check the changes of some slots; zero means all.
func (l *lastChanges) doubt(slots shardmap.Arc) {
	l.doubted = slices.DeleteFunc(l.doubted, inSlots(slots))
	for _, id := range l.all {
		if inSlots(slots)(id) {
			l.doubted = append(l.doubted, id)
		}
	}
}

// Confirm checks the doubted changes of some slots. It is called when their shards have just answered,
// so that one that is down does not hold up the others.
func (f *follower) Confirm(ctx context.Context, slots shardmap.Arc) error {
	l := &f.last
	if !slices.ContainsFunc(l.doubted, inSlots(slots)) {
		return nil
	}
	probes, ctx := errgroup.WithContext(ctx)
	probes.SetLimit(probesAtOnce)
	for _, id := range l.doubted {
		if inSlots(slots)(id) {
			probes.Go(func() error { return f.feed.Confirm(ctx, clienthooks.ClusterOf(f.at), id) })
		}
	}
	err := probes.Wait()
	if err == nil {
		l.doubted = slices.DeleteFunc(l.doubted, inSlots(slots))
	}
	return err
}

// checkPosition finds out whether lost writes are the reason why a shard has refused the watch.
func (f *follower) checkPosition(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, FinishWithin)
	defer cancel()
	head, err := f.feed.Head(asking)
	if err != nil {
		return fmt.Errorf("%w: a shard has refused the recording's position, and another does not answer: %v", client.ErrUnavailable, err)
	}
	if !backup.PositionOf(f.at).Within(backup.PositionOf(head)) {
		return ErrRolledBack
	}
	f.last.doubt(shardmap.Arc{}) // a write may have passed the position since
	return f.Confirm(ctx, shardmap.Arc{})
}

// Confirm reads a change again.
func (w WatchFeed) Confirm(ctx context.Context, cluster string, id backup.ChangeID) error {
	slot := shardmap.Arc{From: id.Slot, To: id.Slot + 1}
	from := clienthooks.Position(cluster, map[shardmap.Arc]uint64{slot: id.Version - 1}).(client.Token)
	for ch, err := range w.Watch(ctx, client.All().InSlots(slot), client.From(from), client.WithProgress(), client.WithStalls(), collectionclient.WithPatches(), collectionclient.WithFlushes()) {
		switch {
		case errors.Is(err, client.ErrCompacted):
			// The history begins at a version that the shard has had. If the change was lost, that is also
			// after the recording's position, whose watch then reports the gap.
			return nil
		case err != nil:
			return err
		case ch.Kind == client.Stalled:
			return ch.Err
		case len(ch.Events) > 0 && ch.Version == id.Version:
			return nil
		case backup.PositionOf(ch.Token).At(uint32(id.Slot)) >= id.Version:
			return ErrRolledBack
		}
	}
	return client.ErrUnavailable
}
