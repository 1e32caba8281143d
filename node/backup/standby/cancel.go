package standby

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file makes a demoted or replaced cluster the primary again.

func (t *task) cancelDemotion(ctx context.Context, force bool) error {
	switch {
	case t.site.Role == shardmap.Primary:
		_, _ = t.defend(ctx) // an unreachable location stops no primary
		return t.checkNoSuccessor()
	case t.site.Role == shardmap.Replaced && !force:
		return t.checkNoSuccessor()
	case t.site.Role == shardmap.Replaced:
		if err := t.takeBack(ctx); err != nil {
			return err
		}
	}
	t.site.Successor = ""
	if err := t.setRole(ctx, shardmap.Resuming); err != nil {
		return err
	}
	began := time.Now()
	if _, err := t.defend(ctx); t.site.Successor != "" { // the second attempt reports any other failure
		return err
	}
	// A standby that cannot compete goes by the recording. After the whole wait, it no longer trusts the demotion.
	if err := t.awaitRecording(ctx); err != nil && (!force || !errors.Is(err, errNotRecorded)) {
		return err
	}
	return t.finishCancellation(ctx, began, force)
}

// finishCancellation reopens a cluster that has been resuming since began, unless it has a successor.
func (t *task) finishCancellation(ctx context.Context, began time.Time, force bool) error {
	voided, err := t.defend(ctx)
	if !voided && t.site.Successor == "" && (err == nil || force) { // a standby could still win with the demotion
		if err := clock.Sleep(ctx, time.Until(began.Add(t.trustTime()))); err != nil {
			return err
		}
		_, err = t.defend(ctx)
	}
	if err != nil && (!force || t.site.Successor != "") {
		return err
	}
	return t.resume(ctx)
}

// withArbiter makes a brief use of one of the watched locations, if the cluster has that many.
func (t *task) withArbiter(ctx context.Context, i int, use func(context.Context, *backup.Arbiter) error) error {
	watched := backupjob.WatchedLocations(t.o.Backups.Held())
	if i >= len(watched) {
		return errNotRecorded
	}
	return t.useLocation(ctx, watched[i], noticeTimeout, use)
}

func (t *task) useLocation(ctx context.Context, location string, timeout time.Duration, use func(context.Context, *backup.Arbiter) error) error {
	storage, err := t.o.Location(location)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return use(ctx, &backup.Arbiter{Location: storage, Cluster: t.o.Map().ClusterID()})
}

// defend fails unless the location that has recorded the demotion shows no successor (SB5). voided says that
// no standby can claim an epoch for that demotion.
func (t *task) defend(ctx context.Context) (voided bool, err error) {
	var resumed uint64
	if t.site.Role == shardmap.Resuming {
		resumed = t.site.Epoch
	}
	err = t.withArbiter(ctx, 0, func(ctx context.Context, a *backup.Arbiter) error {
		s, err := a.Defend(ctx, resumed)
		if voided = err == nil || errors.Is(err, errors.ErrUnsupported); backup.IsLimitation(err) {
			s, err = a.Read(ctx)
		}
		if s.Successor == "" {
			return cmp.Or(err, backup.RequireBackups(ctx, a.Location))
		}
		return errors.Join(a.EnsureNotice(ctx, s, t.now()), t.yield(ctx, s.Successor))
	})
	if err != nil {
		err = kverr.New(kverr.Unavailable, "the cluster refuses clients, because the location cannot confirm that it has no successor: %s", summary(err))
	}
	return voided && err == nil, cmp.Or(t.checkNoSuccessor(), err) // also if the role could not be stored
}

// takeBack gives up the successor, provided that an operator has deleted its notice.
func (t *task) takeBack(ctx context.Context) error {
	for i := range backupjob.MaxWatched {
		err := t.withArbiter(ctx, i, func(ctx context.Context, a *backup.Arbiter) error {
			switch s, _ := a.Read(ctx); { // the command is forced, so it needs no reachable location
			case s.Announced:
				return t.checkNoSuccessor()
			case s.Successor != "":
				_, err := a.Claim(ctx, s.Decision, backup.Decision{Primary: a.Cluster}, false)
				return err
			}
			return nil
		})
		if err != nil && !errors.Is(err, errNotRecorded) {
			return err
		}
	}
	return nil
}

func (t *task) checkNoSuccessor() error {
	if t.site.Successor == "" {
		return nil
	}
	return conflict("cluster %s has replaced this one; to give up that cluster and its writes, stop it, erase its data, delete %s from the backup location, and add --force",
		t.site.Successor, backup.NoticeName(t.o.Map().ClusterID()))
}

func (t *task) resume(ctx context.Context) error {
	if err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: state.Serving, Epoch: t.site.Epoch}); err != nil {
		return err
	}
	return t.setRole(ctx, shardmap.Primary)
}
