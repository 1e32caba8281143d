package access

import (
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file keeps users from reaching the default etcd namespace by accident (A7). A user whose namespace is
// empty reaches it, so a change of the table may leave that empty only for those who have had it before.

// RequireNamespaces checks a table that is about to replace the stored one. If the cluster has namespaces other
// than the default one, it refuses a user who gains permissions in etcd without a namespace, and gives other
// new users NoNamespace. It calls hasOthers only if the answer matters.
func RequireNamespaces(stored, next *adminv1.AccessTable, level int, hasOthers func() (bool, error)) error {
	before := make(map[string]*adminv1.AccessUser)
	for _, user := range stored.GetUsers() {
		before[user.GetName()] = user
	}
	usedEtcd, usesEtcd := etcdUsers(stored), etcdUsers(next)
	if assignsOthers(next) {
		hasOthers = func() (bool, error) { return true, nil }
	}
	for _, user := range next.GetUsers() {
		name := user.GetName()
		if usesEtcd[name] && user.GetNamespace() == database.NoNamespace {
			return errNeedsNamespace(name)
		}
		hadDefault := before[name] != nil && before[name].GetNamespace() == ""
		if user.GetNamespace() != "" || hadDefault && (usedEtcd[name] || !usesEtcd[name]) {
			continue
		}
		// Users who have nothing to do with etcd can be created while a shard is down.
		switch others, err := hasOthers(); {
		case usesEtcd[name] && err != nil:
			return kverr.New(kverr.Unavailable, "the etcd namespaces cannot be listed, so name that of user %s with --namespace: %v", name, err)
		case usesEtcd[name] && others:
			return errNeedsNamespace(name)
		case others && feature.UsersWithoutNamespace.EnabledAt(level):
			user.Namespace = database.NoNamespace
		}
	}
	return nil
}

func errNeedsNamespace(user string) error {
	return kverr.New(kverr.Invalid, "user %s would have permissions in etcd, but has no namespace, and default is not the only one: "+
		"choose one with kvctl user set %[1]s --namespace NAMESPACE", user)
}

// CheckStorable refuses a table that some nodes of a cluster at the given version could not use.
func CheckStorable(t *adminv1.AccessTable, level int) error {
	if assigns(t, database.NoNamespace) {
		return feature.UsersWithoutNamespace.Require(level)
	}
	return nil
}

// etcdUsers returns the users with a role that has rules for etcd.
func etcdUsers(t *adminv1.AccessTable) map[string]bool {
	roles := make(map[string]bool)
	for _, role := range t.GetRoles() {
		roles[role.GetName()] = slices.ContainsFunc(role.GetDatabases(), func(d *adminv1.DatabaseRules) bool {
			return d.GetDatabase() == uint32(database.Namespaces) && len(d.GetRules()) > 0
		})
	}
	users := make(map[string]bool)
	for _, user := range t.GetUsers() {
		users[user.GetName()] = slices.ContainsFunc(user.GetRoles(), func(role string) bool { return roles[role] })
	}
	return users
}

func assigns(t *adminv1.AccessTable, namespace string) bool {
	return slices.ContainsFunc(t.GetUsers(), func(u *adminv1.AccessUser) bool { return u.GetNamespace() == namespace })
}

// assignsOthers reports whether some user has a namespace other than the default one.
func assignsOthers(t *adminv1.AccessTable) bool {
	return slices.ContainsFunc(t.GetUsers(), func(u *adminv1.AccessUser) bool {
		return !slices.Contains([]string{"", database.NoNamespace, database.DefaultNamespace}, u.GetNamespace())
	})
}
