package repair

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/jobs/dump"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestADumpOfACrashedNodeHasTheWritesInItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1})
		c.Client(t, 0).MustPut("k", "overwritten")
		c.Client(t, 0).MustPut("k", "v")
		c.RunCommand(t, "jobs", "rpush a b")
		c.RunCommand(t, "jobs", "rpush c")
		c.RunCommand(t, "jobs", "lpop")
		c.Servers[0].Crash(0, nil)

		var out strings.Builder
		summary, err := dump.Shard(&out, c.Servers[0].Image(), "/data", 2, time.Now())
		if err != nil || summary.Keys != 2 {
			t.Fatalf("dumped %d keys: %v", summary.Keys, err)
		}
		for _, want := range []string{`{"key":"k","value":"v"}`, `"list":["b","c"]`} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("the dump lacks %s:\n%s", want, &out)
			}
		}
	})
}

func TestADumpOfACrashedNodeFollowsAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 2})
		left, right := c.KeyOf(2), c.KeyOf(3)
		c.Client(t, 0).MustPut(right, "before")
		if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2}); err != nil {
			t.Fatal(err)
		}
		c.Client(t, 0).MustPut(left, "after")
		c.Servers[0].Crash(0, nil)
		if summary, err := dump.Shard(io.Discard, c.Servers[0].Image(), "/data", 2, time.Now()); err != nil || summary.Keys != 2 {
			t.Errorf("dumped %d keys: %v", summary.Keys, err)
		}
	})
}

func TestADumpWithoutTheLogPrintsWhatThereIsAndFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1})
		c.Client(t, 0).MustPut("k", "v")
		nodetest.StopNodes(t, c.Servers[0])
		image := c.Servers[0].Image()
		if err := image.RemoveAll("/data/store/log/segments"); err != nil {
			t.Fatal(err)
		}
		summary, err := dump.Shard(io.Discard, image, "/data", 2, time.Now())
		if err == nil || summary.Keys != 1 {
			t.Errorf("dumped %d keys with the error %v, want one key and an error", summary.Keys, err)
		}
	})
}
