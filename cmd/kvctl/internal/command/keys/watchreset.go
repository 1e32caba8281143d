package keys

import (
	"context"
	"errors"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

// itemCost is about what client.MaxBacklog counts for a change beside its key and value.
const itemCost = 256

// reset prints the existing keys in place of changes that are not known. It has one token at its end, so a
// reader that is interrupted before that begins again.
func (w *watching) reset(ctx context.Context) error {
	for {
		if err := w.out.mark("reset", client.Token{}); err != nil {
			return err
		}
		w.listed = 0
		from, err := w.list(ctx)
		if err == nil {
			w.from, w.ready = from, true
			return w.out.mark("synced", w.from)
		}
		lost := errors.Is(err, client.ErrChanged) || errors.Is(err, client.ErrCompacted) || errors.Is(err, client.ErrSnapshotGone)
		if !lost || !w.resync {
			return keyspace.SuggestRestart(err)
		}
		w.printer.Note("reading the keys again: %v", err)
	}
}

// list prints the keys of all selections, and returns the position from which the watch continues.
func (w *watching) list(ctx context.Context) (client.Token, error) {
	if len(w.keys) == 1 {
		return w.items(ctx, w.client, w.keys[0])
	}
	if w.piecewise {
		return w.listPiecewise(ctx)
	}
	var position client.Token
	err := withOwnSnapshot(ctx, w.client, w.keys, func(snapshot *client.Snapshot) (err error) {
		for _, keys := range w.keys {
			// Each scan of a snapshot reports the position of all its selections.
			if position, err = w.items(ctx, snapshot, keys); err != nil {
				return err
			}
		}
		return nil
	})
	return position, err
}

// listPiecewise returns a position that precedes all its scans, because they have no common one.
func (w *watching) listPiecewise(ctx context.Context) (from client.Token, _ error) {
	for ch, err := range w.client.WatchMany(ctx, w.keys, client.KeysOnly()) {
		if err != nil {
			return from, err
		}
		from = ch.Token
		break
	}
	for _, keys := range w.keys {
		if _, err := w.items(ctx, w.client, keys); err != nil {
			return from, err
		}
	}
	return from, nil
}

// items prints the existing keys of one selection, and returns the position of its scan.
func (w *watching) items(ctx context.Context, from keyspace.Scanner, keys client.Keys) (client.Token, error) {
	var report client.ScanReport
	opts := []client.ScanOption{client.AnyType(), client.WithReport(&report)}
	if w.piecewise {
		opts = append(opts, client.Piecewise(), client.BySlot())
	}
	if w.keysOnly {
		opts = append(opts, client.KeysOnly())
	}
	for item, err := range from.Scan(ctx, keys, opts...) {
		if err == nil {
			err = w.out.item(item)
		}
		if err != nil {
			return client.Token{}, err
		}
		w.seen++
		w.listed += int64(itemCost + len(item.Key) + len(item.Value))
	}
	return report.Token(), nil
}
