package commands

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestBS10_MaintenanceIsNoRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 2), t.TempDir()
		for _, command := range []string{"shard split 2", "shard merge 2", "history purge --yes"} {
			stop := s.follow(exit.OK, dir)
			for _, key := range strings.Fields("a b c d e f") {
				s.kvctl("put", key, command)
			}
			s.kvctl("put", "a", "expires", "--database", "3", "--ttl", "1s")
			s.must(s.redis("rpush list element"))
			time.Sleep(3 * time.Second)
			s.kvctl("backup", "create", "--to", dir)
			stop()
			s.kvctl(strings.Fields(command)...)
			s.kvctl("backup", "create", "--to", dir)
			if said := s.follow(exit.OK, dir)(); strings.Contains(said, "gap") || strings.Contains(said, "warning") {
				t.Errorf("after %s, follow said:\n%s", command, said)
			}
		}
		if list := s.kvctl("backup", "list", "--from", dir, "-o", "json"); strings.Contains(list, "gap") {
			t.Error(list)
		}
	})
}
