package writing

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// CutTimeout allows for a few attempts at pausing all writes.
	CutTimeout = 30 * time.Second
	// maxPageBytes bounds an answer with records: the largest value, and as much again.
	maxPageBytes = 32 << 20
	// A page is requested pageTries times, with a growing pause in between.
	pageTries      = 5
	pagePause      = 100 * time.Millisecond
	pageTimeout    = time.Minute
	releaseTimeout = 4 * time.Second
)

// Remote returns the admin service of the node that has a shard of a cut. It implements the methods
// of Cluster that address a single node.
type Remote func(context.Context, *adminv1.CutShard) (adminv1.AdminClient, error)

// Read implements Cluster.
func (connect Remote) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	return connect.readKeys(ctx, cut, of, nil, after)
}

func (connect Remote) readKeys(ctx context.Context, cut []byte, of *adminv1.CutShard, keys *adminv1.CutKeys, after []byte) (*adminv1.ReadCutResponse, error) {
	admin, err := connect(ctx, of)
	if err != nil {
		return nil, err
	}
	req := &adminv1.ReadCutRequest{Cut: cut, Shard: of.GetShard(), From: of.GetFrom(), To: of.GetTo(), Keys: keys, After: after, Extended: true}
	for try := 1; ; try++ {
		once, cancel := context.WithTimeout(ctx, pageTimeout)
		page, err := admin.ReadCut(once, req, grpc.MaxCallRecvMsgSize(maxPageBytes))
		cancel()
		if err = wire.ErrorFromStatus(err, wire.Unsent); errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return nil, kverr.New(kverr.Unavailable, "the node at %s did not respond within %s; kvctl cluster status shows which nodes are missing",
				of.GetAddress(), pageTimeout)
		}
		if !kverr.IsTransient(err) || try == pageTries || ctx.Err() != nil {
			return page, err
		}
		_ = clock.Sleep(ctx, time.Duration(try)*pagePause) // the next call reports the end of ctx
	}
}

// Release implements Cluster. After a failure, the shard is released with the whole cut.
func (connect Remote) Release(ctx context.Context, cut []byte, of *adminv1.CutShard) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	if admin, err := connect(ctx, of); err == nil {
		_, _ = admin.ReadCut(ctx, &adminv1.ReadCutRequest{Cut: cut, Shard: of.GetShard(), Release: true})
	}
}
