package namespaceadmin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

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

// parallelReads bounds the states that one listing reads at a time.
const parallelReads = 32

// ListNamespaces implements adminv1.NamespacesServer.
func (s *Service) ListNamespaces(ctx context.Context, _ *adminv1.ListNamespacesRequest) (*adminv1.ListNamespacesResponse, error) {
	ctx = executor.Identified(ctx)
	var incomplete atomic.Bool
	names, err := s.names(ctx, func(shardmap.Arc, error) { incomplete.Store(true) })
	if err != nil {
		return nil, err
	}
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

// names returns the namespaces of all shards that answer, and passes the slots of the others to missing.
func (s *Service) names(ctx context.Context, missing func(shardmap.Arc, error)) (names []string, _ error) {
	keys := client.Prefix(database.Namespaces.Prefix(nil))
	for item, err := range s.Executor.ScanStored(ctx, keys, client.Piecewise(), client.KeysOnly(), client.SkipUnavailable(missing)) {
		if err != nil {
			return nil, err
		}
		if name, ok := database.NamespaceOf(item.Key); ok {
			names = append(names, name)
		}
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
