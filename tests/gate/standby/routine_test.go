package standby

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/sites"
)

func (s *site) reload() error {
	return errorOf(sites.ChangeRole(s.p, s.Cluster, adminv1.StandbyClient.Reload, &adminv1.FollowRequest{}))
}

func (p *pair) findPast(at time.Time) (*backup.Past, error) {
	newest, err := backup.Find(p.Context(), &p.location, "")
	p.must(err)
	return backup.FindPast(p.Context(), &p.location, newest, at)
}

// With a clock that was once ahead, the versions do not tell when changes were made.
func TestSB8_ARecordingThatCatchesUpLeavesOneMoment(t *testing.T) {
	for _, lead := range []time.Duration{0, time.Hour} {
		inPair(t, func(p *pair) {
			ctx, kv := p.Context(), p.a.kv()
			documents, index := "{"+p.a.KeyOf(2)+"}", "{"+p.a.KeyOf(3)+"}"
			p.a.skews.Set(0, lead)
			p.must(p.a.redis("SET " + documents + " v | SET " + index + " v"))
			p.a.skews.Set(0, 0)
			p.connect()
			p.a.mount.Down.Store(true)
			for i := range 30 {
				time.Sleep(time.Second)
				p.must(errors.Join(errorOf(kv.Put(ctx, fmt.Sprint(documents, i), make([]byte, 500<<10))), errorOf(kv.Put(ctx, fmt.Sprint(index, i), nil))))
			}
			p.a.mount.SegmentsLeft.Store(2)
			p.a.mount.Down.Store(false)
			nodetest.Await(p.T, "two segments", p.a.mount.Down.Load)
			s, err := p.promote(&adminv1.PromoteRequest{PrimaryIsStopped: true})
			p.must(err)
			count := func(prefix string) uint64 {
				n, err := p.b.kv().Count(ctx, client.Prefix(prefix))
				p.must(err)
				return n
			}
			if d, i := count(documents), count(index); i > d || d > i+1 || d > 30 {
				p.Fatalf("with a lead of %v, there are %d documents and %d index entries: %v", lead, d, i, s.Caveats)
			}
		})
	}
}

func TestSB9_HalfARestoreIsInherited(t *testing.T) {
	for _, finished := range []bool{false, true} {
		inPair(t, func(p *pair) {
			p.connect()
			conn := p.a.Conn(0)
			defer conn.Close()
			recorded := func() time.Time {
				time.Sleep(time.Second)
				defer p.catchUp()
				return time.Now()
			}
			before := recorded().Add(-time.Second)
			abandon := p.a.BeginRestore(p.T, "b")
			during := recorded()
			if finished {
				abandon()
			}
			last := recorded()
			for at, want := range map[time.Time]bool{before: false, during: true, last: !finished, backup.Latest: !finished} {
				past, err := p.findPast(at)
				if p.must(err); (past.Fate.Restoring == "b") != want {
					p.Errorf("at %v, the fate is %+v", at, past.Fate)
				}
			}
			if !finished {
				if _, err := adminv1.NewStandbyClient(conn).Demote(p.Context(), &adminv1.DemoteRequest{}); !strings.Contains(fmt.Sprint(err), "unfinished restore") {
					p.Errorf("the demotion returned %v", err)
				}
			}
			nodetest.LoseNodes(p.a.Servers...)
			s, err := p.promote(&adminv1.PromoteRequest{PrimaryIsStopped: true})
			marked, warned := p.b.Servers[0].Node().Map().Restoring() == "b", strings.Contains(fmt.Sprint(s.Caveats), "unfinished restore")
			if err != nil || marked == finished || warned == finished {
				p.Errorf("finished: %t, marked: %t, caveats: %v: %v", finished, marked, s.Caveats, err)
			}
			if err := p.b.redis("SET k v"); (err == nil) != finished {
				p.Errorf("finished: %t, but a write to the promoted cluster returned %v", finished, err)
			}
		})
	}
}

func TestSB9_AReplacedClusterRecordsNoLaterTime(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.redis("SET k v"))
		p.connect()
		before := time.Now()
		p.switchAndCompare()
		time.Sleep(10 * time.Second)
		after, puts := time.Now(), p.a.puts.Load()
		time.Sleep(10 * time.Second)
		p.wantError(errorOf(p.findPast(after)), "was replaced by")
		if p.must(errorOf(p.findPast(before))); p.a.puts.Load() != puts {
			p.Error("the replaced cluster still writes to its location")
		}
	})
}

func TestSB1_APurgeWaitsForTheRecording(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.a.mount.Down.Store(true)
		p.must(p.a.redis("SET k v"))
		p.wantError(p.a.PurgeHistory(p.Context()), "was not purged")
		p.wantError(errorOf(p.a.SetSetting(p.Context(), "history-keep", "0")), "was not purged")
		time.AfterFunc(2*time.Second, func() { p.a.mount.Down.Store(false) })
		p.must(errors.Join(p.a.PurgeHistory(p.Context()), p.b.PurgeHistory(p.Context())))
		p.awaitRecording()
		p.switchAndCompare()
	})
}

func TestSB1_AStandbyIsReloadedAfterAGap(t *testing.T) {
	inPair(t, func(p *pair) {
		var keys strings.Builder
		for i := range 2500 {
			fmt.Fprintf(&keys, "SET {one}%d v | SET k%[1]d v | ", i)
		}
		p.must(p.a.redis(keys.String() + "SELECT 3 | RPUSH list a b | SET timed v EXAT 3600000000"))
		p.connect()
		p.wantError(p.a.reload(), "only a standby")
		p.a.mount.Down.Store(true)
		p.must(p.a.redis("FLUSHALL | SELECT 3 | RPUSH list c"))
		conn := p.a.Conn(0)
		defer conn.Close()
		p.must(errorOf(adminv1.NewHistoryClient(conn).PurgeHistory(p.Context(), &adminv1.PurgeHistoryRequest{Force: true})))
		p.a.mount.Down.Store(false)
		p.wantError(errors.New(p.b.await("stopped").Problems[0].What), "gap")
		p.awaitRecording()
		p.b.LoseReplicas(2)
		p.b.MustRecreate(p.T, 2)
		p.b.Servers[0].SlowLog(200 * time.Millisecond)
		p.must(p.b.reload())
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "still loading")
		time.Sleep(3 * time.Second)
		p.b.Servers[0].Crash(50, nodetest.Rand(1))
		nodetest.StartNodes(p.T, p.b.Servers...)
		p.catchUp()
		p.switchAndCompare()
	})
}

func TestSB5_ACanceledDemotionIsOnlyAnOutage(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		ctx, kv := p.Context(), p.a.kv()
		config := mirror.New(kv, client.Prefix("config/"))
		defer config.Close()
		time.Sleep(time.Second)
		p.must(errorOf(kv.Register(ctx, "member", nil, 10*time.Second)))
		p.must(p.demote(&adminv1.DemoteRequest{}))
		loading := mirror.New(kv, client.Prefix("config/"))
		defer loading.Close()
		time.Sleep(2 * time.Minute)
		p.must(errors.Join(p.demote(&adminv1.DemoteRequest{Cancel: true}), p.a.redis("SET config/k v")))
		time.Sleep(time.Minute)
		for i, m := range []*mirror.Mirror{config, loading} {
			if _, found := m.Get("config/k"); !found {
				p.Errorf("mirror %d lacks the key: %v", i, m.Err())
			}
		}
		if !p.a.has("member") {
			p.Error("the ephemeral key is gone")
		}
	})
}

func TestSB5_ADemotionWaitsForDeleteJobs(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		for i := range 60 {
			p.must(p.a.redis(fmt.Sprint("INCR k", i)))
		}
		conn := p.a.Conn(0)
		defer conn.Close()
		jobs := adminv1.NewDeleteJobsClient(conn)
		p.must(errorOf(jobs.StartDeleteJob(p.Context(), &adminv1.StartDeleteJobRequest{Id: "j", Spec: &adminv1.DeleteJobSpec{Database: "0", All: true, Rate: 1}})))
		p.wantError(p.demote(&adminv1.DemoteRequest{}), "job cancel j")
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})))
		nodetest.Await(p.T, "the end of the job", func() bool {
			job, _ := jobs.AwaitDeleteJob(p.Context(), &adminv1.DeleteJobRequest{Id: "j"})
			return strings.Contains(job.GetError().GetMessage(), "no longer the primary")
		})
	})
}

func (s *site) wantOffered(want bool) {
	time.Sleep(raftstore.TickEvery)
	s.WantGRPCHealth(s.p.T, 0, want)
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return s.Dial(ctx, "n1.test:80")
	}}}
	for path, want := range map[string]bool{"/readyz": true, "/primary": want} {
		resp, err := web.Get("http://localhost" + path)
		s.p.must(err)
		if s.p.must(resp.Body.Close()); (resp.StatusCode == http.StatusOK) != want {
			s.p.Errorf("%s answers %d", path, resp.StatusCode)
		}
	}
	redis := respclient.New(s.Dial, "n1.test:6379")
	defer redis.Close()
	for command, offer := range map[string]string{"ROLE": "master", "HELLO 2": "master", "INFO replication": "role:master", "SENTINEL get-master-addr-by-name mymaster": "6379"} {
		replies, err := redis.Pipeline(s.p.Context(), strings.Fields(command))
		if s.p.must(err); strings.Contains(fmt.Sprint(replies), offer) != want {
			s.p.Errorf("%s answers %v", command, replies)
		}
	}
}

func TestSB3_OnlyThePrimaryOffersItself(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.redis("SET k v"))
		p.connect()
		p.a.wantOffered(true)
		p.b.wantOffered(false)
		p.switchAndCompare()
		p.a.wantOffered(false)
		p.b.wantOffered(true)
	})
}

func TestAnIdlePairMakesFewRequests(t *testing.T) {
	inPair(t, func(p *pair) {
		const seconds = 300
		p.a.mount.Delay, p.b.mount.Delay = 10*time.Millisecond, 10*time.Millisecond
		p.must(p.a.ScheduleBackups(p.Context(), &adminv1.BackupSchedule{Location: "s3://backups/east", EveryUs: 3600e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: 1e6}))
		p.awaitRecording()
		p.must(p.b.follow())
		p.catchUp()
		p.a.mount.Requests.Store(0)
		p.b.mount.Requests.Store(0)
		var lag, samples float64
		for began := time.Now(); time.Since(began) < seconds*time.Second; time.Sleep(370 * time.Millisecond) {
			lag += sites.AwaitRole(p, p.b.Cluster, "any", func(*health.Standby) bool { return true }).Lag
			samples++
		}
		primary, standby := float64(p.a.mount.Requests.Load())/seconds, float64(p.b.mount.Requests.Load())/seconds
		if p.Logf("%.2f and %.2f requests per second, with a mean lag of %.2f s", primary, standby, lag/samples); primary+standby > 5.3 || lag/samples > 1.75 {
			p.Fail()
		}
	})
}

// The manual's figure comes from the soak's size, which is an hour of segments.
func TestAStandbyOnAnOldDirectoryDoesNotListIt(t *testing.T) {
	inPair(t, func(p *pair) {
		for i := range 1000 { // only their number matters
			p.must(p.location.Put(p.Context(), fmt.Sprintf("changes/19991231T000000.%06dZ-0123456789abcdef.json", i), nil))
		}
		p.connect()
		for range 2 {
			listings := p.b.mount.SegmentListings.Load()
			for i := range 20 {
				p.must(p.a.redis("INCR n"))
				time.Sleep(time.Duration(i%4) * time.Second)
			}
			if n := p.b.mount.SegmentListings.Load() - listings; n > 0 {
				p.Errorf("the standby has listed the segments %d times", n)
			}
			p.a.Servers[0].Crash(50, nodetest.Rand(1))
			nodetest.StartNodes(p.T, p.a.Servers[0])
			p.must(p.a.AwaitLeaders(p.Context()))
			p.catchUp()
		}
		p.must(p.a.redis("INCR n"))
		p.switchAndCompare()
	})
}

func TestARestoreFetchesEachPackOnceAndAhead(t *testing.T) {
	inPair(t, func(p *pair) {
		segments := testtier.Pick(t, 200, 200, 3600)
		p.must(p.a.ScheduleBackups(p.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 7200e6, KeepUs: 7200e6, Continuous: true, ChangesEveryUs: 1e6}))
		p.awaitRecording()
		for i := range segments {
			p.must(p.a.redis(fmt.Sprintf("MULTI | INCR a%d | DECR b%[1]d | EXEC", i%10)))
			time.Sleep(time.Second)
		}
		p.awaitRecording()
		want, err := sites.Read(p.Context(), p.a.kv())
		p.must(err)
		nodetest.LoseNodes(p.a.Servers...)
		from, began := &sites.Mount{Location: &p.location, Delay: 30 * time.Millisecond}, time.Now()
		newest, err := backup.Find(p.Context(), from, "")
		p.must(err)
		past, err := backup.FindPast(p.Context(), from, newest, backup.Latest)
		p.must(err)
		p.must(errorOf(restores.Restore(p.Context(), past, from, nil, restores.ClusterTarget{Client: p.b.kv(), Timeout: time.Minute}, restores.RestoreOptions{})))
		requests, roundTrips := int(from.Requests.Load()), int(time.Since(began)/from.Delay)
		if p.Logf("%d segments: %d requests in %v", segments, requests, time.Since(began)); requests > 2*segments+50 || roundTrips > segments/4 {
			p.Fail()
		}
		p.must(want.Check(p.Context(), p.b.kv()))
	})
}
