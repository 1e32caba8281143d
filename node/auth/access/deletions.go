package access

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

// maxUnusedNames bounds the deletions that a table lists for names without a user.
const maxUnusedNames = 4096

// RecordDeletions gives the table that is about to replace the stored one the deletions of both, and one
// for each user that it lacks (A6). The caller's table can only add to them, so it does not matter
// whether the program that has edited it knows about deletions.
func RecordDeletions(stored, next *adminv1.AccessTable, nowUs uint64) {
	deleted := make(map[string]uint64)
	for _, user := range slices.Concat(stored.GetDeletedUsers(), next.GetDeletedUsers()) {
		deleted[user.GetName()] = max(deleted[user.GetName()], user.GetDeletedUs())
	}
	before, after := userNames(stored), userNames(next)
	for name := range before {
		if !after[name] {
			deleted[name] = max(deleted[name], nowUs)
		}
	}
	// A new user may have a name whose deletion was forgotten. What next has forgotten does not count
	// here, because the users that a restore brings along were created before that.
	for name := range after {
		if _, listed := deleted[name]; !listed && !before[name] && stored.GetForgottenDeletionUs() > 0 {
			deleted[name] = stored.GetForgottenDeletionUs()
		}
	}
	next.ForgottenDeletionUs = max(stored.GetForgottenDeletionUs(), next.GetForgottenDeletionUs())
	next.DeletedUsers = nil
	for _, name := range slices.Sorted(maps.Keys(deleted)) {
		next.DeletedUsers = append(next.DeletedUsers, &adminv1.DeletedUser{Name: name, DeletedUs: deleted[name]})
	}
	forgetOldest(next, after)
}

// forgetOldest drops deletions of names without a user, until they are few enough and the table fits.
// A full table must not keep anybody from deleting a user.
func forgetOldest(t *adminv1.AccessTable, users map[string]bool) {
	unused := slices.DeleteFunc(slices.Clone(t.DeletedUsers), func(u *adminv1.DeletedUser) bool { return users[u.Name] })
	slices.SortStableFunc(unused, func(a, b *adminv1.DeletedUser) int { return cmp.Compare(a.DeletedUs, b.DeletedUs) })
	forgotten := make(map[*adminv1.DeletedUser]bool)
	excess := proto.Size(t) - maxTableBytes
	for len(unused) > maxUnusedNames || len(unused) > 0 && excess > 0 {
		oldest := unused[0]
		unused = unused[1:]
		forgotten[oldest] = true
		excess -= proto.Size(oldest)
		t.ForgottenDeletionUs = max(t.ForgottenDeletionUs, oldest.DeletedUs)
	}
	t.DeletedUsers = slices.DeleteFunc(t.DeletedUsers, func(u *adminv1.DeletedUser) bool { return forgotten[u] })
}

func userNames(t *adminv1.AccessTable) map[string]bool {
	names := make(map[string]bool)
	for _, user := range t.GetUsers() {
		names[user.GetName()] = true
	}
	return names
}

// revocation is the refusal of a revoked certificate. It has both times, so that a wrong clock shows.
func (t *table) revocation(kind kverr.Kind, c *Caller) error {
	return kverr.New(kind, "the certificate of user %s is revoked, because it dates from %s and certificates until %s "+
		"may belong to a deleted user of that name: issue a new one with kvctl cert user %s",
		c.name, c.issued.UTC().Format(time.RFC3339), t.deleted[c.name].UTC().Format(time.RFC3339), c.name)
}
