package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/scanpool"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file reads single keys from kept snapshots.

var neverKept = &snapshotLoss{reason: "no node has kept a snapshot of these keys, because it was at its limit or low on disk space"}

// keptReader reads keys as they were at the moment of a token.
type keptReader struct {
	client     *Client
	verb       verb
	at         Token
	maxSilence time.Duration // see pin
	substitute bool          // it reads in place of another, and so gives up at a loss
}

// read returns an item for each of the distinct keys, in any order.
func (r keptReader) read(ctx context.Context, keys []string) ([]Item, error) {
	asked := make([][]string, len(r.at.kept))
	for _, key := range keys {
		if err := r.client.limits.check(r.verb, verbGet, key, nil); err != nil {
			return nil, err
		}
		slot := slotOf(key)
		i := slices.IndexFunc(r.at.kept, func(k keptSnapshot) bool { return k.has(slot) })
		if i < 0 {
			return nil, goneError(r.verb, neverKept)
		}
		asked[i] = append(asked[i], key)
	}
	if len(r.at.kept) > 1 { // the parts that are not read must last as long as the others
		r.client.noteUses(r.at.kept, snapshotUse{})
	}
	found, errs := make([][]Item, len(asked)), make([]error, len(asked))
	var calls sync.WaitGroup
	for i, k := range r.at.kept {
		if len(asked[i]) > 0 {
			calls.Go(func() { found[i], errs[i] = r.readAt(ctx, k, asked[i]) })
		}
	}
	calls.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return nil, errs[i]
	}
	return slices.Concat(found...), nil
}

// readAt reads the keys of one snapshot, a page at a time.
func (r keptReader) readAt(ctx context.Context, k keptSnapshot, keys []string) (items []Item, _ error) {
	for len(keys) > 0 {
		page, err := r.readPage(ctx, k, keys[:min(len(keys), scanpool.PageItems)])
		if err != nil {
			return nil, err
		}
		items = append(items, page...)
		keys = keys[len(page):]
	}
	return items, nil
}

// readPage returns the items of the first keys in order, or else those of all keys in any order.
func (r keptReader) readPage(ctx context.Context, k keptSnapshot, keys []string) ([]Item, error) {
	search := opening{client: r.client, verb: r.verb, since: r.at}
	for _, key := range keys {
		search.ranges = append(search.ranges, Key(key))
	}
	search.slots, _ = divideSlots(r.client.shardsOf(search.ranges), k.slots)
	node := r.client.keeperOf(k)
	if node == nil {
		return r.readElsewhere(ctx, &pin{search: search, loss: lostWithNode}, keys)
	}
	p := newPin(node, r.maxSilence, search)
	retry := newStreamRetry(r.client, r.verb, slotOf(keys[0]), replicaLeader)
	retry.probe.try.conn, retry.probe.lastNode = node, node
	for {
		items, err := r.ask(ctx, p, k.id, keys)
		if err == nil {
			p.substitute.release(ctx, r.client)
			return items, nil
		}
		kind := kverr.KindOf(err)
		if r.substitute && kind == kverr.Internal {
			return nil, callError(&retry.probe, ErrInternal, err)
		}
		if kind == kverr.Compacted || kind == kverr.Internal { // damage may be this node's alone
			p.loss = lossAt(node, err.Error())
		}
		if r.substitute && kind == kverr.Compacted {
			return nil, goneError(r.verb, p.loss)
		}
		p.afterFailure(ctx, kind)
		if p.released() {
			return r.readElsewhere(ctx, p, keys)
		}
		if err := retry.afterFailure(ctx, err); err != nil {
			return nil, err
		}
	}
}

func (r keptReader) ask(ctx context.Context, p *pin, snapshot uint64, keys []string) ([]Item, error) {
	service, err := p.node.awaitReady(ctx)
	if err != nil {
		return nil, err
	}
	req := &kvv1.SnapshotReadRequest{Snapshot: snapshot}
	for _, key := range keys {
		req.Keys = append(req.Keys, &kvv1.SnapshotKey{Key: []byte(key)})
	}
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := p.watch(ctx, 0, cancel)
	response, err := kvv1.NewSnapshotsClient(service.channel).Read(attempt, req)
	if err := stop(err); err != nil {
		return nil, streamError(err)
	}
	if got := len(response.Items); got == 0 || got > len(keys) {
		return nil, kverr.New(kverr.Internal, "the response has %d items for %d keys", got, len(keys))
	}
	items := make([]Item, len(response.Items))
	for i, stored := range response.Items {
		stored.Key = req.Keys[i].Key
		version := r.at.at(shardmap.SlotOf(stored.Key))
		items[i] = itemOf(stored, Served{By: servedBy(kvv1.ServedBy_SERVED_BY_REPLICA), Node: string(p.node.name()), ShardVersion: version})
	}
	return items, nil
}

// readElsewhere reads from substitutes, which exist for as long as the keys are unchanged.
func (r keptReader) readElsewhere(ctx context.Context, p *pin, keys []string) ([]Item, error) {
	var err error
	if p.substitute == nil {
		p.substitute, err = p.search.try(ctx)
	}
	switch {
	case errors.Is(err, errRangeChanged) && p.loss.silent:
		return nil, &Error{Op: r.verb.String(), Kind: ErrUnavailable, Err: fmt.Errorf("%s; retry", p.loss.reason)}
	case errors.Is(err, errRangeChanged):
		return nil, goneError(r.verb, p.loss)
	case err != nil:
		return nil, err
	}
	defer p.substitute.release(ctx, r.client)
	r.at.kept, r.substitute = p.substitute.token.kept, true
	items, err := r.read(ctx, keys)
	if errors.Is(err, ErrSnapshotGone) && (p.loss == nil || p.loss.silent) { // the original may still exist
		return nil, &Error{Op: r.verb.String(), Kind: ErrUnavailable, Err: fmt.Errorf("%w; retry", errLeftNode)}
	}
	return items, err
}
