package nodetest

import (
	"bytes"
	"context"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// PurgeHistory purges the change history, and waits until that is complete or ctx ends.
func (c *Cluster) PurgeHistory(ctx context.Context) error {
	leader := c.Leader(shardmap.SystemShard)
	if leader == nil {
		return kverr.New(kverr.Unavailable, "the system shard has no leader")
	}
	conn := c.Conn(leader.Index)
	defer conn.Close()
	history := adminv1.NewHistoryClient(conn)
	purge, err := history.PurgeHistory(ctx, &adminv1.PurgeHistoryRequest{})
	if err != nil {
		return err
	}
	if len(purge.UnavailableShards) > 0 {
		return fmt.Errorf("the shards %v are unavailable", purge.UnavailableShards)
	}
	var pending []*adminv1.MissingNode
	for {
		status, err := history.PurgeStatus(ctx, &adminv1.PurgeStatusRequest{MapEpoch: purge.MapEpoch})
		if err == nil {
			if pending = status.Pending; len(pending) == 0 {
				return nil
			}
		}
		if err := clock.Sleep(ctx, 5*pollEvery); err != nil {
			return fmt.Errorf("the purge waits for %v: %w", pending, err)
		}
	}
}

// Replays reports whether a watch on this very node returns a value of a key, also as a previous value.
// Otherwise the error says why the watch has ended, if it has not simply reached the present.
func (s *Server) Replays(ctx context.Context, key string, after uint64, fromTime bool) (bool, error) {
	conn := s.cluster.Conn(s.Index)
	defer conn.Close()
	slot := uint32(shardmap.SlotOf([]byte(key)))
	stream, err := kvv1.NewWatchesClient(conn).Stream(ctx)
	if err == nil {
		err = stream.Send(&kvv1.WatchCommands{Creates: []*kvv1.WatchCreate{{
			Ranges: []*kvv1.WatchRange{{From: []byte(key), To: []byte(key + "\x00")}}, Previous: true,
			Arcs: []*kvv1.WatchArc{{Slots: &kvv1.Arc{From: slot, To: slot + 1}, AfterVersion: after, FromTime: fromTime}},
		}}})
	}
	for frame := new(kvv1.WatchEvents); err == nil && len(frame.Progress) == 0; {
		frame, err = stream.Recv()
		for _, e := range frame.GetEvents() {
			if e.Ended != nil {
				return false, wire.ErrorFromProto(e.Ended.Error)
			}
			for _, c := range e.GetSet().GetChanges() {
				if len(c.Value)+len(c.GetPrevious().GetValue()) > 0 {
					return true, nil
				}
			}
		}
	}
	return false, err
}

// Holds reports whether the weakest read finds a value in a replica of this node.
func (s *Server) Holds(key string, value []byte) bool {
	n := s.Running()
	if n == nil {
		return false
	}
	for _, g := range n.Store().Groups() {
		found := make(chan bool, 1)
		g.Get(&replica.Read{
			ReadSpec: replica.ReadSpec{Level: replica.Any}, Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(time.Second),
			Done: func(v []replica.Value, _ uint64, err error) { found <- err == nil && bytes.Equal(v[0].Data, value) },
		})
		if <-found {
			return true
		}
	}
	return false
}
