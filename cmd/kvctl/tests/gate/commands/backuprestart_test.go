package commands

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Each node leads a shard of two pages, which its slow disk reads in four seconds. The restart falls within the
// first page. Node 0 is the only endpoint of kvctl, and coordinates a request.
func TestABackupSurvivesTheRestartOfANode(t *testing.T) {
	const runner = -1
	for _, c := range []struct {
		command       string
		nodes, victim int
		crashes       bool
	}{
		{"create", 3, 1, true}, {"create", 3, 0, false}, {"create", 1, 0, true},
		{"create --on-nodes", 3, 1, false}, {"create --on-nodes", 3, 0, false}, {"create --on-nodes", 3, 0, true},
		{"schedule set", 3, runner, true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slowDisk := func(_ int, o *raftstore.Options) {
					o.Hooks.AfterCutRead = func(bytes int) { time.Sleep(time.Duration(bytes>>20) * 4 * time.Second) }
				}
				s, dir := siteOf(t, nodetest.Options{Nodes: c.nodes, Shards: c.nodes, Backups: inDirectories, Tune: slowDisk}), t.TempDir()
				want := make(map[string]string)
				put := func(key, value string) {
					s.must(s.kv.Put(t.Context(), key, []byte(value)))
					want[key] = value
				}
				for i, node := range s.cluster.Servers {
					shard := shardmap.ShardID(2 + i)
					s.cluster.LeadBy(t, shard, node)
					for j := range 3 {
						put(fmt.Sprintf("{%s}%d", s.cluster.KeyOf(shard), j), strings.Repeat("v", 600<<10))
					}
				}
				var running sync.WaitGroup
				running.Go(func() { s.kvctl(append(strings.Fields("backup "+c.command), "--to", dir)...) })
				time.Sleep(2 * time.Second)
				for key := range want { // a backup that mixed two snapshots would have only some of these
					put(key, "written after the first snapshot")
				}

				_, victim := s.cluster.Backups()
				if c.victim != runner {
					victim = s.cluster.Servers[c.victim]
				}
				if c.crashes {
					victim.Crash(0, nil)
				} else {
					s.must(nil, victim.Stop())
				}
				time.Sleep(10 * time.Second)
				s.must(nil, victim.Start())
				running.Wait()
				if c.victim == runner {
					nodetest.Await(t, "the scheduled backup", func() bool {
						time.Sleep(time.Second)
						return backup.RequireBackups(t.Context(), locations.Dir(dir)) == nil
					})
				}
				if got, err := restoreLatest(t.Context(), dir, nil); err != nil || !maps.Equal(got, want) {
					t.Errorf("restored %.40q: %v", got, err)
				}
			})
		})
	}
}
