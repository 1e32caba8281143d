package growth

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// repairRate relates to networkRate as the default snapshot rate does to 10 Gbit/s.
	repairRate  = networkRate * snapshot.DefaultRate / 1_250_000_000
	repairAfter = 10 * time.Second
	repairPoll  = 50 * time.Millisecond
)

// repairCallers says which nodes have a caller that never pauses. The others get one that does.
type repairCallers int

const (
	noCallers repairCallers = iota
	busySenders
	busyReceivers
)

// repairCase is a cluster that loses a node.
type repairCase struct {
	nodes       int
	mode        placement.CopysetMode
	explicit    bool          // snapshot-rate is set to the rate at which auto begins
	replicaTime time.Duration // for sending one replica at the default rate
	callers     repairCallers
	filled      int // how many of the node's shards hold data; 0 is all
	// These are in bytes per second, and default to the machines of withMachines. The senders are the nodes
	// that share a shard with the lost one.
	network, senderDisk, otherDisk int
}

type repairResult struct {
	replicas    int
	first, took time.Duration // until one replica and until all of them were replaced
	speedup     float64       // the highest of any node
	kept        float64       // the least that a caller kept of its rate
}

// freeCompactions is a disk whose compactions take no time. Each rewrites all of so small a database, and would
// block the disk for a second, because nothing may wait below Pebble (M1).
type freeCompactions struct{ slowDisk }

func (d freeCompactions) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == "pebble-compaction" {
		return d.FS.Create(name, category)
	}
	return d.slowDisk.Create(name, category)
}

// withRepairCluster runs a test in which only the shards of one node hold data.
func withRepairCluster(t *testing.T, r repairCase, test func(c *cluster, filled *nodetest.Server)) {
	disks := make(slowDisks, r.nodes)
	adjust := func(o *nodetest.Options) {
		disks.install(o)
		o.WrapDisk = func(node int, disk vfs.FS) vfs.FS { return freeCompactions{slowDisk{disk, &disks[node]}} }
		o.Bandwidth = cmp.Or(r.network, networkRate)
		o.Configure = func(_ int, cfg *config.Config) {
			cfg.RepairAfter = repairAfter
			cfg.Copysets = r.mode
		}
		tuneDisk := o.Tune
		o.Tune = func(node int, o *raftstore.Options) {
			tuneDisk(node, o)
			o.SnapshotBytesPerSecond = repairRate // the setting keeps its default
			o.Hooks.SnapshotPieceBytes = repairRate / 256
		}
	}
	withOptions(t, r.nodes, r.nodes**shardsPerNode, adjust, func(c *cluster) {
		if r.explicit {
			_, err := c.SetSetting(c.t.Context(), "snapshot-rate", "64MiB")
			c.must(err)
		}
		c.settle(idlePeriod)
		kv, filled := c.client(), c.typicalNode()
		shards := c.shardsOn(filled)
		shards = shards[:cmp.Or(r.filled, len(shards))]
		keys := keysOf(shards)
		size := int(r.replicaTime.Seconds()*repairRate) * len(shards) / len(keys)
		for batch := range slices.Chunk(keys, 64) {
			var pairs []client.KV
			for _, key := range batch {
				pairs = append(pairs, client.KV{Key: key, Value: valueOf(key, size)})
			}
			_, err := kv.PutMany(c.t.Context(), pairs)
			c.must(err)
		}
		time.Sleep(time.Second) // followers apply in batches
		for _, s := range c.Servers {
			c.must(s.Node().Store().Engine().Flush()) // or the first snapshot would wait for that
		}
		for _, s := range c.Servers {
			disks[s.Index].await()
			if c.sharesShard(s, filled) {
				disks[s.Index].setRate(r.senderDisk)
			} else {
				disks[s.Index].setRate(r.otherDisk)
			}
		}
		test(c, filled)
		c.verify(kv, keys, size)
	})
}

func loseNode(t *testing.T, r repairCase) (result repairResult) {
	withRepairCluster(t, r, func(c *cluster, lost *nodetest.Server) {
		shards := c.shardsOn(lost)
		result.replicas = len(shards)
		lost.Crash(0, nil)
		time.Sleep(repairAfter - 2*time.Second)
		callers, stop := c.startCallers(r.callers, lost)
		defer stop()
		// The controller may notice the loss five seconds late, which has nothing to do with the transfers.
		for epoch := c.shardMap().Epoch(); c.shardMap().Epoch() == epoch; {
			time.Sleep(repairPoll)
		}
		began, before, terms := time.Now(), totals(callers), c.terms(shards)
		for left := result.replicas; left > 0; left = len(c.shardsOn(lost)) {
			if left == result.replicas {
				result.first = time.Since(began)
			}
			for _, s := range c.Running() {
				result.speedup = max(result.speedup, s.Node().Store().Engine().SnapshotRate().Rate()/repairRate)
			}
			if time.Since(began) > 10*time.Minute {
				c.t.Fatalf("%s still has replicas", lost.Name)
			}
			time.Sleep(repairPoll)
		}
		result.took = time.Since(began)
		result.kept = 1
		slowdown := 1.0
		for i, total := range totals(callers) {
			was, is := meanLatency(before[i]), meanLatency(total.Since(before[i]))
			pause := callers[i].pause.Seconds()
			result.kept = min(result.kept, (pause+was)/(pause+is))
			slowdown = max(slowdown, is/was)
		}
		c.t.Logf("%d replicas were repaired in %v, the first in %v; the limit rose to %.1f times the rate", result.replicas, result.took, result.first, result.speedup)
		if len(callers) > 0 {
			c.t.Logf("every caller kept at least %.2f of its rate, at up to %.2f times its mean latency", result.kept, slowdown)
		}
		if held := c.terms(shards) - terms; held > 0 {
			c.t.Errorf("the repair caused %d elections", held)
		}
	})
	return result
}

// shardsOn returns the data shards that have a replica on a node.
func (c *cluster) shardsOn(s *nodetest.Server) []shardmap.Record {
	return slices.DeleteFunc(slices.Clone(c.shardMap().Records()), func(rec shardmap.Record) bool {
		_, on := rec.On(s.Node().Self().ID)
		return !on || rec.Shard == shardmap.SystemShard
	})
}

func (c *cluster) sharesShard(a, b *nodetest.Server) bool {
	return slices.ContainsFunc(c.shardsOn(a), func(rec shardmap.Record) bool {
		_, on := rec.On(b.Node().Self().ID)
		return on
	})
}

// terms returns the sum of the current terms of some shards.
func (c *cluster) terms(shards []shardmap.Record) (sum uint64) {
	for _, rec := range shards {
		g, _ := c.Leader(rec.Shard).Node().Store().Group(rec.Shard)
		sum += g.Role().Raft().CurrentTerm()
	}
	return sum
}

// keysOf returns equally many keys of each shard.
func keysOf(shards []shardmap.Record) (keys []string) {
	const perShard = 256
	for _, rec := range shards {
		keys = append(keys, slotKeys()[rec.Arc.From:rec.Arc.To][:min(perShard, rec.Arc.Len())]...)
	}
	return keys
}

type repairCaller struct {
	pause  time.Duration
	served bulk.Tally
}

// startCallers gives each node a client that writes and reads a key of a shard that the node leads.
func (c *cluster) startCallers(kind repairCallers, lost *nodetest.Server) (callers []*repairCaller, stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	for _, s := range c.Running() {
		shards := c.shardsOn(s)
		led := slices.IndexFunc(shards, func(rec shardmap.Record) bool { return c.Leader(rec.Shard) == s })
		if kind == noCallers || led < 0 {
			continue
		}
		caller := &repairCaller{pause: 50 * time.Millisecond}
		if _, sends := shards[led].On(lost.Node().Self().ID); sends == (kind == busySenders) {
			caller.pause = 0
		}
		kv := c.clientOf(c.NewProcess())
		key := "{" + slotKeys()[shards[led].Arc.From] + "}caller"
		call := func() {
			_, err := kv.Put(context.Background(), key, valueOf(key, valueBytes))
			if err == nil {
				_, err = kv.Get(context.Background(), key)
			}
			if err != nil {
				c.t.Error(err)
			}
		}
		running.Go(func() {
			call() // it connects
			for clock.Sleep(ctx, caller.pause) == nil {
				began := time.Now()
				call()
				caller.served.Add(1, time.Since(began))
			}
		})
		callers = append(callers, caller)
	}
	return callers, func() {
		cancel()
		running.Wait()
	}
}

func totals(callers []*repairCaller) (all []bulk.Served) {
	for _, caller := range callers {
		all = append(all, caller.served.Total())
	}
	return all
}

func meanLatency(s bulk.Served) float64 { return s.Latency.Seconds() / float64(s.Count) }
