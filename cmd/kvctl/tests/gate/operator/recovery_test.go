package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/jobs/dump"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func (o *operator) status() (status health.Report) {
	o.t.Helper()
	_, out, _ := o.run(o.endpoints(), "cluster status -o json")
	o.must(json.Unmarshal([]byte(out), &status))
	return status
}

// loseMajority leaves only n3, which has missed what happened meanwhile. n1 and n2 lose their power,
// so they have that only in their logs.
func (o *operator) loseMajority(meanwhile func()) {
	time.Sleep(time.Second) // The quorum of the last write need not have included n3.
	o.must(o.Servers[2].Stop())
	time.Sleep(5 * time.Second)
	meanwhile()
	o.Servers[0].Crash(0, o.rng)
	o.Servers[1].Crash(0, o.rng)
	o.must(o.Servers[2].Start())
	time.Sleep(20 * time.Second)
}

// bringBack starts nodes with their data directories, and gives the cluster time to use them.
func (o *operator) bringBack(nodes ...int) {
	for _, i := range nodes {
		o.must(o.Servers[i].Start())
		time.Sleep(30 * time.Second)
	}
}

func TestRC7_NoAdviceDeletesTheLastCopy(t *testing.T) {
	for name, repair := range map[string][]string{
		"partly recovered": {"shard recover 1 2 --yes"},
		"recreated":        {"shard recover 1 3 --yes", "shard recreate 2 --discard-replicas --yes"},
		"split since":      {"shard recover --yes", "cluster replication-factor 1", "shard split 2"},
		"merged since":     {"shard recover --yes", "cluster replication-factor 1", "shard merge 2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := operate(t, nodetest.Start(t, nodetest.Options{}))
				o.writer = o.client()
				o.loseMajority(func() { o.write() })
				for _, command := range repair {
					o.expect(0, command)
				}
				o.bringBack(0, 1)
				o.expect(0, "cluster replication-factor 3")
				o.Servers[0].Crash(0, o.rng)
				o.bringBack(0)
				o.expect(0, "cluster status --check") // all nodes host all shards again

				for _, p := range o.status().Warnings {
					for _, command := range o.commandsIn(p) {
						o.expect(0, command)
					}
				}
				files, err := filepath.Glob(filepath.Join(o.home, "replica-*"))
				o.must(err)
				if len(files) == 0 || len(o.acked) == 0 {
					t.Errorf("the hints led to %d exports for %d writes", len(files), len(o.acked))
				}
				for _, file := range files {
					o.expect(0, "import --if-absent "+file)
				}
				o.checkWrites()
			})
		})
	}
}

func TestRC7_OnlyAnExplicitCommandDiscardsAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		large := strings.Repeat("v", 600<<10)
		o.loseMajority(func() {
			o.expect(0, "put large "+large)
			o.expect(0, "put other value --database 3 --ttl 1h")
			o.RunCommand(t, "jobs", "rpush a b")
		})
		o.expect(0, "shard recover --yes")
		o.expect(0, "cluster replication-factor 1")
		o.bringBack(0)
		kept := o.status().Nodes[0].SetAside
		if len(kept) != 1 || len(kept[0].Warnings) > 0 {
			t.Fatalf("n1 has set aside %+v, want its intact replica of shard 2", kept)
		}
		export, discard := fmt.Sprint("shard set-aside export ", kept[0].Replica), fmt.Sprint("shard set-aside discard ", kept[0].Replica)

		o.expect(0, "node drain n1")
		o.expect(exitConflict, "node remove n1", "set-aside")
		o.expect(0, discard, "dry run")
		o.expect(exitUnavailable, "shard set-aside list", "n1", "0-16383", "recovered", "n2")
		o.expect(0, export, large, `{"db":3,"key":"other","value":"value","ttl_ms":`, `"list":["a","b"]`, "exported 3 records")
		o.expect(0, export+" --file "+o.home+"/saved")
		o.expect(exitConflict, export+" --file "+o.home+"/saved")

		if keys, _, err := dump.SetAside(io.Discard, o.Servers[0].Image(), "/data", shardmap.ReplicaID(kept[0].Replica), time.Now()); err != nil || keys != 3 {
			t.Errorf("a dump of the disk has %d keys: %v", keys, err)
		}

		o.expect(0, discard+" --yes")
		o.Servers[0].Crash(0, o.rng)
		o.bringBack(0)
		o.expect(exitNotFound, export)
		o.expect(0, "node remove n1")
	})
}

func TestAnOrdinaryRemovalSetsNothingAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 4}))
		o.Servers[0].Crash(0, o.rng)
		time.Sleep(20 * time.Second)
		o.expect(0, "node drain n1")
		o.bringBack(0)
		o.expect(0, "shard merge 2")
		o.expect(0, "shard set-aside list", "no reachable node")
	})
}

func TestARecoveryOfTheSystemShardDoesNotEndBackupsUnnoticed(t *testing.T) {
	const schedule = "backup schedule set --to s3://bucket/backups --every 1h"
	for name, before := range map[string][]string{
		"first schedule":   nil,
		"resumed schedule": {schedule, "backup schedule remove"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
				for _, command := range append(before, "settings set max-value-bytes 2MiB") {
					o.expect(0, command)
				}
				o.loseMajority(func() {
					o.expect(0, schedule)
					o.expect(0, "settings set max-value-bytes 4MiB")
					time.Sleep(10 * time.Second)
				})
				o.expect(0, "shard recover --yes", "backup schedule: NONE", "max-value-bytes=2")
				o.bringBack(0)
				isLost := func(p health.Problem) bool { return p.Code == health.BackupScheduleLost }
				if s := o.status(); !slices.ContainsFunc(s.Warnings, isLost) || s.Backups.Runner != nil {
					t.Errorf("the lost schedule is reported as %+v", s.Backups)
				}
				o.expect(exitNotFound, "backup schedule show", "has lost", "s3://bucket/backups")

				o.expect(0, schedule)
				time.Sleep(10 * time.Second)
				if s := o.status(); slices.ContainsFunc(s.Warnings, isLost) || s.Backups.Runner == nil {
					t.Errorf("the new schedule is reported as %+v", s.Backups)
				}
				o.bringBack(1)
				o.loseMajority(func() {})
				o.expect(0, "shard recover 1 --yes", "backup schedule: to s3://bucket/backups every 1h")
			})
		})
	}
}

func TestSetAsideReplicasNeedPermissionsAndAreAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartSecure(t, nodetest.Options{Nodes: 1, Shards: 1},
			&adminv1.AccessRole{Name: "operator", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_OPERATE}},
			&adminv1.AccessRole{Name: "archivist", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_BACKUP}})
		o, store := operate(t, c), c.Servers[0].Node().Store()
		c.RunCommand(t, "jobs", "rpush a")
		g, _ := store.Group(2)
		o.must(store.SetAside(t.Context(), g.Record(), g.Replica(), "a test"))
		export := func(user string) error {
			stream, err := adminv1.NewSetAsideClient(c.ConnAs(user, 0)).ExportSetAside(t.Context(), &adminv1.ExportSetAsideRequest{Replica: uint64(g.Replica())})
			o.must(err)
			_, err = stream.Recv()
			synctest.Wait()
			return wire.ErrorFromStatus(err, wire.Unsent)
		}
		discard := func(user string) error {
			_, err := adminv1.NewSetAsideClient(c.ConnAs(user, 0)).DiscardSetAside(t.Context(), &adminv1.DiscardSetAsideRequest{Replica: uint64(g.Replica())})
			return wire.ErrorFromStatus(err, wire.Unsent)
		}
		for _, err := range []error{export("operator"), discard("archivist")} {
			if !errors.Is(err, kverr.Denied) {
				t.Errorf("without the permission: %v", err)
			}
		}
		o.must(export("archivist"))
		o.must(discard("operator"))
		lines := c.Audit.Take()
		for call, user := range map[string]string{"ExportSetAside": "archivist", "DiscardSetAside": "operator"} {
			if !slices.ContainsFunc(lines, func(l nodetest.AuditLine) bool { return strings.HasSuffix(l.Call, call) && l.User == user }) {
				t.Errorf("the audit log lacks %s: %+v", call, lines)
			}
		}
	})
}
