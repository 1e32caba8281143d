package commands

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestARestoreThatMayNotBringEverythingBackWritesNothing(t *testing.T) {
	for _, c := range []struct{ add, remove, refusal, without string }{
		{"settings set history-keep 1m", "settings reset history-keep", "setting history-keep", "--no-settings"},
		{"quota set k 1GiB", "quota remove k", "quotas", "--no-settings"},
		{"role set other --read k", "role delete other", "users and roles", "--no-access"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, asRestorer := siteWithBackupUser(t, nodetest.Options{Nodes: 1, Shards: 1})
			dir := t.TempDir()
			do := func(command string) { s.kvctl(strings.Fields(command)...) }
			do("role set r --may backup --read-all --write-all")
			do(c.add)
			do("put k v")
			s.kvctl("backup", "create", "--to", dir)
			do("del k")
			if c.refusal != "quotas" { // nothing differs, so the permission is not needed
				s.kvctl(restoreArgs(dir, asRestorer)...)
				do("del k")
			}

			do(c.remove)
			s.wantStderr(exit.Unauthenticated, "cannot restore the backup's "+c.refusal, restoreArgs(dir, asRestorer)...)
			s.run(t.Context(), exit.NotFound, "", "get", "k")
			s.kvctl(restoreArgs(dir, asRestorer+" "+c.without)...)
			do("get k")
		})
	}
}

func TestA7_RestoredUsersReachNoNamespaceOfAnotherApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, dir := newSite(t, 1), t.TempDir()
		target := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Seed: 2}) // it has another cluster ID
		source.kvctl("role", "set", "tenant", "--databases", "etcd", "--read-all", "--write-all")
		source.kvctl("user", "set", "patroni", "--roles", "tenant")
		source.kvctl("backup", "create", "--to", dir)

		target.kvctl("namespace", "create", "default")
		target.kvctl("namespace", "create", "other")
		target.wantStderr(exit.OK, "user patroni without role tenant", restoreArgs(dir, "--access-only")...)
		target.wantIn(target.kvctl("user", "show", "patroni"), "no namespace")

		source.kvctl("namespace", "create", "other")
		source.kvctl("user", "delete", "patroni")
		source.kvctl(restoreArgs(dir, "--access-only")...)
		source.wantIn(source.kvctl("user", "show", "patroni"), "tenant")
	})
}

func TestA8_ARestoreDoesNotTurnRolesOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, asReader := siteWithBackupUser(t, nodetest.Options{Nodes: 1, Shards: 1})
		dir := t.TempDir()
		s.kvctl("access", "report")
		s.kvctl("backup", "create", "--to", dir)
		s.kvctl("access", "open")
		s.wantStderr(exit.OK, "it was report in the backup", restoreArgs(dir, "--access-only")...)
		s.run(t.Context(), exit.Unauthenticated, "", "put", "k", "v", asReader)
	})
}
