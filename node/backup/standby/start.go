package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// Follow implements adminv1.StandbyServer.
func (j *Job) Follow(ctx context.Context, req *adminv1.FollowRequest) (*adminv1.StandbyStatus, error) {
	if err := backup.CheckScheduleLocation(req.Location); err != nil {
		return nil, err
	}
	return j.call(ctx, func(t *task) error {
		switch {
		case t.site.Role == shardmap.Standby && strings.TrimRight(t.Location, "/") == strings.TrimRight(req.Location, "/"):
			return nil
		case t.site.Role == shardmap.Standby:
			return conflict("this cluster already follows %s: to replace its data, run kvctl standby reload --from", t.Location)
		case t.site.Role != shardmap.Primary || t.site.Source != "":
			return conflict("only a new cluster can become a standby, and this one has already had a role: see kvctl standby status")
		case j.o.Backups.Held().GetSchedule() != nil:
			return conflict("only a new cluster can become a standby, and this one has a backup schedule: check the endpoints, or remove the schedule")
		case j.o.Map().Restoring() != "":
			return conflict("only a new cluster can become a standby, and this one has an unfinished restore")
		}
		if err := t.shards.requireEmpty(ctx); err != nil {
			return err
		}
		return t.start(ctx, req.Location)
	})
}

// Reload implements adminv1.StandbyServer.
func (j *Job) Reload(ctx context.Context, req *adminv1.FollowRequest) (*adminv1.StandbyStatus, error) {
	return j.call(ctx, func(t *task) error {
		location := cmp.Or(req.Location, t.Location)
		switch {
		case t.site.Role != shardmap.Standby || t.Promotion != nil:
			return conflict("only a standby can be reloaded, and this cluster is not one: check the endpoints, and see kvctl standby status")
		case location == "":
			return conflict("the standby has lost its location in a repair: name it with --from")
		}
		if err := backup.CheckScheduleLocation(location); err != nil {
			return err
		}
		if err := t.checkReloadHelps(ctx, location); err != nil {
			return err
		}
		lastRound := max(t.Cleared+1, t.Round, uint64(t.now().UnixMicro()))
		if t.Pending != nil {
			lastRound = max(lastRound, t.PendingRound+uint64(len(t.Pending.Segments)))
		}
		t.progress, t.tail = progress{Cleared: lastRound + 1, stored: t.stored}, nil
		t.loadedSlots.Store(0)
		return t.start(ctx, location)
	})
}

// checkReloadHelps keeps the data if the newest backup would only lead to the same gap or damaged file.
func (t *task) checkReloadHelps(ctx context.Context, location string) error {
	if t.Round == 0 || strings.TrimRight(t.Location, "/") != strings.TrimRight(location, "/") {
		return nil
	}
	_, obstacle := t.next(ctx, true)
	if obstacle == nil {
		return nil
	}
	return t.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) error {
		newest, err := backup.Find(ctx, a.Location, "")
		if err != nil {
			return conflict("the standby was not reloaded, because no backup can be read: %s; check the location", summary(err))
		}
		if t.Cursor.Covers(newest) {
			return conflict("the standby was not reloaded, because no backup follows the cause of its stop: %s; create one, or wait for the schedule", summary(obstacle))
		}
		return nil
	})
}

// start changes nothing unless all checks pass, because the command may have reached the wrong cluster.
func (t *task) start(ctx context.Context, location string) error {
	t.Location = location
	t.ProbeSuffix = fmt.Sprintf("-%x", t.now().UnixMicro())
	t.Schedules = nil
	t.Shared = false
	err := t.chooseBackup(ctx)
	if err == nil && t.site.Role != shardmap.Standby {
		err = t.checkLockout(ctx)
	}
	if err != nil {
		return conflict("cannot follow %s: %s", location, summary(err))
	}
	t.AdvancedAt, t.Problem = t.now(), ""
	if err := t.save(ctx); err != nil {
		return err
	}
	if err := t.setRole(ctx, shardmap.Standby); err != nil {
		return err
	}
	t.awaitAcknowledgment(ctx)
	return t.save(ctx)
}

func (t *task) chooseBackup(ctx context.Context) error {
	const advice = "on the primary, finish any upgrade, run kvctl backup schedule set with --continuous, and wait for its first backup"
	from, keys, err := t.o.OpenSource(t.Location)
	if err != nil {
		return err
	}
	m, err := backup.Find(ctx, from, "")
	if _, several := errors.AsType[*backup.SeveralError](err); several {
		return errors.New("it has the backups of several clusters: give the primary's schedule a location of its own")
	}
	switch {
	case errors.Is(err, backup.ErrNone):
		return fmt.Errorf("it has no backup: %s", advice)
	case err != nil:
		return err
	case m.ClusterID == t.o.Map().ClusterID():
		return errors.New("it has this cluster's own backups")
	}
	t.Backup, t.site.Source, t.lookedAt, t.probedAt = m.ID, m.ClusterID, time.Time{}, time.Time{}
	if err := cmp.Or(t.checkSource(ctx), t.checkNodes(ctx), m.Verify(ctx, from, false, func(int) {})); err != nil {
		return err
	}
	if t.Cursor, err = restores.NewTail(from, keys).Begin(ctx, m, t.now()); errors.Is(err, restores.ErrNotRecorded) {
		return fmt.Errorf("%w: %s", err, advice)
	}
	return err
}

// checkNodes asks all nodes, because any may come to lead the system shard.
func (t *task) checkNodes(ctx context.Context) error {
	m := t.o.Map()
	req := &peerv1.CheckSourceRequest{ClusterId: m.ClusterID(), Location: t.Location, Backup: t.Backup}
	return cmp.Or(fanout.Map(fanout.Bounded, m.Nodes(), func(node shardmap.Node) error {
		resp, err := peerv1.NewStandbyClient(t.o.Pool.To(node.ID, peers.ChangeTimeout, wire.Unsent)).CheckSource(ctx, req)
		if err != nil {
			return kverr.New(kverr.Unavailable, "node %s has not checked the location: %w", node.Name, err)
		}
		if resp.Problem != "" {
			return conflict("node %s: %s", node.Name, resp.Problem)
		}
		return nil
	})...)
}
