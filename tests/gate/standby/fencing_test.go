package standby

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/sites"
)

// inPairWith is inPair with other options for the primary.
func inPairWith(t *testing.T, change func(*pair, *nodetest.Options), test func(*pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t}
		options := p.a.options(p, 2)
		change(p, &options)
		p.a.Cluster = nodetest.Start(t, options)
		p.b.Cluster = nodetest.Start(t, p.b.options(p, 3))
		test(p)
	})
}

// withMounts gives the primary one node for each mount.
func withMounts(mounts []sites.Mount) func(*pair, *nodetest.Options) {
	return func(p *pair, o *nodetest.Options) {
		o.Nodes = len(mounts)
		for i := range mounts {
			mounts[i].Location = &p.a.mount
		}
		o.Backups = func(i int) backupjob.Environment {
			return backupjob.Environment{Open: func(string) (locations.Storage, error) { return &mounts[i], nil }}
		}
	}
}

func (p *pair) setLease(length time.Duration, force bool) error {
	return errorOf(sites.ChangeRole(p, p.a.Cluster, adminv1.StandbyClient.SetLease, &adminv1.SetLeaseRequest{LengthUs: length.Microseconds(), Force: force}))
}

func (s *site) wantNoNodeOffered() {
	s.p.Helper()
	for _, server := range s.Running() {
		if status, _ := s.HTTPGet(s.p.T, server.Index, "/primary"); status == http.StatusOK {
			s.p.Errorf("%s offers itself as a primary", server.Name)
		}
		s.WantGRPCHealth(s.p.T, server.Index, false)
	}
}

func (s *site) wantCode(code health.Code, want bool) {
	s.p.Helper()
	report := health.Diagnose(s.Client(s.p.T, s.Running()[0].Index).Status(), time.Now())
	all := slices.Concat(report.Problems, report.Warnings)
	if slices.ContainsFunc(all, func(p health.Problem) bool { return p.Code == code }) != want {
		s.p.Errorf("want %s: %t, but the status has %v", code, want, all)
	}
}

func (s *site) wantCaveat(text string) {
	s.p.Helper()
	role := health.Diagnose(s.Client(s.p.T, s.Running()[0].Index).Status(), time.Now()).Role()
	if !strings.Contains(fmt.Sprint(role.Caveats), text) {
		s.p.Errorf("want a caveat with %q, but the status has %v", text, role.Caveats)
	}
}

func (s *site) wantMetric(name string, want float64) {
	s.p.Helper()
	series, _ := s.Scrape(s.p.T, 0)
	if got, reported := series[name]; !reported || got != want {
		s.p.Errorf("%s is %v (reported: %t), want %v", name, got, reported, want)
	}
}

func TestSB10_OneMountStopsAllNodes(t *testing.T) {
	mounts := make([]sites.Mount, 3)
	inPairWith(t, withMounts(mounts), func(p *pair) {
		p.connect()
		leader := p.a.Leader(shardmap.SystemShard).Index
		mounts[leader].Unmounted.Store(true)
		mounts[(leader+1)%3].Down.Store(true)
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), "still running")
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})))
		p.a.wantNoNodeOffered()
		p.a.wantCode(health.BackupScheduleStopped, true)
	})
}

func TestSB10_APrimaryWithoutASystemQuorumAnswersAndYields(t *testing.T) {
	inPairWith(t, withMounts(make([]sites.Mount, 3)), func(p *pair) {
		p.connect()
		nodetest.LoseNodes(p.a.Servers[1:]...)
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), "still running")
		// The other nodes could return without the location, and would then form a quorum.
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "has not acknowledged that it has stopped")
		p.a.wantNoNodeOffered()
		p.a.wantCode(health.ClusterReplaced, true)
		p.b.wantNoNodeOffered()
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{PrimaryIsStopped: true})))
	})
}

func TestSB12_AStandbyOfACopyPromisesNothing(t *testing.T) {
	inPair(t, func(p *pair) {
		p.b.mount.Location = &sites.Copy{Source: &p.location}
		p.connect()
		p.b.wantCode(health.StandbyLocationLimited, true)
		p.must(errors.Join(p.setLease(backup.MinLease, false), p.demote(&adminv1.DemoteRequest{})))
		p.wantError(errorOf(p.promoteLossless()), "one-way copy")
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "its lease cannot be ended")
		p.b.wantCaveat("promote with --primary-is-stopped")
		if s, err := p.promote(&adminv1.PromoteRequest{PrimaryIsStopped: true}); err != nil || s.Final || !strings.Contains(fmt.Sprint(s.Caveats), "never learns") {
			p.Fatalf("%v %v: %v", s, s.Caveats, err)
		}
	})
}

func TestSB12_ALateAcknowledgmentEndsTheWarningBetweenSegments(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.ScheduleBackups(p.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 3600e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: 60e6}))
		p.awaitRecording()
		p.a.hanging.Store(new("role-seen-"))
		p.must(p.b.follow())
		p.b.await("following")
		p.b.wantCode(health.StandbyLocationLimited, true)
		p.a.hanging.Store(nil)
		time.Sleep(40 * time.Second)
		p.b.wantCode(health.StandbyLocationLimited, false)
	})
}

func TestSB12_ASwitchCanFollowTheSetupAtOnce(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.schedule())
		p.awaitRecording()
		p.must(p.b.follow())
		p.b.wantCode(health.StandbyLocationLimited, false)
		p.must(p.demote(&adminv1.DemoteRequest{}))
		p.b.await("following")
		if s, err := p.promoteLossless(); err != nil || len(s.Caveats) > 0 {
			p.Fatalf("got %v, %v", s.Caveats, err)
		}
	})
}

func TestSB10_APrimaryWarnsThatItWouldNotNoticeASuccessor(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.a.mount.Unmounted.Store(true)
		time.Sleep(35 * time.Second)
		p.must(p.a.redis("SET k v"))
		p.a.wantCode(health.RoleUnconfirmed, true)
	})
}

// One node is down, so only the leader of the system shard can report the stop.
func TestSB10_TheStopIsReportedWhenTheMountReturns(t *testing.T) {
	mounts := make([]sites.Mount, 3)
	inPairWith(t, withMounts(mounts), func(p *pair) {
		p.connect()
		leader := p.a.Leader(shardmap.SystemShard).Index
		mounts[leader].Unmounted.Store(true)
		nodetest.LoseNodes(p.a.Servers[(leader+1)%3])
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "has not acknowledged that it has stopped")
		mounts[leader].Unmounted.Store(false)
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{})))
	})
}

func TestSB11_AnExpiredLeaseClosesEveryPort(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(p.setLease(backup.MinLease, false))
		p.wantError(p.a.ScheduleBackups(p.Context(), nil), "lease off")
		p.must(p.a.schedule())
		p.a.mount.Unmounted.Store(true)
		p.a.wantOffered(true)
		time.Sleep(backup.MinLease)
		p.a.wantOffered(false)
		p.wantError(p.a.redis("GET k"), "lease has expired")
		p.wantError(errorOf(p.a.kv().Put(p.Context(), "k", nil)), "lease has expired")
		p.a.wantCode(health.PrimaryLeaseExpired, true)
		p.a.wantMetric("ringfort_primary_lease_expired", 1)
		p.a.mount.Unmounted.Store(false)
		p.must(errorOf(p.a.kv().Put(p.Context(), "k", nil)))
	})
}

func TestSB11_CacheHitsEndWithTheLease(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(errors.Join(p.setLease(backup.MinLease, false), p.a.redis("SET k v")))
		kv, err := client.Open(p.Context(), p.a.Servers[0].Address(), client.WithDialer(p.a.Dial), client.WithClock(clock.NewVirtual()),
			client.WithCache(1<<20), client.WithLeases("k"))
		p.must(err)
		defer kv.Close()
		p.a.mount.Down.Store(true)
		for began := time.Now(); err == nil; time.Sleep(50 * time.Millisecond) {
			_, err = kv.Get(p.Context(), "k")
			if err == nil && time.Since(began) > backup.MinLease+wire.LeaseDuration {
				p.Fatal("the cache answers after the lease has expired")
			}
		}
		p.wantError(err, "lease has expired")
	})
}

// After a restart, a look needs two requests.
func TestSB11_ASlowStoreRenewsALongLease(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.schedule())
		p.awaitRecording()
		p.must(p.setLease(30*time.Second, false))
		p.a.Servers[0].Crash(0, nodetest.Rand(1))
		p.a.mount.Delay = 2 * time.Second
		nodetest.StartNodes(p.T, p.a.Servers...)
		time.Sleep(10 * time.Second)
		p.a.wantOffered(true)
	})
}

func TestSB11_ALeaseSurvivesACrashAndEndsByForce(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(p.setLease(time.Minute, false))
		p.a.Servers[0].Crash(0, nodetest.Rand(1))
		p.a.mount.Down.Store(true)
		nodetest.StartNodes(p.T, p.a.Servers...)
		p.a.wantNoNodeOffered()
		p.wantError(p.setLease(0, false), "--force")
		p.must(errors.Join(p.setLease(0, true), p.a.redis("SET k v")))
		p.a.mount.Down.Store(false)
		time.Sleep(3 * time.Second)
		p.a.wantCode(health.PrimaryLeaseUnsettled, true)
		p.a.wantCaveat("a promotion would find a lease of 1m0s")
		p.a.wantCaveat("kvctl standby lease off on the primary without --force")
		p.must(p.setLease(0, false))
		p.a.wantCode(health.PrimaryLeaseUnsettled, false)
	})
}

// The recording never shows the lease, and the standby restarts while it waits.
func TestSB11_APromotionOutlastsALeaseThatWasJustSet(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.a.hanging.Store(new("changes/"))
		p.must(p.setLease(30*time.Second, false))
		p.a.mount.Down.Store(true)
		promoted := make(chan error)
		go func() { promoted <- errorOf(p.promote(&adminv1.PromoteRequest{Force: true})) }()
		p.b.await("promoting")
		p.b.Servers[0].Crash(0, nodetest.Rand(1))
		nodetest.StartNodes(p.T, p.b.Servers...)
		p.must(<-promoted)
		p.a.wantNoNodeOffered()
	})
}

func TestSB11_ALeaseIsPromisedOnlyIfAllNodesHaveIt(t *testing.T) {
	inPairWith(t, func(_ *pair, o *nodetest.Options) { o.Nodes = 3 }, func(p *pair) {
		p.connect()
		follower := (p.a.Leader(shardmap.SystemShard).Index + 1) % 3
		p.a.once("role-"+p.a.Servers[0].Node().Map().ClusterID(), true, func() { p.a.Servers[follower].Pause() })
		p.wantError(p.setLease(backup.MinLease, false), "has not saved")
		p.catchUp()
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "has not finished")
	})
}

func TestALargeClusterMakesNoMoreRequests(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const period = 16 * time.Minute // in which each of 48 nodes checks its mount once
	requests := make(map[int]int64)
	for _, nodes := range []int{3, 48} {
		synctest.Test(t, func(t *testing.T) {
			p := &pair{T: t}
			p.a.mount.Delay = 10 * time.Millisecond
			options := p.a.options(p, 2)
			options.Nodes = nodes
			options.Clock = nil
			p.a.Cluster = nodetest.Start(t, options)
			p.must(p.a.schedule())
			time.Sleep(90 * time.Second)
			p.a.mount.Requests.Store(0)
			time.Sleep(period)
			requests[nodes] = p.a.mount.Requests.Load()
		})
	}
	t.Logf("requests in %v by number of nodes: %v", period, requests)
	if requests[48] > requests[3] {
		t.Fail()
	}
}
