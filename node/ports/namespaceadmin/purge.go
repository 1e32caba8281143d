package namespaceadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// PurgeNamespaces compacts every namespace to its current revision, and waits until the leaders have freed
// the earlier ones. After an error, it has still done so for all that it could reach.
func (s *Service) PurgeNamespaces(ctx context.Context) error {
	ctx = executor.Identified(ctx)
	var unlisted error
	skip := client.SkipUnavailable(func(slots shardmap.Arc, cause error) {
		unlisted = fmt.Errorf("the slots %s cannot be read: %w", slots, cause)
	})
	names, err := s.names(ctx, shardmap.Arc{To: shardmap.Slots}, client.Piecewise(), skip)
	if err != nil {
		return err
	}
	errs := fanout.Map(fanout.Bounded, names, func(name string) error {
		if err := s.purge(ctx, name); err != nil && !hasNoPast(err) {
			return fmt.Errorf("namespace %s: %w", name, err)
		}
		return nil
	})
	return cmp.Or(unlisted, cmp.Or(errs...))
}

func (s *Service) purge(ctx context.Context, name string) error {
	n := s.Namespaces.Open(name)
	now, err := n.Current(ctx)
	if err != nil || now.Revision == 1 {
		return err
	}
	// A compaction that is refused still makes a new leader continue an earlier one.
	if _, err := n.Do(ctx, &mvcc.Compact{Revision: now.Revision}); err != nil && !errors.Is(err, mvcc.ErrCompacted) {
		return err
	}
	if err := n.AwaitFreed(ctx, now.Revision); err != nil {
		return fmt.Errorf("its old revisions are not freed yet: %w", err)
	}
	return nil
}

// hasNoPast reports whether a namespace has been removed or replaced meanwhile, or is still being copied from
// elsewhere. No client has written anything there that the purge should remove.
func hasNoPast(err error) bool {
	return errors.Is(err, mvcc.ErrNoNamespace) || errors.Is(err, mvcc.ErrFutureRevision) ||
		errors.Is(err, mvcc.ErrImporting) || errors.Is(err, wire.ErrIncompleteCollection)
}
