package lookout

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the requests to the location.

// look fails unless it finds a successor, or confirms that there is none.
func (l *Lookout) look(ctx context.Context, location string, a *backup.Arbiter) (backup.Standing, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout())
	defer cancel()
	if a.Location == nil {
		storage, err := l.o.Open(location)
		if err != nil {
			return backup.Standing{}, err
		}
		*a = backup.Arbiter{Location: storage, Cluster: l.o.Map().ClusterID()}
	}
	epoch := l.o.Map().Site().Epoch
	lease := l.o.Entry().GetLease()
	began := l.o.Clock.Boot()
	s, err := a.Defend(ctx, 0)
	if s.Successor != "" {
		l.yield(s.Successor, epoch)
		if err := a.EnsureNotice(ctx, s, l.o.Now()); err != nil {
			l.o.Logger.Warn("could not write the notice of a promotion", "location", location, "error", err)
		}
		return s, nil
	}
	if err == nil {
		err = a.RequireMounted(ctx, s, l.o.Entry().GetMarker())
	}
	if err == nil && lease.GetLengthUs() != 0 && l.isCurrent(location) {
		err = s.RequireLease(lease.GetRevision())
	}
	if err == nil {
		l.confirm(location, began)
		l.hear(location, l.o.Clock.Boot(), s.Lease.Length.Microseconds())
	}
	return s, err
}

// timeout is how long a look may take. A slow store must not stop the primary while two looks fit into its lease.
func (l *Lookout) timeout() time.Duration {
	lease := time.Duration(l.o.Entry().GetLease().GetLengthUs()) * time.Microsecond
	return min(max(lookTimeout, lease/3), maxLookTimeout)
}

func (l *Lookout) lookAndShare(ctx context.Context, w *watch) error {
	s, err := l.look(ctx, w.location, &w.arbiter)
	if w.auditing && s.Successor == "" {
		return err
	}
	if err != nil {
		l.askAll(ctx, w.location)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	if s.Successor != "" {
		if l.tellAll(ctx, w.location, false) != nil {
			return nil // the leader of the system shard reports it once the shards are sealed
		}
		for l.o.Map().Site().Successor != s.Successor { // until then, a restart would undo the stop
			if clock.Sleep(ctx, step) != nil {
				return nil // the next look tries again
			}
		}
		return w.arbiter.ReportStopped(ctx, s)
	}
	if l.isCurrent(w.location) { // A former location may have become a copy, in which no claim ends the lease.
		if err := w.arbiter.AcknowledgeProbes(ctx, s); err != nil {
			return err // without a report, a node that can write takes over
		}
	}
	_ = l.tellAll(ctx, w.location, false) // a node that misses the report looks for itself
	return nil
}

// yield makes the node refuse clients. A finding from before the current role may have been undone since.
func (l *Lookout) yield(successor string, epoch uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	site := l.o.Guard.Site()
	if successor == "" || epoch < site.Epoch {
		return
	}
	if site.Role != shardmap.Replaced {
		l.o.Logger.Warn("this node refuses clients, because a standby has been promoted", "successor", successor)
	}
	l.o.Guard.Anticipate(shardmap.Site{Role: shardmap.Replaced, Epoch: epoch, Source: site.Source, Successor: successor})
	l.o.Found()
}
