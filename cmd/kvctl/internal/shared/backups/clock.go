package backups

import (
	"context"
	"fmt"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
)

// clocksDiffer is the difference between this machine and the cluster that no network delay explains.
const clocksDiffer = 5 * time.Second

// LocalTime returns the time of this machine.
func LocalTime(env *cmdenv.Env) time.Time { return time.UnixMicro(int64(env.Clock.WallMicros())) }

// clusterTime asks a node for the time. It also returns how far this machine's clock is from that.
func clusterTime(ctx context.Context, env *cmdenv.Env, limit time.Duration) (_ backup.Reading, off time.Duration, err error) {
	asked := LocalTime(env)
	answer, err := admin.Call(ctx, env.Cluster.AnyUser().Within(limit), admin.Conn.ClusterTime, &adminv1.ClusterTimeRequest{})
	r, own := backup.Reading{Time: time.UnixMicro(answer.GetUnixUs()), Agreed: answer.GetAgreed()}, LocalTime(env)
	if err != nil || !r.Time.Before(asked) && !r.Time.After(own) { // the same time, without the delay
		r.Time = own
	}
	return r, own.Sub(r.Time), err
}

// ClusterClock returns the clock for a recording or a restore. Without a majority, it shows the earlier of
// the node's time and this machine's, which neither expires a key early nor promises changes too soon.
func ClusterClock(env *cmdenv.Env) *backup.Clock {
	var first, warning sync.Once
	return backup.NewClock(env.Clock, func(ctx context.Context) backup.Reading {
		r, off, err := clusterTime(ctx, env, 3*admin.ProbeTimeout)
		first.Do(func() { // later, the clock runs on from its last reading
			if err != nil && ctx.Err() == nil {
				env.Out.Note("warning: using this machine's clock, because the cluster did not tell its time: %v", err)
			}
		})
		if off.Abs() > clocksDiffer {
			warning.Do(func() {
				env.Out.Note("warning: the clocks of this machine and of the cluster differ by %s; synchronize them", off.Abs().Round(time.Second))
			})
		}
		if !r.Agreed && off < 0 {
			r.Time = r.Time.Add(off)
		}
		return r
	})
}

// RelativeTime resolves a value of --at such as -10m.
func RelativeTime(ctx context.Context, env *cmdenv.Env, text string) (time.Time, error) {
	r, off, err := clusterTime(ctx, env, env.TimeoutOr(cmdenv.FailoverTimeout))
	if err != nil {
		return time.Time{}, fmt.Errorf("--at %s: ask the cluster for the time: %w", text, err)
	}
	if !r.Agreed && off.Abs() > clocksDiffer {
		return time.Time{}, exit.Usagef("correct the wrong clock, or pass an absolute time",
			"--at %s is ambiguous: the clocks of this machine and of the node differ by %s", text, off.Abs().Round(time.Second))
	}
	return timeflag.ParseAt(text, r.Time)
}
