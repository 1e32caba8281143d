package admin

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const timeRetryPause = 100 * time.Millisecond

// ShardTime asks the endpoints for the shard time until ctx ends. Unlike a route, it needs no permission
// to view the cluster. Nodes of earlier releases do not tell, and the local clock is used for them.
func (c *Cluster) ShardTime(ctx context.Context) (time.Time, error) {
	for {
		var failed error
		for _, address := range c.Target.Endpoints {
			now, err := c.timeAt(ctx, address)
			if kind := kverr.KindOf(err); err == nil || kind == kverr.Unauthenticated || kind == kverr.Denied {
				return now, err
			}
			failed = err
		}
		if err := clock.Sleep(ctx, timeRetryPause); err != nil {
			return time.Time{}, kverr.New(kverr.Unavailable, "no node has reported the shard time: %v", failed)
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
	switch {
	case status.Code(err) == codes.Unimplemented:
		return time.Now(), nil
	case err != nil:
		return time.Time{}, wire.ErrorFromStatus(err, wire.Unsent)
	}
	return time.UnixMicro(int64(answer.GetTimeUs())), nil
}
