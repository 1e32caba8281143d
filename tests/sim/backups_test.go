package sim

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A continuous schedule runs under writes while its runner and the leader of the system shard are
// killed, stopped and partitioned. No uploads for two runners may overlap, backups must resume during each
// fault, and each must restore all writes that were acknowledged before it. The clock of each
// victim is wrong before and during its fault.
func TestBS1_ScheduledBackupsUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		b := &scheduledBackups{scenario: &scenario{t: t, plan: Plan{Seed: seed}}, rng: rand.New(rand.NewPCG(seed, 0))}
		b.cluster = nodetest.Start(t, nodetest.Options{Seed: seed, Latency: time.Millisecond, Backups: b.environment, Clock: b.skews.Clock})
		b.run()
	})
}

// scheduledBackups is one scenario. The nth write puts the key n.
type scheduledBackups struct {
	*scenario
	rng          *rand.Rand
	bucket       nodetest.Bucket
	skews        nodetest.Skews
	down         atomic.Bool
	uploads      [3]atomic.Int32 // in progress, by their runner
	runners      sync.Map        // by the name of a backup's marker, and by the stream of a writer that has read it
	acknowledged []time.Time
}

func (b *scheduledBackups) must(err error) {
	if b.t.Helper(); err != nil {
		b.t.Fatal(err)
	}
}

// environment gives a node a slow store, which partitions do not affect.
func (b *scheduledBackups) environment(node int) backupjob.Environment {
	store := nodetest.Intercepted{Storage: &b.bucket, Before: func(ctx context.Context, name string, put bool) error {
		if b.down.Load() {
			return kverr.New(kverr.Unavailable, "the store is down")
		}
		runner := b.runnerOf(ctx, node, name, put)
		if !put || strings.HasPrefix(name, "schedule-") {
			return nil
		}
		b.uploads[runner].Add(1)
		defer b.uploads[runner].Add(-1)
		for other := range b.uploads {
			if other != runner && b.uploads[other].Load() > 0 {
				b.t.Errorf("n%d writes %s for n%d during an upload for n%d", node+1, name, runner+1, other+1)
			}
		}
		return clock.Sleep(ctx, time.Second)
	}}
	return backupjob.Environment{Open: func(string) (locations.Storage, error) { return store, nil }}
}

// runnerOf returns the node for which an operation is made. A writer works for the node whose marker it reads.
func (b *scheduledBackups) runnerOf(ctx context.Context, node int, name string, put bool) int {
	stream := grpc.ServerTransportStreamFromContext(ctx)
	if writing.IsWriterMarker(name) && put {
		b.runners.Store(name, node)
	} else if runner, marked := b.runners.Load(name); marked && stream != nil {
		b.runners.Store(stream, runner)
	}
	if runner, writing := b.runners.Load(stream); writing {
		return runner.(int)
	}
	return node
}

func (b *scheduledBackups) run() {
	b.must(b.cluster.ScheduleBackups(b.t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 5e6, Continuous: true}))
	stopWriting := b.startWriter()
	defer stopWriting()
	for _, fault := range b.rng.Perm(6) {
		victim := b.awaitProgress()
		time.Sleep(time.Duration(b.rng.Int64N(int64(5 * time.Second))))
		if leader := b.cluster.Leader(shardmap.SystemShard); leader != nil && b.rng.IntN(4) == 0 {
			victim = leader
		}
		b.strikeWithWrongClock(fault, victim)
	}
	stopWriting()
	b.awaitProgress()
	b.must(b.cluster.ScheduleBackups(b.t.Context(), nil))
	b.checkRestores()
}

func (b *scheduledBackups) startWriter() (stop func()) {
	kv, err := b.open(0)
	b.must(err)
	ctx, cancel := context.WithCancel(b.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		defer kv.Close()
		for clock.Sleep(ctx, 300*time.Millisecond) == nil {
			if _, err := kv.Put(ctx, strconv.Itoa(len(b.acknowledged)), nil); err == nil {
				b.acknowledged = append(b.acknowledged, time.Now())
			}
		}
	})
	return func() { cancel(); writer.Wait() }
}

// strikeWithWrongClock lets the schedule run while the victim's clock is wrong, and then adds a fault.
func (b *scheduledBackups) strikeWithWrongClock(fault int, victim *nodetest.Server) {
	by := []time.Duration{24 * time.Hour, -24 * time.Hour, 30 * time.Second, -30 * time.Second}[b.rng.IntN(4)]
	b.t.Logf("%s: the clock of %s is off by %s", time.Now().Format(time.TimeOnly), victim.Name, by)
	b.skews.Set(victim.Index, by)
	defer b.skews.Set(victim.Index, 0)
	b.awaitProgress()
	b.strike(fault, victim)
}

func (b *scheduledBackups) strike(fault int, victim *nodetest.Server) {
	b.t.Logf("%s: fault %d strikes %s", time.Now().Format(time.TimeOnly), fault, victim.Name)
	switch fault {
	case 0:
		victim.Crash(50, b.rng)
		b.awaitProgress()
	case 1:
		victim.Crash(50, b.rng) // and returns before its lease expires
	case 2:
		b.must(victim.Stop())
		b.awaitProgress()
	case 3, 4: // from both other nodes, or from one
		for i := range 5 - fault {
			b.cluster.Network.CutBoth(victim.Index, (victim.Index+1+i)%3)
			defer b.cluster.Network.HealBoth(victim.Index, (victim.Index+1+i)%3)
		}
		b.awaitProgress()
	case 5:
		b.down.Store(true)
		time.Sleep(20 * time.Second)
		b.down.Store(false)
	}
	if !victim.Up() {
		b.must(victim.Start())
	}
}

// awaitProgress waits until a node knows of a backup and changes from after the call. It returns the runner.
func (b *scheduledBackups) awaitProgress() *nodetest.Server {
	b.t.Helper()
	for began := time.Now(); ; time.Sleep(2 * time.Second) {
		status, runner := b.cluster.Backups()
		if p := status.GetProgress(); runner != nil && min(p.GetLast().GetUnixUs(), p.GetChangesUntilUs()) > began.UnixMicro() {
			return runner
		}
		if b.t.Failed() || time.Since(began) > 10*time.Minute {
			b.t.Fatalf("the schedule makes no progress: %v", status)
		}
	}
}

// checkRestores restores each backup, and a time shortly after it if its changes are listed.
func (b *scheduledBackups) checkRestores() {
	catalog, err := backup.OpenCatalog(b.t.Context(), &b.bucket)
	b.must(err)
	followed := 0
	for _, e := range catalog.Entries() {
		b.must(e.Problem)
		b.must(e.ChangesProblem)
		b.checkRestore(&backup.Past{Manifest: e.Manifest}, e.Manifest.Time)
		if e.Until.After(time.Now()) {
			b.t.Errorf("%s is listed as restorable until %v, which is in the future", e.ID, e.Until)
		}
		if at := e.Manifest.Time.Add(2 * time.Second); e.Until.After(at) {
			past, err := backup.FindPast(b.t.Context(), &b.bucket, e.Manifest, at)
			b.must(err)
			b.checkRestore(past, at)
			followed++
		}
	}
	b.t.Logf("restored %d backups and %d times, of %d writes", len(catalog.Entries()), followed, len(b.acknowledged))
	if followed == 0 || len(b.acknowledged) == 0 {
		b.t.Error("the scenario has checked no changes")
	}
}

func (b *scheduledBackups) checkRestore(past *backup.Past, at time.Time) {
	var got restoredKeys
	_, err := restores.Restore(b.t.Context(), past, &b.bucket, nil, &got, restores.RestoreOptions{})
	b.must(err)
	for n, when := range b.acknowledged {
		_, found := got.keys.Load(strconv.Itoa(n))
		if !found && when.Before(at) || found && n > 0 && b.acknowledged[n-1].After(at) {
			b.t.Fatalf("%s at %v: write %d of %v was restored: %v", past.ID, at, n, when, found)
		}
	}
}

// restoredKeys implements backup.Target.
type restoredKeys struct{ keys sync.Map }

func (r *restoredKeys) Put(_ context.Context, key string, _ []byte, _ restores.Expiry) error {
	r.keys.Store(key, true)
	return nil
}

func (*restoredKeys) Delete(context.Context, string) error { return nil }
