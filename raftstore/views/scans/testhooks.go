// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package scans

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
)

const NodeReadWait = nodeReadWait

// Describe returns why a view refuses a replica that had the given epoch when the read arrived.
func Describe(g *group.Group, epoch uint64, view state.Reader) (refusal, err error) {
	sh := share{group: g, epoch: epoch, mark: g.Applied().Mark()}
	err = sh.describe(view)
	return sh.err, err
}

// ViewWork returns the seeks of all views of the node, plus the records that they have passed.
func (s *Service) ViewWork() uint64 { return s.opts.Views.Work() }

// Jumps returns how many gaps the view's cursors have skipped.
func (v *NodeView) Jumps() (n uint64, err error) {
	err = v.pin.Hold(func() error {
		n = v.iterators.Gaps.Jumps()
		return nil
	})
	return n, err
}

// UsePlain is Use with a data cursor that has neither gaps nor bounds, and with no index.
func (v *NodeView) UsePlain(fn func(scan.NodeCursors) error) error {
	return v.pin.Use(func() error {
		index, _ := keyindex.Bounds()
		it, err := v.iterators.Data.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{UpperBound: index}})
		if err != nil {
			return err
		}
		return errors.Join(fn(scan.NodeCursors{Data: plainCursor{it}}), it.Close())
	})
}

type plainCursor struct{ *pebble.Iterator }

func (c plainCursor) Find(key []byte) bool { return c.SeekPrefixGE(key) }

// MakeCurrent brings one replica up to a linearizable read.
func (s *Service) MakeCurrent(ctx context.Context, g *group.Group) error {
	return s.makeCurrent(ctx, new(replica.NodeReadSpec), []share{{group: g}})
}
