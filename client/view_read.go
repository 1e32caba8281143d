package client

import (
	"context"
	"slices"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/scanpool"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file reads single keys from the snapshots of a View.

// read fetches keys from the run's snapshots. If that fails, the run continues on the current data, whose
// read also reports any lasting error.
func (tx *Tx) read(keys []string) ([]Item, error) {
	ctx, cancel := tx.rounds.client.withTimeout(tx.ctx)
	defer cancel()
	if tx.moment != nil {
		if items := tx.rounds.client.readKept(ctx, tx.moment.token, keys); len(items) == len(keys) {
			return items, nil
		}
		tx.moment = nil
	}
	return tx.rounds.read(ctx, unread(keys))
}

// readKept returns the items that it could read, in any order.
func (c *Client) readKept(ctx context.Context, at Token, keys []string) []Item {
	asked, found := make([][]*kvv1.SnapshotKey, len(at.kept)), make([][]Item, len(at.kept))
	for _, key := range keys {
		slot := slotOf(key)
		i := slices.IndexFunc(at.kept, func(k keptSnapshot) bool {
			return slices.ContainsFunc(k.slots, func(arc shardmap.Arc) bool { return arc.Contains(slot) })
		})
		if i < 0 || c.limits.check(verbView, verbGet, key, nil) != nil {
			return nil
		}
		asked[i] = append(asked[i], &kvv1.SnapshotKey{Key: []byte(key)})
	}
	var calls sync.WaitGroup
	for i, k := range at.kept {
		if node := c.keeperOf(k); node != nil && len(asked[i]) > 0 {
			calls.Go(func() { found[i] = node.readKept(ctx, at, k.id, asked[i]) })
		}
	}
	calls.Wait()
	return slices.Concat(found...)
}

func (n *conn) readKept(ctx context.Context, at Token, snapshot uint64, keys []*kvv1.SnapshotKey) (items []Item) {
	retry := newStreamRetry(n.client, verbView, shardmap.SlotOf(keys[0].Key), replicaLeader)
	retry.probe.try.conn, retry.flowing = n, true // a slow node is still the only one with the snapshot
	for size := 0; len(keys) > 0 && size <= maxTxnRead; {
		service, err := n.awaitReady(ctx)
		if err != nil {
			return nil
		}
		attempt, cancel := context.WithTimeout(ctx, scanIdleTimeout)
		stay := retry.leaveIfTroubled(func(error) { cancel() })
		req := &kvv1.SnapshotReadRequest{Snapshot: snapshot, Keys: keys[:min(len(keys), scanpool.PageItems)]}
		response, err := kvv1.NewSnapshotsClient(service.channel).Read(attempt, req)
		err = streamError(stay(err))
		cancel()
		if kverr.KindOf(err) == kverr.Overloaded && retry.pause(ctx, retryAfter(err)) == nil {
			continue
		}
		if got := len(response.GetItems()); got == 0 || got > len(keys) {
			return nil
		}
		for i, stored := range response.Items {
			stored.Key = keys[i].Key
			served := Served{By: servedBy(kvv1.ServedBy_SERVED_BY_REPLICA), Node: string(n.name()), ShardVersion: at.at(shardmap.SlotOf(keys[i].Key))}
			items, size = append(items, itemOf(stored, served)), size+len(stored.Value)
		}
		keys = keys[len(response.Items):]
	}
	return items
}
