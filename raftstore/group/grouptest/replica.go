package grouptest

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
	"github.com/ringfort/ringfort/raftstore/group/logging"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/writes"
	"github.com/ringfort/ringfort/raftstore/lease/ephemeral"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Replica is the only member of its shard.
type Replica struct {
	*group.Group
	Env *group.Env
	// Stop stops the replica before the test ends.
	Stop func()

	t *testing.T
}

// Run calls test in a bubble of testing/synctest, with a replica that serves as the leader.
func Run(t *testing.T, test func(*testing.T, *Replica)) {
	synctest.Test(t, func(t *testing.T) {
		env, rec := newEnv(t), Descriptor()
		Must(t, env.Engine.WriteInitialState([]shardmap.Record{rec}, storage.Initial))
		g, err := group.Open(env, group.Options{Record: rec, Replica: rec.Replicas[0].ID, Snapshots: snapshots})
		Must(t, err)
		r := &Replica{Group: g, Env: env, t: t, Stop: sync.OnceFunc(func() { Must(t, g.Stop()) })}
		t.Cleanup(r.Stop)
		time.Sleep(5 * env.Roles.Election.Timeout())
		if synctest.Wait(); !g.Role().Serves() {
			t.Fatalf("the only voter does not serve: %+v", g.Status())
		}
		test(t, r)
	})
}

// Groups lists the replica, for the options of a service.
func (r *Replica) Groups() []*group.Group { return []*group.Group{r.Group} }

// Find looks the replica up, for the options of a service.
func (r *Replica) Find(shard shardmap.ShardID) (*group.Group, bool) {
	return r.Group, shard == r.Shard()
}

// Submit proposes a put with a deadline in one second, and returns once the bubble is idle.
func (r *Replica) Submit(key, value string) <-chan error {
	done := make(chan error, 1)
	r.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpPut, Key: []byte(key), Value: []byte(value)}}, Deadline: time.Now().Add(time.Second),
		Done: func(_ []state.Result, _ uint64, err error) { done <- err },
	})
	synctest.Wait()
	return done
}

// Put writes a key and returns its version.
func (r *Replica) Put(key, value string) uint64 {
	r.t.Helper()
	Must(r.t, <-r.Submit(key, value))
	return r.Applied().Current().Version
}

func snapshots(g *group.Group) *snapshot.Store {
	return snapshot.NewStore(snapshot.StoreOptions{
		Group: uint64(g.Shard()), Logger: Logger,
		Durable: func() (state.AppliedState, bool, error) { return g.SnapshotPosition(0) },
	})
}

// host panics if the replica needs others.
type host struct{ group.Host }

func (host) Verify(*group.Group, uint64, []state.VerifyID) {}

func newEnv(t *testing.T) *group.Env {
	engine, clk := OpenEngine(t, vfs.NewMem()), clock.NewVirtual()
	network := transport.New(transport.Options{Self: Self, ClusterID: func() string { return "test" }, Logger: Logger, HeartbeatTimeout: time.Second})
	t.Cleanup(network.Close)
	limits := admission.Limits{ShardOps: 1000, ShardBytes: 8 << 20, NodeOps: 4000, NodeBytes: 32 << 20}
	env := &group.Env{
		Self: Self, Nonce: 1, Clock: clk, Logger: Logger, Lines: new(logging.Limiter), Host: host{},
		Engine: engine, Network: network, Views: applied.NewViews(engine, Logger, 4, nil),
		Roles: &role.Shared{Self: Self, Engine: engine, Clock: clk, Logger: Logger, Election: electiontimer.New(500 * time.Millisecond)},
		Admission: admission.New(admission.Options{
			Node: Self, Disk: engine.Space(), Stalling: func() bool { return false },
			Now: time.Now, Mono: clk.Mono, Logger: Logger, Writes: limits, Reads: limits, MemTableBytes: engine.MemTableBytes(),
		}),
		Health: diskhealth.New(diskhealth.Env{Self: Self, Network: network}),
		Rows:   rowcache.New(1 << 20), Locks: locks.NewMonitor(clk.Mono, nil), Ephemeral: ephemeral.NewRegistry(clk.Boot),
		WatchShare: new(atomic.Int64), WatchReserve: new(atomic.Int64),
	}
	env.WatchShare.Store(1 << 20)
	env.Reads = &reads.Shared{Self: Self, Engine: engine, Clock: clk, Logger: Logger, Lines: env.Lines, Network: network}
	env.Reads.Start(2)
	t.Cleanup(env.Reads.Close)
	env.Writes = &writes.Shared{Engine: engine, Roles: env.Roles, Clock: clk, Nonce: env.Nonce, EntriesInFlight: 1, MaxEntryBytes: 256 << 10}
	return env
}
