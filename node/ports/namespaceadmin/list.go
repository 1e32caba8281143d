package namespaceadmin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// parallelReads bounds the states that one listing reads at a time.
	parallelReads = 32
	// parallelScans leaves half of the node's scans to others.
	parallelScans = 8
)

// ListNamespaces implements adminv1.NamespacesServer. Each step takes only a part of the caller's time, so
// that a shard without a quorum cannot hide the namespaces of the others.
func (s *Service) ListNamespaces(ctx context.Context, _ *adminv1.ListNamespacesRequest) (*adminv1.ListNamespacesResponse, error) {
	ctx = executor.Identified(ctx)
	var incomplete atomic.Bool
	scanning, cancel := withPartOfTime(ctx, 0.4)
	defer cancel()
	skip := client.SkipUnavailable(func(shardmap.Arc, error) { incomplete.Store(true) })
	names, err := s.names(scanning, shardmap.Arc{To: shardmap.Slots}, client.Piecewise(), skip)
	if err != nil && (scanning.Err() != nil || kverr.KindOf(err) == kverr.Deadline) {
		incomplete.Store(true)
		names = s.survivingNames(ctx)
	} else if err != nil {
		return nil, err
	}
	ctx, cancel = withPartOfTime(ctx, 0.8)
	defer cancel()
	found := make([]*adminv1.Namespace, len(names))
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(parallelReads)
	for i, name := range names {
		reading.Go(func() (err error) {
			found[i], err = s.read(ctx, name)
			if kind := kverr.KindOf(err); kind == kverr.Unavailable || kind == kverr.NotLeader || kind == kverr.Deadline {
				incomplete.Store(true)
				return nil
			}
			return err
		})
	}
	if err := reading.Wait(); err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(n *adminv1.Namespace) bool { return n == nil })
	slices.SortFunc(found, func(a, b *adminv1.Namespace) int { return strings.Compare(a.GetName(), b.GetName()) })
	return &adminv1.ListNamespacesResponse{Namespaces: found, Incomplete: incomplete.Load()}, nil
}

// withPartOfTime returns a context that ends after a fraction of the time that ctx has left.
func withPartOfTime(ctx context.Context, fraction float64) (context.Context, context.CancelFunc) {
	deadline, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Duration(fraction*float64(time.Until(deadline))))
}

// survivingNames asks any replica of each shard, so it waits only for shards that have none left.
func (s *Service) survivingNames(ctx context.Context) []string {
	ctx, cancel := withPartOfTime(ctx, 0.5)
	defer cancel()
	shards := s.Executor.Map().Records()
	names := make([][]string, len(shards))
	var scanning errgroup.Group
	scanning.SetLimit(parallelScans)
	for i, shard := range shards {
		if shard.Shard == shardmap.SystemShard {
			continue
		}
		scanning.Go(func() (err error) {
			names[i], err = s.names(ctx, shard.Arc, client.Any())
			return err
		})
	}
	_ = scanning.Wait() // the listing is reported as incomplete in any case
	return slices.Concat(names...)
}

// names returns the namespaces in a range of slots.
func (s *Service) names(ctx context.Context, slots shardmap.Arc, opts ...client.ScanOption) (names []string, _ error) {
	for name, err := range s.Namespaces.Names(ctx, slots, opts...) {
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

// read describes a namespace, or returns nil if it has been removed since the scan.
func (s *Service) read(ctx context.Context, name string) (*adminv1.Namespace, error) {
	res, err := s.do(ctx, name, &mvcc.Status{})
	switch {
	case errors.Is(err, wire.ErrIncompleteCollection):
		n := s.describe(name, &mvcc.State{})
		n.State = adminv1.NamespaceState_NAMESPACE_STATE_RESTORING
		return n, nil
	case errors.Is(err, mvcc.ErrNoNamespace):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return s.describe(name, res.State), nil
}

func (s *Service) describe(name string, state *mvcc.State) *adminv1.Namespace {
	slot := shardmap.SlotOf(database.NamespaceKey(name))
	record, _ := s.Executor.Map().Lookup(slot) // a request has just succeeded, so there is a map
	n := &adminv1.Namespace{
		Name: name, Slot: uint32(slot), Shard: uint64(record.Shard), State: adminv1.NamespaceState_NAMESPACE_STATE_READY,
		Revision: state.Revision, CompactRevision: max(state.Compacted, 0), Keys: state.Keys, Leases: state.Leases, Bytes: state.Bytes,
		Limits: &adminv1.NamespaceLimits{
			MaxBytes: new(state.Limits.MaxBytes), RetainRevisions: new(state.Limits.RetainRevisions),
			RetainForUs: new(state.Limits.RetainFor.Microseconds()),
		},
	}
	switch {
	case state.Importing:
		n.State = adminv1.NamespaceState_NAMESPACE_STATE_IMPORTING
	case state.Full():
		n.State = adminv1.NamespaceState_NAMESPACE_STATE_FULL
	}
	return n
}
