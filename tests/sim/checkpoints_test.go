package sim

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A restore is interrupted repeatedly while nodes lose power, shards split and merge, and restored keys are
// deleted. Its last attempt must outlast the loss of a node, and yield the original keys and their number.
func TestBK7_RestoresResumeUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		r := newResumedRestore(t, seed)
		defer r.kv.Close()
		r.record()
		want := r.contents()
		r.delete(shardmap.Arc{To: shardmap.Slots})
		r.whileResharding(func() {
			for range 3 {
				r.interrupt()
				time.Sleep(2 * r.plan.SplitPause) // the next attempt finds other shards
			}
			victim := r.cluster.Servers[r.rng.IntN(3)]
			done, err := r.attempt(t.Context(), r.load(), func() { victim.Crash(50, r.rng) })
			r.must(victim.Start())
			if got := r.contents(); err != nil || !maps.Equal(got, want) || int(done.Records) != len(want) || done.Present == 0 {
				t.Errorf("restored %d of %d keys (equal: %t) as %+v: %v", len(got), len(want), maps.Equal(got, want), done, err)
			}
		})
	})
}

type resumedRestore struct {
	queueBackups
	past *backup.Past
}

func newResumedRestore(t *testing.T, seed uint64) *resumedRestore {
	r := &resumedRestore{}
	r.scenario = &scenario{t: t, plan: Plan{Seed: seed, SplitPause: 4 * time.Second}, logger: slog.New(slog.DiscardHandler)}
	r.rng = rand.New(rand.NewPCG(seed, 0))
	r.cluster = nodetest.Start(t, nodetest.Options{Seed: seed, Shards: 3, Latency: time.Millisecond})
	var err error
	r.kv, err = client.Open(t.Context(), r.cluster.Servers[0].Address(), client.WithDialer(r.cluster.Dial),
		client.WithTimeout(time.Minute), client.WithUnreachableTimeout(time.Minute))
	r.must(err)
	return r
}

// record makes a backup of strings and lists, and records changes to some of them.
func (r *resumedRestore) record() {
	ctx := r.t.Context()
	pairs := make([]client.KV, 1000)
	for i := range pairs {
		pairs[i] = client.KV{Key: fmt.Sprint("k", i), Value: fmt.Appendf(nil, "%100d", i)}
	}
	_, err := r.kv.PutMany(ctx, pairs)
	r.must(err)
	change := func() {
		for i := range 40 {
			key := pairs[r.rng.IntN(len(pairs))].Key
			push := collectionclient.Op(fmt.Sprint("list", r.rng.IntN(15)), collection.NewCommand("rpush", []byte(key)))
			_, err := r.kv.Batch(ctx, []client.Op{push, client.OpPut(key, nil), client.OpDelete(key), client.OpExpire(key, 24*time.Hour)}[i%4])
			r.must(err)
		}
	}
	change()
	r.must(r.cluster.ScheduleBackups(ctx, &adminv1.BackupSchedule{Location: "/backups", EveryUs: 5e6, Continuous: true}))
	r.awaitProgress()
	base, err := backup.Find(ctx, &r.cluster.Bucket, "")
	r.must(err)
	change()
	r.awaitProgress()
	r.must(r.cluster.ScheduleBackups(ctx, nil))
	r.past, _, err = backup.Followed(ctx, &r.cluster.Bucket, base)
	r.must(err)
}

func (r *resumedRestore) contents() map[string]string { return r.contentsOf(r.kv) }

func (r *resumedRestore) contentsOf(kv *client.Client) map[string]string {
	all := make(map[string]string)
	for item, err := range kv.Scan(r.t.Context(), client.All(), client.AnyType()) {
		r.must(err)
		all[item.Key] = fmt.Sprint(strings.TrimSpace(string(item.Value)), item.Collection, item.Expires.IsZero())
	}
	return all
}

func (r *resumedRestore) delete(slots shardmap.Arc) {
	_, err := r.kv.DeleteRange(r.t.Context(), client.All().InSlots(slots), nil)
	r.must(err)
}

// attempt restores slowly, so that a fault strikes in the middle.
func (r *resumedRestore) attempt(ctx context.Context, checkpoint *restores.Checkpoint, fault func()) (done restores.Restored, err error) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		done, err = restores.Restore(ctx, r.past, &r.cluster.Bucket, nil, restores.ClusterTarget{Client: r.kv, Timeout: time.Minute, Resumed: true}, restores.RestoreOptions{Checkpoint: checkpoint, Resumed: true, Rate: 6000, Progress: func(int) {}})
	}()
	time.Sleep(between(r.rng, 2*time.Second, 5*time.Second))
	fault()
	<-ended
	return done, err
}

// interrupt saves a checkpoint while writes are in flight, and then cuts the power of up to three nodes.
func (r *resumedRestore) interrupt() {
	ctx, kill := context.WithCancel(r.t.Context())
	defer kill()
	checkpoint, victims := r.load(), r.rng.Perm(3)[:r.rng.IntN(4)]
	done, err := r.attempt(ctx, checkpoint, func() {
		r.askLeader(func(ctx context.Context, leader adminv1.RestoresClient) error {
			_, err := leader.SaveCheckpoint(ctx, &adminv1.SaveCheckpointRequest{Checkpoint: checkpoint.Encode()})
			return err
		})
		for _, i := range victims {
			r.cluster.Servers[i].Crash(50, r.rng)
		}
		kill()
	})
	r.t.Logf("nodes %v lost power at %+v: %v", victims, done, err)
	for _, i := range victims {
		r.must(r.cluster.Servers[i].Start())
	}
	from := shardmap.Slot(r.rng.IntN(500))
	r.delete(shardmap.Arc{From: from, To: from + 200})
}

func (r *resumedRestore) load() (checkpoint *restores.Checkpoint) {
	r.askLeader(func(ctx context.Context, leader adminv1.RestoresClient) error {
		saved, err := leader.LoadCheckpoint(ctx, &adminv1.LoadCheckpointRequest{})
		checkpoint = restores.NewCheckpoint(r.past.ID, saved.GetCheckpoint())
		return err
	})
	return checkpoint
}

// askLeader tries the nodes in turn.
func (r *resumedRestore) askLeader(call func(context.Context, adminv1.RestoresClient) error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	for i := 0; ; i++ {
		conn := r.cluster.Conn(i % 3)
		err := call(ctx, adminv1.NewRestoresClient(conn))
		if conn.Close(); err == nil || ctx.Err() != nil {
			r.must(err)
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}
