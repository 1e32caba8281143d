package lookout

import (
	"cmp"
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file keeps the time at which the role was last confirmed, for the lease and for the status.

// confirmation says that a location had no successor at a time by Clock.Boot, which also runs during a pause.
type confirmation struct {
	location string
	at       time.Duration
}

// errExpired is temporary, so that clients retry, and watches and delete jobs wait.
var errExpired = kverr.New(kverr.Unavailable, "this node refuses clients, because the primary's lease has expired: "+
	"neither it nor a peer can read the backup location; see kvctl standby status")

// CheckLease fails if the cluster has a lease that has expired on this node. It takes no lock.
func (l *Lookout) CheckLease() error {
	entry := l.o.Entry()
	length := time.Duration(entry.GetLease().GetLengthUs()) * time.Microsecond
	if length == 0 {
		return nil
	}
	if age, confirmed := l.age(entry.GetSchedule().GetLocation()); !confirmed || age >= length {
		return errExpired
	}
	return nil
}

// Renew looks now, and fails unless all nodes could serve under a lease afterward.
func (l *Lookout) Renew(ctx context.Context) error {
	location := l.o.Entry().GetSchedule().GetLocation()
	if _, err := l.look(ctx, location, new(backup.Arbiter)); err != nil {
		return err
	}
	return cmp.Or(l.tellAll(ctx, location, true), l.checkFresh(location))
}

// checkFresh fails if this node's mount could renew a lease from its cache.
func (l *Lookout) checkFresh(location string) error {
	storage, _ := l.o.Open(location) // a node that cannot open it makes no looks
	if mount, is := storage.(interface{ CheckFresh() error }); is {
		return mount.CheckFresh()
	}
	return nil
}

func (l *Lookout) age(location string) (_ time.Duration, confirmed bool) {
	c := l.confirmed.Load()
	if c == nil || c.location != location {
		return 0, false
	}
	return l.o.Clock.Boot() - c.at, true
}

func (l *Lookout) confirm(location string, at time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.confirmed.Load()
	if l.isCurrent(location) && (last == nil || last.location != location || last.at < at) {
		l.confirmed.Store(&confirmation{location, at})
	}
}

func (l *Lookout) hear(location string, at time.Duration, promisedMicros int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if w := l.watchLocked(location); w != nil && at >= w.heardAt {
		w.heardAt = at
		w.promisedMicros = promisedMicros
	}
}

// Status returns nil unless the node looks for a successor in the location of the current schedule.
func (l *Lookout) Status() *adminv1.RoleCheck {
	entry := l.o.Entry()
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.watchLocked(entry.GetSchedule().GetLocation())
	if w == nil || l.o.Guard.Site().Successor != "" {
		return nil
	}
	return &adminv1.RoleCheck{
		AgeUs: (l.o.Clock.Boot() - w.heardAt).Microseconds(), MaxAgeUs: warnAfter.Microseconds(),
		LeaseUs: entry.GetLease().GetLengthUs(), PromisedUs: w.promisedMicros, Expired: l.CheckLease() != nil,
	}
}
