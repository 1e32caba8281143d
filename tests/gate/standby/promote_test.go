package standby

import (
	"context"
	"errors"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/sites"
)

func TestSB4_VersionsContinueAndOldPositionsFail(t *testing.T) {
	inPair(t, func(p *pair) {
		p.a.skews.Set(0, 5*time.Minute)
		p.connect()
		ctx, old := p.Context(), p.a.kv()
		var token client.Token
		for ch, err := range old.Watch(ctx, client.All(), client.FromNow()) {
			if p.must(err); !ch.Token.IsZero() {
				token = ch.Token
				break
			}
		}
		p.must(p.a.redis("SET k recorded"))
		p.catchUp()
		p.a.hanging.Store(new(""))
		time.Sleep(2 * time.Minute)
		lost, err := old.Put(ctx, "k", nil)
		p.must(err)
		before := time.Now()
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{PrimaryIsStopped: true})))
		kv := p.b.kv()
		if next, err := kv.Put(ctx, "k", nil); err != nil || next.Version <= lost.Version {
			p.Errorf("version %d follows %d: %v", next.Version, lost.Version, err)
		}
		for want, start := range map[error]client.WatchOption{client.ErrBadToken: client.From(token), client.ErrCompacted: client.Since(before)} {
			for ch, err := range kv.Watch(ctx, client.All(), start) {
				if len(ch.Events) > 0 || err != nil && !errors.Is(err, want) {
					p.Fatalf("got %v and %v, want %v", ch.Events, err, want)
				}
			}
		}
		p.a.hanging.Store(nil)
		p.a.await("replaced")
		p.wantError(p.a.redis("GET k"), "has been replaced")
	})
}

func TestSB5_ADemotionEndsAllUse(t *testing.T) {
	inPair(t, func(p *pair) {
		p.wantError(p.demote(&adminv1.DemoteRequest{}), "no continuous schedule")
		p.connect()
		ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
		defer cancel()
		kv, ended := p.a.kv(), make(chan error, 2)
		go func() { ended <- p.a.redis("BLPOP nothing 50") }()
		go func() {
			for _, err := range kv.Watch(ctx, client.Prefix("quiet/")) {
				if err != nil {
					ended <- err
				}
			}
		}()
		subscriber := respclient.New(p.a.Dial, "n1.test:6379")
		defer subscriber.Close()
		p.must(sites.Run(p.Context(), subscriber, "SUBSCRIBE news"))
		p.a.Servers[0].SlowLog(20 * time.Millisecond)
		load := sites.Start(p.a.Dial, []string{"n1.test:6379", "n1.test:6379", "n1.test:6379"}, 1, 20*time.Millisecond)
		defer load.Stop()
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), "still running")
		p.must(p.demote(&adminv1.DemoteRequest{}))
		load.Stop()
		p.wantError(<-ended, "demoted")
		if sites.Run(ctx, subscriber, "PING") == nil {
			p.Error("the subscriber is still connected")
		}

		if s, err := p.promote(&adminv1.PromoteRequest{}); err != nil || !s.Final {
			p.Fatalf("%v: %v", s, err)
		}
		p.must(load.Check(ctx, p.b.kv(), time.Now()))
		p.wantError(p.demote(&adminv1.DemoteRequest{Cancel: true, Force: true}), "has replaced this one")
		p.a.await("replaced")
		p.wantError(<-ended, "has been replaced")
		p.must(p.location.Delete(ctx, backup.NoticeName(p.a.Servers[0].Node().Map().ClusterID())))
		p.must(errors.Join(p.demote(&adminv1.DemoteRequest{Cancel: true, Force: true}), p.a.redis("SET k v")))
	})
}

// The cancellation comes after the promotion has read the recording, but before its notice. That is all
// that it writes without conditional writes.
func TestSB5_ACanceledDemotionIsNotFinal(t *testing.T) {
	inPair(t, func(p *pair) {
		p.b.mount.IgnoresConditions.Store(true)
		p.connect()
		p.must(p.demote(&adminv1.DemoteRequest{}))
		canceled := make(chan error, 1)
		sites.AwaitRole(p, p.b.Cluster, "the demotion", func(s *health.Standby) bool { return s.Final })
		p.b.once("replaced-", true, func() {
			canceled <- errors.Join(p.demote(&adminv1.DemoteRequest{Cancel: true}), p.a.redis("SET late v"))
		})
		s, err := p.promote(&adminv1.PromoteRequest{})
		if p.must(errors.Join(err, <-canceled)); s.Final {
			p.Fatalf("without the late write: %v", s)
		}
	})
}

func TestSB5_ASwitchNeedsNoCorrectClock(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.b.skews.Set(0, 2*time.Minute)
		p.must(errors.Join(p.a.redis("SET k v"), p.demote(&adminv1.DemoteRequest{})))
		if s, err := p.promote(&adminv1.PromoteRequest{}); err != nil || !p.b.has("k") {
			p.Fatalf("%v: %v", s, err)
		}
	})
}

func TestSB5_AForcedCancellationNoticesASuccessor(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(p.demote(&adminv1.DemoteRequest{}))
		source := p.a.Servers[0].Node().Map().ClusterID()
		p.a.hanging.Store(new("changes/"))
		time.AfterFunc(15*time.Second, func() { p.must(backup.Announce(p.Context(), &p.location, source, "other", time.Now())) })
		p.wantError(p.demote(&adminv1.DemoteRequest{Cancel: true, Force: true}), "has replaced this one")
	})
}

func TestSB5_AnInterruptedPromotionStaysFinal(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(p.demote(&adminv1.DemoteRequest{}))
		ctx, cancel := context.WithCancel(p.Context())
		defer cancel()
		p.b.once("replaced-", true, func() {
			cancel()
			time.Sleep(time.Second)
		})
		conn := p.b.Conn(0)
		defer conn.Close()
		p.wantError(errorOf(adminv1.NewStandbyClient(conn).Promote(ctx, &adminv1.PromoteRequest{})), "canceled")
		if s := p.b.await("promoted"); !s.Final {
			p.Errorf("nothing was lost, but: %v", s)
		}
	})
}

func TestSB6_ARehearsalLeavesThePrimaryAlone(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		if probes := p.b.puts.Swap(0); probes != 2 {
			p.Errorf("the standby has made %d writes to test the location", probes)
		}
		p.wantError(p.b.schedule(), "only a primary")
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{Rehearsal: true})))
		p.wantError(p.b.schedule(), "choose a new location")
		p.wantError(p.b.ScheduleBackups(p.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 60e6}), "has followed")
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), "as a rehearsal")
		time.Sleep(10 * time.Second)
		if p.must(errors.Join(p.a.redis("SET k v"), p.b.redis("SET k v"))); p.b.puts.Load() != 0 {
			p.Errorf("the standby has written %d objects", p.b.puts.Load())
		}
	})
}

func TestAStandbyIsPromotedWithoutItsLocation(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.redis("SET k v"))
		p.connect()
		p.b.hanging.Store(new(""))
		time.Sleep(2 * time.Second)
		nodetest.LoseNodes(p.a.Servers...)
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), "--force")
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "kvctl standby promote --force --primary-is-stopped")
		if s, err := p.promote(&adminv1.PromoteRequest{Force: true, PrimaryIsStopped: true}); err != nil || len(s.Caveats) != 1 || !p.b.has("k") {
			p.Fatalf("%v %v: %v", s, s.Caveats, err)
		}
		p.b.hanging.Store(nil)
		nodetest.StartNodes(p.T, p.a.Servers...)
		p.a.await("replaced")
	})
}

func TestSB4_ACorrectedClockLeavesNoLead(t *testing.T) {
	inPair(t, func(p *pair) {
		p.b.skews.Set(0, -time.Hour)
		p.connect()
		for range 2 {
			p.must(p.a.redis("SET k v"))
			p.catchUp()
			p.b.skews.Set(0, 0)
			p.catchUp()
		}
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})))
		p.wantError(p.a.redis("SET k v"), "has been replaced")
		if written, err := p.b.kv().Put(p.Context(), "k", nil); err != nil || time.Until(time.UnixMicro(int64(written.Version))) > time.Second {
			p.Errorf("version %d is ahead of the time: %v", written.Version, err)
		}
	})
}

func TestAReplacedIdleSegmentIsNoSilence(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		time.AfterFunc(time.Second, func() { p.b.once("changes/", false, func() { time.Sleep(2 * time.Second) }) })
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), "still running")
	})
}

func TestASecondStandbyStopsWhenTheFirstIsPromoted(t *testing.T) {
	inPair(t, func(p *pair) {
		var second, late site
		second.Cluster, late.Cluster = nodetest.Start(p.T, second.options(p, 1)), nodetest.Start(p.T, late.options(p, 4))
		p.connect()
		p.must(errors.Join(second.follow(), p.a.redis("SET k v")))
		p.switchAndCompare()
		p.wantError(errors.New(second.await("stopped").Problems[0].What), "has replaced the primary")
		p.wantError(late.follow(), "has replaced the primary")
	})
}

func TestSB7_APromotionNoticesOneThatOvertakesIt(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		source := p.a.Servers[0].Node().Map().ClusterID()
		nodetest.LoseNodes(p.a.Servers...)
		time.AfterFunc(time.Second, func() { p.must(backup.Announce(p.Context(), &p.location, source, "other", time.Now())) })
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), "cluster other has already replaced")
	})
}

func TestSB1_AnUnreadableNoticeCostsNoChanges(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.b.hanging.Store(new(""))
		p.must(p.a.redis("SET k v"))
		p.awaitRecording()
		time.AfterFunc(time.Second, func() { p.b.hanging.Store(new("replaced-")) })
		if s, err := p.promote(&adminv1.PromoteRequest{Force: true, PrimaryIsStopped: true}); err != nil || !p.b.has("k") {
			p.Fatalf("without the backlog: %v, %v", s, err)
		}
	})
}

func TestSB5_AnUnrecordedCancellationIsNotFinal(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(p.demote(&adminv1.DemoteRequest{}))
		p.a.hanging.Store(new(""))
		p.must(errors.Join(p.demote(&adminv1.DemoteRequest{Cancel: true, Force: true}), p.a.redis("SET late v")))
		p.wantUnchangedBy(&adminv1.PromoteRequest{})
		if s, err := p.promote(&adminv1.PromoteRequest{PrimaryIsStopped: true}); err != nil || s.Final {
			p.Fatalf("without the late write: %v, %v", s, err)
		}
	})
}

// The operations bypass the check of the role, as they would on a node with an old map.
func TestSB5_ASealEndsTransactionsAndRefusesWrites(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		shard, _ := p.a.Servers[0].Node().Store().Group(2)
		applies := func(op state.Op) bool {
			applied := make(chan bool, 1)
			shard.Propose(&replica.Write{Ops: []state.Op{op}, Deadline: time.Now().Add(time.Second), Done: func(r []state.Result, _ uint64, err error) {
				applied <- err == nil && r[0].Verdict == state.Applied
			}})
			return <-applied
		}
		put := state.Op{Kind: state.OpPut, Key: []byte(p.a.KeyOf(2))}
		prepare := state.Op{Kind: state.OpStep, Key: put.Key, Txn: &state.Txn{Then: []state.Op{put}}, Step: &state.Step{Kind: state.StepPrepare}}
		if !applies(put) || !applies(prepare) {
			p.Fatal("a primary has refused the operations")
		}
		demoted := make(chan error, 1)
		go func() { demoted <- p.demote(&adminv1.DemoteRequest{}) }()
		nodetest.Await(p.T, "the demotion", func() bool { return p.a.Servers[0].Node().Map().Site().Role == shardmap.Demoted })
		locked := shard.Locks().LockedKeys()
		if p.must(<-demoted); len(locked) > 0 || applies(put) || applies(prepare) {
			p.Errorf("the demoted cluster can still change; its locks were %v", locked)
		}
	})
}
