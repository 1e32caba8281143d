package raftstore

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/views/usage"
	"github.com/ringfort/ringfort/shardmap"
)

// NewUsageMeter returns a meter of the store's data shards, for storage quotas. The caller runs it.
func (s *Store) NewUsageMeter(seed uint64) *usage.Meter {
	return usage.NewMeter(usage.Options{
		Replicas: s.meteredReplicas, Reserve: s.env.WatchReserve, Load: s.engine.Budget().RequestPressure, Seed: seed, Logger: s.opts.Logger,
	})
}

func (s *Store) meteredReplicas() (replicas []usage.Replica) {
	for _, g := range s.Groups() {
		if g.Shard() != shardmap.SystemShard && !g.Blank() && g.Role().ServesNobody() == nil {
			r := usage.Replica{Changes: g.Changes(), Leads: g.Leads(), Read: viewReader{g}.read}
			if r.Leads && g.Applied().Current().SiteMode == state.Serving { // a standby repeats the evictions of its primary
				r.Remove = evicter{g}.remove
			}
			replicas = append(replicas, r)
		}
	}
	return replicas
}

type viewReader struct{ group *group.Group }

func (r viewReader) read(ctx context.Context, fn func(scan.Cursor, shardmap.Arc) error) error {
	view, err := r.group.BriefView(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	return view.Use(func(at scan.Cursor) error { return fn(at, view.Record.Arc) })
}
