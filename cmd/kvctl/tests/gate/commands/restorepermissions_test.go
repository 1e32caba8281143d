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
