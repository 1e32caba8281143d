package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/sites"
	"github.com/ringfort/ringfort/tests/workload"
)

// Both clusters are killed, paused, split and merged, have wrong clocks, and lose the location. Then the
// primary is lost or, with an even seed, demoted. The promoted standby must equal a restore of the latest time.
func TestSB1_StandbyUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		location, planned := new(nodetest.Bucket), seed%2 == 0
		ahead := time.Duration(int64(seed/2%3)-1) * 2 * time.Minute
		if planned { // a demotion that seems minutes old is not trusted
			ahead = max(ahead, -5*time.Second)
		}
		primary, standby := newSite(t, 3*seed, 3, 3, location, ahead), newSite(t, 3*seed+1, 3+int(seed/6%2), 2, location, 0)
		load := sites.Start(primary.cluster.Dial, primary.portNetwork().Addresses(workload.Redis), seed, 600*time.Millisecond)
		defer load.Stop()
		time.Sleep(3 * time.Second)
		primary.must(primary.cluster.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{
			Location: "/backups", EveryUs: 3600e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: 1e6,
		}))
		primary.awaitRecording()
		_, err := sites.ChangeRole(t, standby.cluster, adminv1.StandbyClient.Follow, &adminv1.FollowRequest{Location: "/backups"})
		standby.must(err)

		var promoted *health.Standby
		standby.whileResharding(func() {
			primary.whileResharding(func() {
				together(primary.strikeAll, standby.strikeAll)
				primary.awaitRecording()
				together(primary.awaitSplitAndMerge, standby.awaitSplitAndMerge)
				together(primary.stallOften, standby.strikeAll)
				if planned {
					primary.awaitRecording()
					together(primary.killLeaderSoon, func() {
						_, err = sites.ChangeRole(t, primary.cluster, adminv1.StandbyClient.Demote, &adminv1.DemoteRequest{})
					})
					primary.must(err)
				} else {
					time.AfterFunc(between(primary.rng, 0, 3*time.Second), func() { primary.down.Store(true) })
					primary.stall("waiting", 3*time.Second)
				}
			})
			for _, server := range primary.cluster.Servers {
				server.Crash(50, primary.rng)
			}
			load.Stop()
			sites.AwaitRole(t, standby.cluster, "the end of the load", func(s *health.Standby) bool { return !s.CompleteUntil.IsZero() })
			together(standby.killLeaderSoon, func() {
				promoted, err = sites.ChangeRole(t, standby.cluster, adminv1.StandbyClient.Promote, &adminv1.PromoteRequest{PrimaryIsStopped: !planned})
			})
			standby.must(err)
		})
		if t.Logf("%d transfers; %v", load.Transfers(), promoted); promoted.Final != planned {
			t.Fatalf("planned: %t, but %v", planned, promoted)
		}
		until := promoted.CompleteUntil.Add(-ahead)
		if planned {
			until = time.Now()
		}
		kv := standby.connect(t)
		standby.must(load.Check(t.Context(), kv, until))
		standby.must(newSite(t, 3*seed+2, 1, 1, location, 0).restoreLatest(t, location).Check(t.Context(), kv))
	})
}

func together(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}

// site is one of the clusters. All its clocks are ahead by the same time, unless one is wrong.
type site struct {
	queueBackups
	ahead time.Duration
}

func newSite(t *testing.T, seed uint64, nodes, shards int, location locations.Storage, ahead time.Duration) *site {
	s := &site{ahead: ahead}
	s.scenario = &scenario{t: t, plan: Plan{Seed: seed, SplitPause: 6 * time.Second}, logger: slog.New(slog.DiscardHandler)}
	s.rng = rand.New(rand.NewPCG(seed, 0))
	store := nodetest.Intercepted{Storage: location, Before: func(ctx context.Context, _ string, _ bool) error {
		if s.down.Load() {
			return kverr.New(kverr.Unavailable, "the store is down")
		}
		return clock.Sleep(ctx, 5*time.Millisecond)
	}}
	for i := range nodes {
		s.skews.Set(i, ahead)
	}
	s.cluster = nodetest.Start(t, nodetest.Options{
		Seed: seed, Nodes: nodes, Shards: shards, Latency: 5 * time.Millisecond, Clock: s.skews.Clock,
		Configure: func(_ int, c *config.Config) { openPorts(c) },
		Backups: func(int) backupjob.Environment {
			return backupjob.Environment{Open: func(string) (locations.Storage, error) { return store, nil }}
		},
	})
	return s
}

func (s *site) connect(t *testing.T) *client.Client {
	s.cluster.AwaitServed(t)
	nodetest.Await(t, "every node knows that it is a primary", func() bool {
		for _, server := range s.cluster.Servers {
			if server.Node().Map().Site().Role != shardmap.Primary {
				return false
			}
		}
		return true
	})
	kv, err := s.open(0, sites.AllDatabases(), client.WithTimeout(time.Minute))
	s.must(err)
	s.t.Cleanup(func() { s.must(kv.Close()) })
	return kv
}

func (s *site) awaitRecording() {
	for began := time.Now(); ; time.Sleep(time.Second) {
		status, _ := s.cluster.Backups()
		if p := status.GetProgress(); p.GetChangesUntilUs() > began.Add(s.ahead).UnixMicro() && len(p.GetFailures()) == 0 {
			return
		}
		if time.Since(began) > 3*time.Minute {
			s.t.Fatalf("the recording makes no progress: %v", status)
		}
	}
}

func (s *site) victim() *nodetest.Server {
	if leader := s.cluster.Leader(shardmap.SystemShard); leader != nil && s.rng.IntN(3) > 0 {
		return leader
	}
	return s.cluster.Servers[s.rng.IntN(len(s.cluster.Servers))]
}

func (s *site) killLeaderSoon() {
	time.Sleep(between(s.rng, 0, 500*time.Millisecond))
	victim := s.victim()
	victim.Crash(50, s.rng)
	s.must(victim.Start())
}

func (s *site) awaitSplitAndMerge() {
	shards := func() int { return len(s.cluster.Servers[0].Node().Map().Records()) }
	for began, split, merged := time.Now(), false, false; !split || !merged; {
		before := shards()
		time.Sleep(50 * time.Millisecond)
		split, merged = split || shards() > before, merged || shards() < before
		if time.Since(began) > time.Minute { // the splitter may have used up its slots
			return
		}
	}
}

// stall keeps the shard of a key from applying. Requests to it are repeated, and transactions stay half applied.
func (s *site) stall(key string, lasting time.Duration) {
	shard, _ := s.cluster.Servers[0].Node().Map().Lookup(shardmap.SlotOf([]byte(key)))
	for _, server := range s.cluster.Servers {
		server.HangApplyOf(shard.Shard)
		defer server.Unhang()
	}
	time.Sleep(lasting)
}

func (s *site) stallOften() {
	for range 4 {
		time.Sleep(between(s.rng, 2*time.Second, 4*time.Second))
		s.stall(fmt.Sprint(s.rng.Int()), 2*time.Second)
	}
}

// strikeAll injects each kind of fault once, while the clock of its victim is wrong.
func (s *site) strikeAll() {
	for _, fault := range s.rng.Perm(4) {
		victim, lasting := s.victim(), between(s.rng, 2*time.Second, 4*time.Second)
		s.skews.Set(victim.Index, s.ahead+[]time.Duration{24 * time.Hour, -24 * time.Hour, 30 * time.Second}[s.rng.IntN(3)])
		time.Sleep(between(s.rng, 0, 3*time.Second))
		s.t.Logf("%s: fault %d strikes %s of site %d", time.Now().Format(time.TimeOnly), fault, victim.Name, s.plan.Seed%3)
		switch fault {
		case 0:
			victim.Crash(50, s.rng)
			time.Sleep(lasting)
			s.must(victim.Start())
		case 1: // a pause
			victim.HangLog()
			victim.HangApply()
			nodetest.EachLink([]*nodetest.Server{victim}, s.cluster.Servers, s.cluster.Network.CutBoth)
			time.Sleep(lasting)
			nodetest.EachLink([]*nodetest.Server{victim}, s.cluster.Servers, s.cluster.Network.HealBoth)
			victim.Unhang()
		case 2:
			s.stall("{r}", lasting)
		case 3:
			s.down.Store(true)
			time.Sleep(lasting)
			s.down.Store(false)
		}
		s.skews.Set(victim.Index, s.ahead)
	}
}

func (s *site) restoreLatest(t *testing.T, location locations.Storage) sites.Contents {
	ctx, kv := s.t.Context(), s.connect(t)
	newest, err := backup.Find(ctx, location, "")
	s.must(err)
	past, err := backup.FindPast(ctx, location, newest, backup.Latest)
	s.must(err)
	past.LimitToOneMoment()
	_, err = restores.Restore(ctx, past, location, nil, restores.ClusterTarget{Client: kv, Timeout: time.Minute}, restores.RestoreOptions{})
	s.must(err)
	contents, err := sites.Read(ctx, kv)
	s.must(err)
	return contents
}
