package client

import (
	"context"
	"errors"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file lets package mirror confirm that the position of its watch is one moment, with the checks
// and holds that scans use (docs/design/watches.md).

func init() {
	clienthooks.SlotsOf = func(keys any) shardmap.Arc { return keys.(Keys).arc() }
	clienthooks.WithTimeout = func(ctx context.Context, c any) (context.Context, context.CancelFunc) {
		return c.(*Client).withTimeout(ctx)
	}
	clienthooks.WithProgressAtBarrier = func() any {
		return watchOption(func(c *watchConfig) { c.progressAtBarrier = true })
	}
	clienthooks.CheckUnchanged = func(ctx context.Context, c, keys, position any) error {
		return c.(*Client).checkUnchanged(ctx, keys.(Keys), position.(Token))
	}
	clienthooks.Hold = func(ctx context.Context, c, keys any) (<-chan struct{}, func()) {
		req := &kvv1.HoldRequest{Ranges: []*kvv1.KeyRange{keys.(Keys).proto(Token{})}}
		hold := c.(*Client).requestHold(ctx, verbWatch, req)
		return hold.answered, hold.release
	}
}

func (c *Client) checkUnchanged(ctx context.Context, keys Keys, position Token) error {
	result, err := c.checkRanges(ctx, verbWatch, keys.proto(position))
	switch {
	case err != nil:
		return err
	case result.Verdict == verdictUnchanged:
		return nil
	case result.Verdict == verdictCompacted:
		return &Error{Op: verbWatch.String(), Kind: ErrCompacted, Err: errors.New("the history does not reach back to the position")}
	}
	return &Error{Op: verbWatch.String(), Kind: ErrChanged, Err: errors.New("the keys have had a write after the position")}
}
