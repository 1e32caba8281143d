package growth

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

var bulkKeys = flag.Int("growth.bulk", 0, "keys to restore, verify and delete; 0 skips the test")

const (
	bulkPrefix     = "obj/"
	bulkValueBytes = 256
)

// With four times the nodes, each has a quarter of the data, so 0.25 would be ideal. An operation that
// works on one shard at a time keeps only three disks busy in either cluster.
func TestBulkOperationsSpreadOverTheNodes(t *testing.T) {
	if *bulkKeys == 0 {
		t.Skip("needs -growth.bulk")
	}
	const maxRatio = 0.4
	source := bulkBackup(t, 1)
	operations := []struct {
		name string
		run  func(*cluster)
		took []time.Duration
	}{
		{name: "restore", run: func(c *cluster) { c.restoreAll(source) }},
		{name: "verify", run: (*cluster).verifyAll},
		{name: "delete", run: (*cluster).deleteAll},
	}
	for _, nodes := range []int{3, 12} {
		disks := make(slowDisks, nodes)
		withOptions(t, nodes, 0, disks.install, func(c *cluster) {
			for i, op := range operations {
				c.settle(2 * time.Second)
				operations[i].took = append(op.took, disks.time(func() { op.run(c) }))
			}
			left, err := c.client().Count(c.t.Context(), client.All())
			if err != nil || left != 0 {
				c.t.Fatalf("%d keys are left: %v", left, err)
			}
		})
	}
	for _, op := range operations {
		ratio := op.took[1].Seconds() / op.took[0].Seconds()
		t.Logf("%s takes %v on 3 nodes and %v on 12: %.2f", op.name, op.took[0].Round(time.Millisecond), op.took[1].Round(time.Millisecond), ratio)
		if ratio > maxRatio {
			t.Errorf("%s takes %.2f times as long on 12 nodes, want at most %v", op.name, ratio, maxRatio)
		}
	}
}

// bulkBackup returns a location with one backup, whose shards match neither cluster's.
func bulkBackup(t *testing.T, shards int) (location locations.Storage) {
	withCluster(t, 1, shards, nil, func(c *cluster) {
		kv, pairs := c.client(), make([]client.KV, *bulkKeys)
		for i := range pairs {
			key := fmt.Sprintf("%s%x", bulkPrefix, valueOf(fmt.Sprint(i), 12))
			pairs[i] = client.KV{Key: key, Value: valueOf(key, bulkValueBytes)}
		}
		for batch := range slices.Chunk(pairs, batchKeys) {
			_, err := kv.PutMany(c.t.Context(), batch)
			c.must(err)
		}
		ctx := c.within(time.Minute)
		c.must(c.ScheduleBackups(ctx, &adminv1.BackupSchedule{Location: "/backups", EveryUs: 3600e6}))
		for status, _ := c.Backups(); status.GetProgress().GetLast() == nil; status, _ = c.Backups() {
			c.must(clock.Sleep(ctx, time.Second))
		}
		location = &c.Bucket
	})
	return location
}

func (c *cluster) restoreAll(from locations.Storage) {
	ctx := c.within(time.Hour)
	catalog, err := backup.OpenCatalog(ctx, from)
	c.must(err)
	restored, err := restores.Restore(ctx, &backup.Past{Manifest: catalog.Entries()[0].Manifest}, from, nil, restores.ClusterTarget{Client: c.client(), Timeout: time.Minute}, restores.RestoreOptions{})
	if err != nil || restored.Records != int64(*bulkKeys) {
		c.t.Fatalf("restored %d of %d keys: %v", restored.Records, *bulkKeys, err)
	}
}

func (c *cluster) deleteAll() {
	job, err := c.DeleteByJob(c.within(time.Hour), client.Prefix(bulkPrefix))
	if err != nil || job.GetDeleted() != uint64(*bulkKeys) {
		c.t.Fatalf("deleted %d of %d keys: %v", job.GetDeleted(), *bulkKeys, err)
	}
}

// verifyAll lets the rate limit of a verification stand for the disk, whose reads cannot wait (M1). That
// is a limit per node only while a node hashes one replica at a time, so the time is checked against it.
func (c *cluster) verifyAll() {
	began := time.Now()
	remote := verify.Remote{BytesPerSecond: diskRate, Dial: func(_ context.Context, node string) (adminv1.AdminClient, func(), error) {
		conn := c.Conn(slices.IndexFunc(c.Servers, func(s *nodetest.Server) bool { return string(s.Node().Self().ID) == node }))
		return adminv1.NewAdminClient(conn), func() { _ = conn.Close() }, nil
	}}
	report, err := verify.Run(c.within(time.Hour), verifiedCluster{remote, c}, func(verify.Result) {})
	if err != nil || !report.Agree || !report.Complete {
		c.t.Fatalf("%+v, %v", report, err)
	}
	perNode := 3 * *bulkKeys * bulkValueBytes / len(c.Servers)
	if took := time.Since(began); float64(perNode) > diskRate*took.Seconds() {
		c.t.Fatalf("each node has verified %d bytes in %v, which is faster than its disk", perNode, took)
	}
}

// verifiedCluster implements verify.Cluster.
type verifiedCluster struct {
	verify.Remote
	of *cluster
}

func (v verifiedCluster) Shards(context.Context) (shards []verify.Shard, _ error) {
	for _, rec := range v.of.shardMap().Records() {
		shard := verify.Shard{ID: uint64(rec.Shard), From: uint32(rec.Arc.From), To: uint32(rec.Arc.To)}
		if leader := v.of.Leader(rec.Shard); leader != nil {
			shard.Leader = string(leader.Node().Self().ID)
		}
		for _, r := range rec.Replicas {
			shard.Replicas = append(shard.Replicas, verify.Replica{ID: uint64(r.ID), NodeID: string(r.Node)})
		}
		shards = append(shards, shard)
	}
	return shards, nil
}
