package clients

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestABackupSnapshotLeavesOutEphemeralKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1})
		app, admin := openApplication(t, c), c.Client(t, 0)
		app.put("stored", "1")
		app.put("replaced", "1")
		for _, key := range []string{"replaced", "service"} {
			if _, err := app.Register(t.Context(), key, []byte("2"), time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		cut, err := admin.CreateCut(t.Context(), &adminv1.CreateCutRequest{})
		if err != nil {
			t.Fatal(err)
		}
		page, err := admin.ReadCut(t.Context(), &adminv1.ReadCutRequest{Cut: cut.GetCut(), Shard: cut.GetShards()[0].GetShard(), Extended: true})
		var keys []string
		for _, r := range page.GetRecords() {
			keys = append(keys, string(r.GetKey()))
		}
		if err != nil || !page.GetDone() || !slices.Equal(keys, []string{"stored"}) || page.GetEphemeralKeys() != 2 {
			t.Errorf("the snapshot has %q and leaves out %d keys; error: %v", keys, page.GetEphemeralKeys(), err)
		}
	})
}
