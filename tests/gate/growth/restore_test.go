package growth

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/tests/restorer"
)

const (
	nodesPerRestorer = 3
	// sourceShards scales the packs down with the data, since none spans two shards.
	sourceShards = 200
)

// Every process has the network of a node. One of them keeps three nodes busy, but not twelve.
func TestBulkRestoreHasNoSingleBottleneck(t *testing.T) {
	if *bulkKeys == 0 {
		t.Skip("needs -growth.bulk")
	}
	const maxRatio = 0.4
	source := bulkBackup(t, sourceShards)
	measure := func(nodes int, restore func(*cluster, *backup.Past)) (took time.Duration) {
		withMachines(t, nodes, func(c *cluster, disks slowDisks) {
			m, err := backup.Find(c.t.Context(), source, "")
			c.must(err)
			c.settle(2 * time.Second)
			took = disks.time(func() { restore(c, &backup.Past{Manifest: m}) })
		})
		return took
	}
	ratioOf := func(name string, restore func(*cluster, *backup.Past)) float64 {
		three, twelve := measure(3, restore), measure(12, restore)
		ratio := twelve.Seconds() / three.Seconds()
		t.Logf("%s takes %v on 3 nodes and %v on 12: %.2f", name, three.Round(time.Millisecond), twelve.Round(time.Millisecond), ratio)
		return ratio
	}
	if ratioOf("one process", func(c *cluster, past *backup.Past) { c.restoreAlone(source, past) }) <= maxRatio {
		t.Errorf("one process meets the ratio of %v, so the test does not limit it", maxRatio)
	}
	if ratioOf("a shared restore", func(c *cluster, past *backup.Past) { c.restoreTogether(source, past) }) > maxRatio {
		t.Errorf("a shared restore misses the ratio of %v", maxRatio)
	}
}

func (c *cluster) restoreAlone(from locations.Storage, past *backup.Past) {
	process := c.NewProcess()
	to := restores.ClusterTarget{Client: c.clientOf(process), Timeout: time.Minute}
	restored, err := restores.Restore(c.within(time.Hour), past, process.Location(from), nil, to, restores.RestoreOptions{})
	if err != nil || restored.Records != int64(*bulkKeys) {
		c.t.Fatalf("restored %d of %d keys: %v", restored.Records, *bulkKeys, err)
	}
}

// restoreTogether returns when all processes have ended. Each must download little more than its share.
func (c *cluster) restoreTogether(from locations.Storage, past *backup.Past) {
	ctx, parts := c.within(time.Hour), len(c.Servers)/nodesPerRestorer
	stored, _ := past.Stored()
	var processes errgroup.Group
	for range parts {
		location := &meteredLocation{Storage: from}
		process := restorer.New(c.Cluster, location)
		processes.Go(func() error {
			restore, err := process.Begin(ctx, past, parts)
			if err != nil {
				return err
			}
			restored, err := process.Run(ctx, restore)
			share := float64(location.bytes.Load()) / float64(stored)
			c.t.Logf("one of %d processes has downloaded %.2f of the backup", parts, share)
			if err == nil && (restored.Records != int64(*bulkKeys) || share > 1.25/float64(parts)) {
				c.t.Errorf("that is too much, or %d is not the number of keys", restored.Records)
			}
			return err
		})
	}
	c.must(processes.Wait())
}

type meteredLocation struct {
	locations.Storage
	bytes atomic.Int64
}

func (l *meteredLocation) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := l.Storage.Get(ctx, name)
	l.bytes.Add(int64(len(data)))
	return data, err
}
