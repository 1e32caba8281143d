package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
)

const timeRetryPause = 100 * time.Millisecond

// ShardTime asks the endpoints for the shard time until ctx ends. Unlike a route, it needs no permission
// to view the cluster.
func (c *Cluster) ShardTime(ctx context.Context) (time.Time, error) {
	ctx, answered := context.WithCancel(ctx) // a hung endpoint must not use up the time
	defer answered()
	for {
		times, errs := fanout.Try(fanout.AtOnce, c.Target.Endpoints, func(address string) (time.Time, error) {
			now, err := c.timeAt(ctx, address)
			if err == nil {
				answered()
			}
			return now, err
		})
		if i := slices.Index(errs, nil); i >= 0 {
			return times[i], nil
		}
		for _, err := range errs {
			if kverr.IsDenial(err) {
				return time.Time{}, err
			}
		}
		if err := clock.Sleep(ctx, timeRetryPause); err != nil {
			return time.Time{}, kverr.New(kverr.Unavailable, "no node has reported the shard time: %v", cmp.Or(errs...))
		}
	}
}

func (c *Cluster) timeAt(ctx context.Context, address string) (time.Time, error) {
	conn, err := c.open(address)
	if err != nil {
		return time.Time{}, err
	}
	defer conn.close()
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	answer, err := conn.HistoryTime(ctx, &adminv1.HistoryTimeRequest{})
	if err != nil {
		return time.Time{}, wire.ErrorFromStatus(err, wire.Unsent)
	}
	return time.UnixMicro(int64(answer.GetTimeUs())), nil
}
