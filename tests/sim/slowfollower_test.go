package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

func eachSlowFollower(t *testing.T, scenario func(*slowFollower)) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newSlowFollower(t, seed)
		scenario(s)
		s.checkValues()
	})
}

// The other replicas keep their speed, and the follower stays away from a write stall. Once its disk
// works again, it catches up from the log although the load continues.
func TestFC3_ASlowFollowerIsExempt(t *testing.T) {
	testtier.Require(t, testtier.Soak) // it keeps 6 GiB
	eachSlowFollower(t, func(s *slowFollower) {
		full := s.writesIn(3 * time.Second)
		s.disks[s.slow].Begin()
		s.writesIn(45 * time.Second)
		if now := s.writesIn(3 * time.Second); now < full*9/10 {
			s.t.Errorf("%d writes beside the slow follower, and %d before", now, full)
		}
		s.checkWarning(health.SlowFollower)
		s.checkNoStall()
		s.disks[s.slow].End()
		goal := s.store(s.leader).Groups()[1]
		for i := 0; s.store(s.slow).Groups()[1].Status().Applied+8 < goal.Status().Applied; i++ {
			if s.writesIn(time.Second); i == 120 {
				s.t.Fatal("the follower does not catch up")
			}
		}
		if st := s.store(s.slow).Snapshots(); st.SnapshotsReceived > 0 {
			s.t.Errorf("the follower needed a snapshot: %+v", st)
		}
	})
}

// With the other follower down, the slow one sets the pace. Writes continue, and none fails.
func TestFC1_AFollowerThatTheQuorumNeedsSlowsClients(t *testing.T) {
	eachSlowFollower(t, func(s *slowFollower) {
		full := s.writesIn(3 * time.Second)
		s.must(s.cluster.Servers[3-s.leader-s.slow].Stop())
		s.disks[s.slow].Begin()
		s.writesIn(30 * time.Second)
		for range 10 {
			if now := s.writesIn(time.Second); now == 0 || now > full/3/4 {
				s.t.Errorf("%d writes in a second, and %d before", now, full/3)
			}
		}
		s.checkWarning(health.WritesSlowed)
		s.checkNoStall()
		if n := s.store(s.slow).Disk().DeclinedAppends; n > 0 {
			s.t.Errorf("the follower declined %d appends of a leader that keeps to its budget", n)
		}
	})
}

// slowFollower is a shard under writers that each put rising numbers into keys of their own.
type slowFollower struct {
	*scenario    // only for its cluster
	kv           *client.Client
	disks        [3]hang.Point // of compactions
	leader, slow int

	writes atomic.Int64
	stop   func()
	last   []map[string]string // by writer
}

// hangingCompactions holds up the tables of compactions. Pebble has no lock then (M1).
type hangingCompactions struct {
	vfs.FS
	point *hang.Point
}

func (fs hangingCompactions) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == "pebble-compaction" && strings.Contains(name, "state") {
		fs.point.Pass()
	}
	return fs.FS.Create(name, category)
}

func newSlowFollower(t *testing.T, seed uint64) *slowFollower {
	s := &slowFollower{scenario: &scenario{t: t, plan: Plan{Seed: seed}}}
	s.cluster = nodetest.Start(t, nodetest.Options{
		Seed: seed, Shards: 1, Latency: 10 * time.Millisecond,
		Tune: func(_ int, o *raftstore.Options) {
			// The shard is smaller than the log that the follower misses, which would not be retained.
			o.MemTableBytes, o.LogBytesPerShard = 1<<20, 64<<20
		},
		WrapDisk: func(i int, disk vfs.FS) vfs.FS { return hangingCompactions{disk, &s.disks[i]} },
	})
	s.leader = slices.Index(s.cluster.Servers, s.cluster.Leader(s.store(0).Groups()[1].Record().Shard))
	s.slow = (s.leader + 1 + int(seed%2)) % 3
	var err error
	s.kv, err = s.open(0)
	s.must(err)

	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	s.stop = func() { cancel(); writers.Wait() }
	for i := range uint64(8) {
		last := make(map[string]string)
		s.last = append(s.last, last)
		writers.Go(func() { s.write(ctx, rand.New(rand.NewPCG(seed, i)), fmt.Sprint("w", i), last) })
	}
	t.Cleanup(func() {
		s.disks[s.slow].End()
		s.stop()
		s.must(s.kv.Close())
	})
	return s
}

func (s *slowFollower) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *slowFollower) store(i int) *raftstore.Store { return s.cluster.Servers[i].Node().Store() }

func (s *slowFollower) write(running context.Context, rng *rand.Rand, prefix string, last map[string]string) {
	for n := 0; running.Err() == nil; n++ {
		key, value := fmt.Sprint(prefix, "/", rng.IntN(8)), fmt.Sprintf("%*d", 4<<10+rng.IntN(8<<10), n)
		if _, err := s.kv.Put(context.Background(), key, []byte(value)); err != nil {
			s.t.Errorf("put %s: %v", key, err)
			return
		}
		last[key] = value
		s.writes.Add(1)
	}
}

func (s *slowFollower) writesIn(d time.Duration) int64 {
	before := s.writes.Load()
	time.Sleep(d)
	return s.writes.Load() - before
}

// checkNoStall checks that the follower is still far from the 32 sublevels at which it rejects all puts.
func (s *slowFollower) checkNoStall() {
	store := s.store(s.slow)
	if n := store.Databases(time.Second).State.Levels[0].Sublevels; n < 12 || n > 26 || store.Backpressure().NearStall {
		s.t.Fatalf("the follower has %d sublevels", n)
	}
}

// checkWarning checks that the status names the slow follower.
func (s *slowFollower) checkWarning(code health.Code) {
	conn := s.cluster.Conn(s.leader)
	defer conn.Close()
	answer, err := adminv1.NewAdminClient(conn).ClusterStatus(s.t.Context(), &adminv1.ClusterStatusRequest{})
	s.must(err)
	warnings := health.Diagnose(answer, time.Now()).Warnings
	if !slices.ContainsFunc(warnings, func(p health.Problem) bool {
		return p.Code == code && strings.HasPrefix(p.What, s.cluster.Servers[s.slow].Name)
	}) {
		s.t.Errorf("the warnings are %+v; want %s", warnings, code)
	}
}

func (s *slowFollower) checkValues() {
	s.stop()
	for _, last := range s.last {
		for key, want := range last {
			if item, err := s.kv.Get(s.t.Context(), key); err != nil || string(item.Value) != want {
				s.t.Errorf("get %s: %v, or not the last value", key, err)
			}
		}
	}
}
