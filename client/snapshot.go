package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
)

// snapshotCloseTimeout bounds Snapshot.Close.
const snapshotCloseTimeout = time.Second

// Snapshot reads some selections of keys as they were at one moment, whatever is written later.
// It is safe for concurrent use, and lasts until it is closed or has not been read for five minutes.
//
// Each part of a snapshot is on one node. A read waits for a node that stalls, until the context's
// deadline or the client's timeout, and can then be retried. A node that stops gracefully gives readers
// some seconds to finish. It loses its part then, in a crash, or at a limit. A read of keys that have changed
// since then fails with [ErrSnapshotGone], whose message names the cause.
type Snapshot struct {
	client     *Client
	at         Token
	selections []Keys
	checked    keyrange.Set
	closed     atomic.Bool
}

// Snapshot opens a snapshot of the selected keys at a moment during the call. Each later read must lie
// within one of the selections. Close the snapshot when you have finished.
//
//	snap, err := c.Snapshot(ctx, client.Prefix("user/"), client.Key("config"))
//
// If the keys keep changing while the snapshot is opened, their writers wait briefly, so select no more
// than you need. Writers never wait for an open snapshot. ctx applies only to the opening.
func (c *Client) Snapshot(ctx context.Context, selections ...Keys) (_ *Snapshot, err error) {
	ctx, t := c.trace(ctx, verbSnapshot, len(selections))
	defer t.end(nil, &err)
	if len(selections) == 0 {
		return nil, invalid(verbSnapshot.String(), "", "no keys are selected; pass a selection such as Prefix(\"user/\") or All()")
	}
	var ranges []Keys
	for _, keys := range selections {
		if problem := keys.check(); problem != "" {
			return nil, invalid(verbSnapshot.String(), "", "%s", problem)
		}
		if !keys.nothing {
			ranges = append(ranges, keys)
		}
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	if err := c.awaitMap(ctx, verbSnapshot); err != nil {
		return nil, err
	}
	if len(ranges) == 0 {
		return &Snapshot{client: c}, nil
	}
	m, err := c.openSelections(ctx, ranges)
	if err != nil {
		return nil, err
	}
	return &Snapshot{client: c, at: m.token, selections: ranges, checked: m.checked}, nil
}

// awaitMap connects if the client has no shard map yet.
func (c *Client) awaitMap(ctx context.Context, v verb) error {
	if c.topology.epoch() == 0 || c.isClosed() {
		retry := newStreamRetry(c, v, 0, replicaLeader)
		if _, _, err := retry.connect(ctx); err != nil && (c.topology.epoch() == 0 || c.isClosed()) {
			return err
		}
	}
	return nil
}

// Get reads a key, or returns [ErrNotFound].
func (s *Snapshot) Get(ctx context.Context, key string) (Item, error) {
	results, err := s.GetMany(ctx, []string{key})
	if err != nil {
		return Item{}, err
	}
	return results[0].Item, results[0].Err
}

// GetMany reads several keys. It returns one result per key, in order, whose Err is nil or
// [ErrNotFound]. If it fails, there are no results.
func (s *Snapshot) GetMany(ctx context.Context, keys []string) (results []GetResult, err error) {
	ctx, t := s.client.trace(ctx, verbGet, len(keys))
	defer t.end(nil, &err)
	distinct := slices.Compact(slices.Sorted(slices.Values(keys)))
	for _, key := range distinct {
		if err := s.admit(verbGet, Key(key)); err != nil {
			return nil, err
		}
	}
	ctx, cancel := s.client.withTimeout(ctx)
	defer cancel()
	items, err := keptReader{client: s.client, verb: verbGet, at: s.at}.read(ctx, distinct)
	if err != nil {
		return nil, err
	}
	found := byKey(items)
	results = make([]GetResult, len(keys))
	for i, key := range keys {
		results[i] = resultOf(verbGet, found[key])
	}
	return results, nil
}

// Scan is [Client.Scan] on the snapshot. It accepts [Limit], [Reverse], [StartAfter], [KeysOnly],
// [AnyType] and [WithReport].
func (s *Snapshot) Scan(ctx context.Context, keys Keys, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		if err := s.admit(verbScan, keys); err != nil {
			yield(Item{}, err)
			return
		}
		s.client.scanInto(ctx, verbScan, keys, s.scanOptions(opts), yield)
	}
}

// List is [Client.List] on the snapshot, with the options of [Snapshot.Scan].
func (s *Snapshot) List(ctx context.Context, prefix, separator string, opts ...ScanOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if err := s.admit(verbList, Prefix(prefix)); err != nil {
			yield(Entry{}, err)
			return
		}
		s.client.List(ctx, prefix, separator, s.scanOptions(opts)...)(yield)
	}
}

// Count is [Client.Count] on the snapshot.
func (s *Snapshot) Count(ctx context.Context, keys Keys, opts ...ScanOption) (uint64, error) {
	if err := s.admit(verbCount, keys); err != nil {
		return 0, err
	}
	return s.client.Count(ctx, keys, s.scanOptions(opts)...)
}

func (s *Snapshot) scanOptions(opts []ScanOption) []ScanOption {
	return append(slices.Clip(opts), scanOption(func(c *scanConfig) {
		if c.consistent {
			c.reject("At cannot be used with a snapshot, which has its own moment")
		}
		c.readFrom(s.at)
	}))
}

// admit refuses keys that the opening has not checked, because they need not show the same moment (RG8).
func (s *Snapshot) admit(v verb, keys Keys) error {
	switch problem := keys.check(); {
	case s.closed.Load():
		return &Error{Op: v.String(), Kind: ErrSnapshotGone, Err: errors.New("the snapshot has been closed; open a new one")}
	case problem != "":
		return invalid(v.String(), "", "%s", problem)
	case !keys.nothing && !s.checked.Covers(keys.asRange()):
		return invalid(v.String(), keys.from, "the keys are not within one of the snapshot's selections; include them when you open the snapshot")
	}
	return nil
}

// Close frees the snapshot on the nodes, also for all that have its token. Later reads through s fail
// with [ErrSnapshotGone], and calling Close again has no effect. An error only means that a node was not
// reached within a second, and so keeps its part until that expires.
func (s *Snapshot) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), snapshotCloseTimeout)
	defer cancel()
	if err := s.client.sendRelease(ctx, s.at.kept, false); err != nil {
		return &Error{Op: "close snapshot", Kind: ErrUnavailable, Err: fmt.Errorf("%v; the node drops the snapshot within five minutes", err)}
	}
	return nil
}
