package seed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// streamsPerNode leaves room in a node's staging directory for a replica of another shard.
	streamsPerNode = 2
	// maxStreams bounds the packs that are in memory.
	maxStreams = 16
	retryPause = 250 * time.Millisecond
)

// Cluster is the cluster that is being seeded.
type Cluster interface {
	Status(ctx context.Context) (*health.Report, error)
	// OnNode calls do with a connection to the node at an address. Its errors have a kind.
	OnNode(ctx context.Context, address string, do func(adminv1.SeedsClient) error) error
}

// Job seeds the shards of a cluster. All fields but Keys, Slots and TTLsAt are required.
type Job struct {
	Cluster   Cluster
	Restoring string // the cluster's restore mark for this backup
	Backup    *backup.Manifest
	From      locations.Storage
	Keys      backup.Keys
	// Slots selects the shards that have any of them; zero selects all.
	Slots shardmap.Arc
	// TTLsAt gives keys the TTLs that they had left at that time, instead of their expiration times.
	TTLsAt time.Time
	// Timeout is how long a shard may make no progress.
	Timeout time.Duration
	// Progress receives the bytes of keys and values that were sent. It is called concurrently.
	Progress func(bytes int)
	// Waiting is told, once per Timeout, that a node is busy with other transfers. That is no failure.
	Waiting func(cause error)
	// Tally must be new for each run.
	Tally *Tally
}

// SlotsOf returns the slots of a shard.
func SlotsOf(shard health.Shard) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(shard.From), To: shardmap.Slot(shard.To)}
}

func (j *Job) slots() shardmap.Arc { return cmp.Or(j.Slots, shardmap.Arc{To: shardmap.Slots}) }

// Run returns when every selected shard has its first replica. It resumes an interrupted run.
func (j *Job) Run(ctx context.Context) error {
	status, err := j.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	if status.Restoring != j.Restoring {
		return kverr.New(kverr.Conflict, "the cluster is not being formed from backup %s", j.Backup.ID)
	}
	queues := make(map[string]chan health.Shard) // by node
	for _, shard := range status.Shards {
		if shard.System || !SlotsOf(shard).Overlaps(j.slots()) || !seedmark.MayAwait(status.Restoring, shard.ArcEpoch, shard.MemberEpoch) {
			continue
		}
		node := shard.Replicas[0].NodeID
		if queues[node] == nil {
			queues[node] = make(chan health.Shard, len(status.Shards))
		}
		queues[node] <- shard
	}
	for _, queue := range queues {
		close(queue)
	}
	streams, ctx := errgroup.WithContext(ctx)
	streams.SetLimit(maxStreams)
	for range streamsPerNode {
		for _, queue := range queues {
			streams.Go(func() error { return j.seedEach(ctx, queue) })
		}
	}
	return streams.Wait()
}

func (j *Job) seedEach(ctx context.Context, queue <-chan health.Shard) error {
	for shard := range queue {
		if err := j.seed(ctx, shard); err != nil {
			return fmt.Errorf("load shard %d on node %s: %w", shard.ID, shard.Replicas[0].Node, err)
		}
	}
	return nil
}

// seed retries a shard until it has made no progress for the timeout.
func (j *Job) seed(ctx context.Context, shard health.Shard) error {
	u := &upload{Job: j, shard: shard}
	var failing time.Time // since when attempts have failed without reaching a new slot
	for {
		reached := u.slot
		err := j.onNode(ctx, shard.Replicas[0].NodeID, func(node adminv1.SeedsClient) error { return u.attempt(ctx, node) })
		if u.unreadable != nil {
			return u.unreadable
		}
		if failing.IsZero() || u.slot > reached {
			failing = time.Now()
		}
		switch overdue := time.Since(failing) > j.Timeout; {
		case overdue && errors.Is(err, kverr.Overloaded):
			j.Waiting(err)
			failing = time.Now()
		case overdue || !kverr.IsTransient(err):
			return err
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// onNode looks the address up each time, because a node may restart at another one.
func (j *Job) onNode(ctx context.Context, id string, do func(adminv1.SeedsClient) error) error {
	status, err := j.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	for _, node := range status.Nodes {
		if node.ID == id && node.Reachable {
			return j.Cluster.OnNode(ctx, node.Address, do)
		}
	}
	return kverr.New(kverr.Unavailable, "the node is not reachable: start it, or if its disk is lost, %s", seedmark.StartOver)
}
