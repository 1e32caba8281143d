package recording

import (
	"context"

	"github.com/ringfort/ringfort/cluster/backup"
)

// This file adds to each segment what the cluster says about itself: its role, users and roles.

// describeSite completes a segment. Only the first one with a version of the users and roles has their table.
func (f *follower) describeSite(s *backup.Segment, key backup.Recipients) error {
	if f.o.Site == nil {
		return nil
	}
	if f.next != nil && f.next.at.Within(backup.PositionOf(f.at)) {
		f.reachedSite = f.next.site
	}
	info, table := f.o.Site()
	info.Final = info.Final && info.Epoch == f.reachedSite.Epoch
	info.Epoch, info.Every = f.reachedSite.Epoch, f.o.Every
	info.ListsNewest = f.listsNewest()
	s.Site = &info
	if info.AccessVersion == f.storedAccess {
		return nil
	}
	return s.StoreAccess(table, key)
}

// repeatsReplacement reports whether a segment would only give a replaced cluster's data a later date.
func (f *follower) repeatsReplacement(s *backup.Segment) bool {
	return f.raw.Len() == 0 && s.Site != nil && s.Site.Successor != "" &&
		f.idle != nil && f.idle.Site != nil && f.idle.Site.Successor == s.Site.Successor
}

// recordAccess is describeSite for a recording without a site. The changes of keys do not wait for the system
// shard, so a later segment may have to bring the table.
func (f *follower) recordAccess(ctx context.Context, s *backup.Segment, key backup.Recipients) error {
	if f.o.Access == nil {
		return nil
	}
	now, err := f.o.Access(ctx, f.storedAccess)
	if err != nil && !f.accessFailed {
		f.o.Notef("warning: changes to users and roles are not recorded until this is resolved: %v", err)
	}
	f.accessFailed = err != nil
	s.AccessVersion = now.GetVersion()
	if f.accessFailed || s.AccessVersion == f.storedAccess {
		return nil
	}
	return s.StoreAccess(now.GetTable(), key)
}
