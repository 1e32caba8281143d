package standby

import (
	"cmp"
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file changes the lease of a primary (docs/design/standby.md).

// SetLease implements adminv1.StandbyServer.
func (j *Job) SetLease(ctx context.Context, req *adminv1.SetLeaseRequest) (*adminv1.StandbyStatus, error) {
	switch length := req.LengthUs; {
	case length != 0 && (length < backup.MinLease.Microseconds() || length > backup.MaxLease.Microseconds()):
		return nil, kverr.New(kverr.Invalid, "the lease must be between %v and %v", backup.MinLease, backup.MaxLease)
	case length != 0 && req.Force:
		return nil, kverr.New(kverr.Invalid, "--force can only turn the lease off")
	}
	return j.call(ctx, func(t *task) error {
		j.o.Backups.Refresh(ctx)
		return t.setLease(ctx, time.Duration(req.LengthUs)*time.Microsecond, req.Force)
	})
}

func (t *task) setLease(ctx context.Context, length time.Duration, force bool) error {
	entry := t.o.Backups.Held()
	switch {
	case t.site.Role == shardmap.Standby:
		return conflict("this cluster is a standby: run the command on its primary")
	case t.site.Successor != "":
		return conflict("cluster %s has replaced this one, which refuses clients with or without a lease: see kvctl standby status", t.site.Successor)
	case !t.records() && length == 0:
		return nil
	case !t.records():
		return conflict("a lease needs a continuous backup schedule: run kvctl backup schedule set with --continuous")
	case length != 0:
		if err := t.prepareLease(ctx); err != nil {
			return conflict("the lease was not changed, because it needs all nodes and a location with a backup and conditional writes: %s", summary(err))
		}
	}
	next := backup.Lease{Length: length, Revision: entry.GetLease().GetRevision() + 1}
	begun := false
	obey := func() error {
		begun = true
		return t.o.Backups.StoreLease(ctx, entry.GetMarker(), next)
	}
	err := t.useLocation(ctx, entry.GetSchedule().GetLocation(), lostAfter, func(ctx context.Context, a *backup.Arbiter) error {
		if old := entry.GetLease(); old.GetLengthUs() != 0 {
			s, err := a.Read(ctx)
			if err := cmp.Or(err, s.RequireLease(old.GetRevision())); err != nil && s.Successor == "" {
				return err
			}
		}
		return a.ChangeLease(ctx, next, obey)
	})
	lost, hasLost := errors.AsType[*backup.LostError](err)
	switch {
	case err == nil:
		_ = t.lookout.Renew(ctx) // it only updates the status sooner
		return nil
	case hasLost && lost.Winner.Primary != t.o.Map().ClusterID():
		return conflict("cluster %s has already replaced this one", lost.Winner.Primary)
	case begun || hasLost || length != 0:
		return conflict("the change of the lease is unfinished, so repeat the command: %s", summary(err))
	case force:
		t.o.Logger.Warn("turning the lease off without the location; a standby that is promoted may serve beside this cluster", "error", err)
		return obey()
	}
	return conflict("the lease was not turned off, because the location cannot be told: %s; "+
		"if no standby is promoted or will be, add --force, which can otherwise leave two primaries", summary(err))
}

// prepareLease also gives each node a recent confirmation, so that the new lease interrupts no client.
func (t *task) prepareLease(ctx context.Context) error {
	err := t.withArbiter(ctx, 0, func(ctx context.Context, a *backup.Arbiter) error {
		limitation, err := a.Probe(ctx, a.Cluster)
		if limitation != "" {
			return errors.New(limitation)
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.lookout.Renew(ctx)
}

// checkLeaseHolds keeps a cancellation from reporting that the cluster serves while its lease has expired.
func (t *task) checkLeaseHolds(ctx context.Context) error {
	if t.site.Role != shardmap.Primary || t.o.Backups.Held().GetLease().GetLengthUs() == 0 {
		return nil
	}
	_ = t.lookout.Renew(ctx) // a peer may have renewed it instead
	if t.lookout.CheckLease() == nil {
		return nil
	}
	return conflict("the cluster is the primary, but refuses clients, because its lease has expired: make the location reachable, or see kvctl standby lease --help")
}
