package namespaces

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tells which namespaces exist, and when the default one is created without being asked for.

// Names yields the names of the namespaces in a range of slots. There is no directory, so it scans them.
func (c *Client) Names(ctx context.Context, slots shardmap.Arc, opts ...client.ScanOption) iter.Seq2[string, error] {
	keys := client.Prefix(database.Namespaces.Prefix(nil)).InSlots(slots)
	opts = append([]client.ScanOption{client.KeysOnly()}, opts...)
	return func(yield func(string, error) bool) {
		for item, err := range c.executor.ScanStored(ctx, keys, opts...) {
			name, named := database.NamespaceOf(item.Key)
			if (named || err != nil) && !yield(name, err) {
				return
			}
		}
	}
}

// HasOthers reports whether the cluster has a namespace other than the default one.
func (c *Client) HasOthers(ctx context.Context) (bool, error) { return c.hasOthers(ctx, false) }

// hasOthers first reads the namespace that it found last, so that clients with a wrong login cannot use up
// the node's scans.
func (c *Client) hasOthers(ctx context.Context, serializable bool) (bool, error) {
	ctx = executor.Identified(access.With(ctx, access.Node())) // the caller may not be allowed to see them
	if name := c.lastOther.Load(); name != nil {
		other := c.Open(*name)
		other.Serializable = true
		if _, err := other.execute(ctx, &mvcc.Status{}); err == nil {
			return true, nil
		}
	}
	level := client.Piecewise()
	if serializable {
		level = client.Any()
	}
	for name, err := range c.Names(ctx, shardmap.Arc{To: shardmap.Slots}, level) {
		if err != nil {
			return false, err
		}
		if name != database.DefaultNamespace {
			c.lastOther.Store(&name)
			return true, nil
		}
	}
	return false, nil
}

// NewLimits returns the limits of a namespace whose creator names none.
func (c *Client) NewLimits() mvcc.Limits { return mvcc.Limits{MaxBytes: c.quota()} }

// checkImplied says why the absent default namespace must not pass for an empty one, or returns nil. A client
// that expects keys, in it or in another namespace, would conclude that they have all been deleted.
func (n Namespace) checkImplied(ctx context.Context, absent error) error {
	if errors.Is(absent, mvcc.ErrRemoved) || n.mayBeLost() {
		return withOtherRemedy(absent)
	}
	others, err := n.client.hasOthers(ctx, n.Serializable)
	if others {
		return withOtherRemedy(absent)
	}
	return err
}

func withOtherRemedy(absent error) error {
	return fmt.Errorf("%w, or log in as a user who has another namespace (kvctl user set NAME --namespace NAMESPACE)", absent)
}

func (n Namespace) create(ctx context.Context) error {
	_, err := n.send(ctx, &mvcc.Create{Limits: n.client.NewLimits()})
	if errors.Is(err, mvcc.ErrNamespaceExists) {
		return nil
	}
	return err
}
