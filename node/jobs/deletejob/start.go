package deletejob

import (
	"cmp"
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/rangedelete"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// start records a job, or returns the one that an earlier attempt has recorded.
func (c *Coordinator) start(ctx context.Context, call *peerv1.DeleteJobCall) (*adminv1.DeleteJob, error) {
	keys, err := rangeOf(call.Start)
	if err != nil {
		return nil, err
	}
	system, err := c.o.Lead()
	if err != nil {
		return nil, err
	}
	record := &peerv1.DeleteJobRecord{
		Job:               &adminv1.DeleteJob{Id: call.Id, Spec: call.Start, User: call.User, StartedUs: c.o.Clock.WallMicros(), Slots: uint32(keys.Slots.Len())},
		SystemMemberEpoch: c.o.SystemShard().MemberEpoch,
	}
	record.Job.Skipped = new(uint64)
	if record.LastRepair, err = registry.LastRepair(system.Scan); err != nil {
		return nil, err
	}
	var known *peerv1.DeleteJobRecord
	err = changeTable(ctx, system, func(t table) (_ table, err error) {
		if known = t.find(call.Id); known == nil && record.Parts == nil {
			if c.o.DiskCritical() && !c.criticalStarts.Allow() {
				return nil, kverr.New(kverr.NoSpace, "the disk of the system shard's leader is critical, so delete jobs may start only every %v", criticalStartInterval)
			}
			if record.Parts, err = c.currentVersions(ctx, call, keys.Slots); err != nil {
				return nil, err
			}
		}
		return t.add(record, call.Operator)
	})
	if err != nil || known != nil {
		return known.GetJob(), err
	}
	c.o.Logger.Info("a delete job has started", "job", call.Id, "user", call.User)
	c.adopt(record)
	return record.Job, nil
}

// currentVersions divides the slots by shard. Each version covers every write of the job's keys that
// was acknowledged before the call.
func (c *Coordinator) currentVersions(ctx context.Context, call *peerv1.DeleteJobCall, slots shardmap.Arc) ([]*kvv1.ArcVersion, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout(ctx))
	defer cancel()
	parts, errs := fanout.Try(fanout.Bounded, rangedelete.Divide(c.o.Leaders.Map(), slots), func(rest shardmap.Arc) (parts []*kvv1.ArcVersion, _ error) {
		var search leadersearch.Search
		for rest.Valid() { // the shard may have been split
			var step *peerv1.DeleteStepResponse
			attempt, cancel := context.WithTimeout(ctx, search.Timeout(time.Now()))
			err := c.o.Leaders.call(attempt, rest.From, 0, func(ctx context.Context, leader peerv1.DeleteJobsClient) (err error) {
				step, err = leader.Step(ctx, &peerv1.DeleteStepRequest{ClusterId: call.ClusterId, User: call.User, Spec: call.Start, Part: newPart(rest, 0)})
				return err
			})
			cancel()
			if err == nil {
				parts, rest.From = append(parts, step.Shard), slotsOf(step.Shard).To
			} else if kverr.IsDenial(err) {
				return nil, err
			} else if clock.Sleep(ctx, search.Pause()) != nil {
				return nil, kverr.New(kverr.Unavailable, "no leader has answered for the slots %v: %v", rest, err)
			}
		}
		return parts, nil
	})
	return slices.Concat(parts...), cmp.Or(errs...)
}
