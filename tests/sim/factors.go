package sim

import (
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// factorPause is the time between two changes of the replication factor. During faults, one change
// is often unfinished when the next one comes.
const factorPause = 1500 * time.Millisecond

// factorChanger cycles through the replication factors of the plan, whatever else happens.
type factorChanger struct {
	s    *scenario
	done int
}

func (f *factorChanger) run(quit <-chan struct{}) {
	for factors := f.s.plan.Factors; len(factors) > 0; {
		select {
		case <-quit:
			return
		case <-time.After(factorPause):
		}
		if err := f.set(factors[f.done%len(factors)]); err != nil {
			f.s.logger.Info("a change of the replication factor failed", "err", err)
			continue
		}
		f.done++
	}
}

// set asks the node that leads the system shard.
func (f *factorChanger) set(to int) error {
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	for i, srv := range f.s.cluster.Servers {
		n := srv.Running()
		if n == nil {
			continue
		}
		if g, ok := n.Store().Group(shardmap.SystemShard); ok && g.Status().Ready {
			conn := f.s.cluster.Conn(i)
			_, err := adminv1.NewAdminClient(conn).SetReplicationFactor(ctx, &adminv1.SetReplicationFactorRequest{ReplicationFactor: uint32(to)})
			return errors.Join(wire.ErrorFromStatus(err, wire.MaybeSent), conn.Close())
		}
	}
	return kverr.New(kverr.NotLeader, "nobody leads the system shard")
}

// finish returns to the usual factor after the faults, and waits until all shards have it.
func (f *factorChanger) finish() error {
	if len(f.s.plan.Factors) == 0 {
		return nil
	}
	// The controller avoids a node for a minute after a move to it has failed.
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	for err := f.set(factor); err != nil; err = f.set(factor) {
		if ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return f.s.awaitPlaced(ctx)
}
