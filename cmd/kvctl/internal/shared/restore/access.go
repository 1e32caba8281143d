package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/accesstable"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
)

// restoredAccess is what a restore did to users, roles and the access mode.
type restoredAccess struct {
	Users     int      `json:"users"` // as in the backup now
	Roles     int      `json:"roles"`
	Mode      string   `json:"mode"`                // of the cluster now
	Conflicts []string `json:"conflicts,omitempty"` // users and roles that the cluster defines differently

	dropped []string // the roles that restored users did not get, in words
}

// mergeAccess adds the saved users and roles that a table lacks, and raises its mode to at least
// the saved one. It never replaces an entry or weakens the mode (docs/design/restores.md).
func mergeAccess(table, saved *adminv1.AccessTable) *restoredAccess {
	saved = proto.CloneOf(saved)
	mergeDeletions(table, saved)
	dropped := dropRedefinedRoles(table, saved)
	// Unlike report, the mode open can hold existing users to their roles.
	if saved.GetMode() != adminv1.AccessMode_ACCESS_MODE_REPORT || len(table.GetUsers()) == 0 {
		table.Mode = max(table.GetMode(), saved.GetMode())
	}
	users, roles := addMissing(&table.Users, saved.GetUsers(), "user"), addMissing(&table.Roles, saved.GetRoles(), "role")
	return &restoredAccess{
		Users: len(saved.GetUsers()) - len(users), Roles: len(saved.GetRoles()) - len(roles),
		Mode: accesstable.ModeName(table.GetMode()), Conflicts: slices.Concat(users, roles),
		dropped: dropped,
	}
}

// dropRedefinedRoles removes, from the saved users that a table lacks, the roles that it defines
// differently. Those would give them permissions that neither the backup nor the cluster granted.
func dropRedefinedRoles(table, saved *adminv1.AccessTable) (dropped []string) {
	users, roles, savedRoles := entriesByName(table.GetUsers()), entriesByName(table.GetRoles()), entriesByName(saved.GetRoles())
	for _, user := range saved.GetUsers() {
		user.Roles = slices.DeleteFunc(user.Roles, func(role string) bool {
			if users[user.GetName()] != nil || roles[role] == nil || proto.Equal(roles[role], savedRoles[role]) {
				return false
			}
			dropped = append(dropped, "user "+user.GetName()+" without role "+role)
			return true
		})
	}
	return dropped
}

// dropEtcdRoles removes the roles with permissions in etcd from the saved users that have no namespace.
func dropEtcdRoles(saved *adminv1.AccessTable) (dropped []string) {
	roles := entriesByName(saved.GetRoles())
	inEtcd := func(d *adminv1.DatabaseRules) bool { return d.GetDatabase() == uint32(database.Namespaces) }
	for _, user := range saved.GetUsers() {
		user.Roles = slices.DeleteFunc(user.Roles, func(role string) bool {
			if user.GetNamespace() != "" || !slices.ContainsFunc(roles[role].GetDatabases(), inEtcd) {
				return false
			}
			dropped = append(dropped, "user "+user.GetName()+" without role "+role)
			return true
		})
	}
	return dropped
}

func entriesByName[E interface{ GetName() string }](list []E) map[string]E {
	entries := make(map[string]E)
	for _, e := range list {
		entries[e.GetName()] = e
	}
	return entries
}

func addMissing[E interface {
	proto.Message
	GetName() string
}](list *[]E, saved []E, kind string) (conflicts []string) {
	existing := entriesByName(*list)
	for _, e := range saved {
		if have, found := existing[e.GetName()]; !found {
			*list = append(*list, e)
		} else if !proto.Equal(have, e) {
			conflicts = append(conflicts, kind+" "+e.GetName())
		}
	}
	slices.SortFunc(*list, func(a, b E) int { return strings.Compare(a.GetName(), b.GetName()) })
	return conflicts
}

// newestAccess returns the newest users and roles of the source's cluster, whichever time is restored (BK12).
func (s *Source) newestAccess(ctx context.Context) (*adminv1.AccessTable, error) {
	const withoutThem = "to restore the keys without users and roles, add --no-access"
	found, err := backup.FindNewest(ctx, s.storage, s.Past.Manifest)
	if err != nil {
		return nil, err
	}
	if found.Lost != nil && !s.olderAccess {
		return nil, &exit.Error{Code: exit.Unhealthy, Err: fmt.Errorf("the newest users and roles are lost, and older ones may have been revoked: %w", found.Lost),
			Hint: "to restore the newest intact ones, add --older-access, and then repeat any revocation since; " + withoutThem}
	}
	newest := found.Access
	if key := newest.MissingKey(s.keys); key != "" && newest.Access != nil {
		return nil, exit.Usagef("pass that private key with --key-file, which may hold several; "+withoutThem,
			"the newest users and roles are encrypted for %s", backup.DescribeKeys(key))
	}
	table, err := newest.ReadAccess(s.keys)
	if errors.Is(err, backup.ErrNoAccess) {
		return nil, &exit.Error{Code: exit.NotFound, Err: err, Hint: "create them with kvctl role set and kvctl user set"}
	}
	return table, backups.ExplainDamage(err)
}

// checkAccess fails before a full restore has closed the cluster if its last step would fail.
func (f Flags) checkAccess(ctx context.Context, env *cmdenv.Env, source *Source) error {
	if f.noAccess {
		return nil
	}
	saved, err := source.newestAccess(ctx)
	if errors.Is(err, backup.ErrNoAccess) {
		return nil
	}
	if target := env.Cluster.Target; isEnforced(saved) && target.TLSCA == "" && target.Certs == "" {
		return errNotEnforced(errors.New("the nodes have no certificates"))
	}
	return err
}

func isEnforced(table *adminv1.AccessTable) bool {
	return table.GetMode() == adminv1.AccessMode_ACCESS_MODE_ENFORCE
}

// errNotEnforced keeps a restore from serving to everybody what only some users could read.
func errNotEnforced(cause error) error {
	return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the backup has permissions, which this cluster cannot enforce: %w", cause),
		Hint: "restore as root into a cluster that requires certificates, or add --no-access to restore the keys without their permissions"}
}

// restoreAccessOnly is --access-only.
func restoreAccessOnly(ctx context.Context, env *cmdenv.Env, source *Source) (*restoredAccess, error) {
	source.Past = &backup.Past{Manifest: source.Past.Manifest} // no recorded changes of keys are restored
	env.Out.Note("restoring the newest users and roles of cluster %s", source.Past.ClusterID)
	status, err := clusterops.FormedStatus(ctx, env.Cluster)
	if err != nil {
		return nil, err
	}
	if status.ClusterID == source.Past.ClusterID { // in another cluster, default may belong to another application
		ctx = restoring.WithUsers(ctx)
	}
	return restoreAccess(ctx, env, source)
}

// restoreAccess loads the users, roles, token hashes and access mode of a location. Users without a namespace
// keep the default one only if ctx has the mark of restoring.WithUsers, or if the cluster has no other.
func restoreAccess(ctx context.Context, env *cmdenv.Env, source *Source) (done *restoredAccess, err error) {
	saved, err := source.newestAccess(ctx)
	if err != nil {
		return nil, err
	}
	merge := func(table *adminv1.AccessTable) error {
		done = mergeAccess(table, saved)
		return nil
	}
	behind, err := accesstable.Change(ctx, env, merge)
	var unassigned []string
	if errors.Is(err, kverr.Invalid) { // as when a user would reach the default namespace by accident (A7)
		unassigned = dropEtcdRoles(saved)
		behind, err = accesstable.Change(ctx, env, merge)
	}
	if errors.Is(err, kverr.Conflict) && isEnforced(saved) {
		return nil, errNotEnforced(err)
	}
	if err != nil {
		return nil, fmt.Errorf("restore users and roles: %w", err)
	}
	if done.Users+done.Roles > 0 {
		env.Out.Note("restored %s and %s", english.Plural(done.Users, "user", ""), english.Plural(done.Roles, "role", ""))
	}
	if len(done.Conflicts) > 0 {
		env.Out.Note("warning: kept the cluster's own definition of %s; to use the backup's, delete it and restore with --access-only", strings.Join(done.Conflicts, ", "))
	}
	for _, what := range done.dropped {
		env.Out.Note("warning: restored %s, whose permissions differ from the backup's; kvctl user set --roles grants it", what)
	}
	for _, what := range unassigned {
		env.Out.Note("warning: restored %s, because it names no etcd namespace; kvctl user set --roles --namespace grants it", what)
	}
	if was := accesstable.ModeName(saved.GetMode()); was != done.Mode {
		env.Out.Note("warning: the access mode is %s, but it was %s in the backup; kvctl access %[2]s changes it", done.Mode, was)
	}
	for _, b := range behind {
		env.Out.Note("warning: %s has not received the users and roles yet: %s", b.GetNodeName(), b.GetReason())
	}
	return done, nil
}

// restoreAccessIfPossible is the last step of a full restore. A backup may have no users, and a
// caller without the grant permission may find nothing to add.
func restoreAccessIfPossible(ctx context.Context, env *cmdenv.Env, source *Source) (*restoredAccess, error) {
	done, err := restoreAccess(restoring.WithUsers(ctx), env, source)
	switch {
	case errors.Is(err, backup.ErrNoAccess):
		env.Out.Note("warning: users and roles were not restored: %v", err)
	case errors.Is(err, kverr.Denied):
		if err := requireSameAccess(ctx, env, source, err); err != nil {
			return nil, err
		}
		env.Out.Note("the backup has no users or roles that the cluster lacks")
	default:
		return done, err
	}
	return nil, nil
}
