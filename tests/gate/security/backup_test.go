package security

import (
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTheBackupPermissionReadsTheAccessTableFromACut(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "nightly"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		table, _ := nodetest.SampleAccess(t)
		table.Roles = append(table.Roles, &adminv1.AccessRole{Name: "backups", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_BACKUP}})
		table.Users = append(table.Users, &adminv1.AccessUser{Name: "nightly", Roles: []string{"backups"}})
		c.SetAccess(t, dir, table)
		for i := range c.Servers {
			admin := adminv1.NewAdminClient(nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "nightly"}).Conn(c, i, false))
			cut, err := admin.CreateCut(t.Context(), &adminv1.CreateCutRequest{})
			if err != nil || cut.Access == nil {
				t.Fatalf("node %d: %v, %v", i, cut, err)
			}
			got := &adminv1.AccessTable{}
			if err := proto.Unmarshal(cut.GetAccess(), got); err != nil || !proto.Equal(got, table) {
				t.Errorf("node %d: got %v, %v; want %v", i, got, err, table)
			}
			if _, err := admin.EndCut(t.Context(), &adminv1.EndCutRequest{Cut: cut.GetCut()}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestAWatchOfAllKeysSurvivesABurst(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root"})
	synctest.Test(t, func(t *testing.T) {
		const burst = 400
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		kv := kvv1.NewKVClient(nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "root"}).Conn(c, c.Leader(registry.FirstDataShard).Index, false))
		watch, err := kv.Watch(t.Context(), &kvv1.WatchRequest{Shard: uint64(registry.FirstDataShard), Slots: &kvv1.Arc{To: shardmap.Slots}, FromNow: true})
		if err == nil {
			_, err = watch.Recv()
		}
		for i := 0; i < burst && err == nil; i++ {
			_, err = kv.Put(t.Context(), &kvv1.PutRequest{Key: key, Value: make([]byte, 100_000)})
		}
		if err != nil {
			t.Fatal(err)
		}
		for got := 0; got < burst; {
			frame, err := watch.Recv()
			if err != nil {
				t.Fatalf("after %d of %d changes: %v", got, burst, err)
			}
			got += len(frame.GetSets())
		}
	})
}
