package standby

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/sites"
)

func TestSB1_LargeCollectionsArriveWhole(t *testing.T) {
	inPair(t, func(p *pair) {
		var pairs strings.Builder
		for i := range 3000 {
			fmt.Fprintf(&pairs, " %d %0200d", i, i)
		}
		fill := strings.ReplaceAll("RPUSH {x}list# | ZADD {x}zset# | HSET {x}hash# | SADD set#", "#", pairs.String())
		p.must(p.a.redis(fill + " | EXPIREAT {x}hash 3600000000 | XADD s 1 a b | XGROUP CREATE s g 0 | XREADGROUP GROUP g c STREAMS s >"))
		p.connect()
		p.must(p.a.redis("MULTI | RENAME {x}list {x}t | RENAME {x}hash {x}list | RENAME {x}t {x}hash | HDEL {x}list 7 | EXEC"))
		p.must(p.a.redis("LTRIM {x}hash 2500 -2000 | LREM {x}hash 0 1500 | ZREMRANGEBYRANK {x}zset 10 2500 | SPOP set 4000 | COPY {x}list copy"))
		p.must(p.a.redis("RENAME {x}list {x}moved | RENAME {x}hash {x}list | XACK s g 1-0 | XDEL s 1-0 | " + fill))
		p.switchAndCompare()
	})
}

func TestSB1_AStandbyRepeatsEvictionsAndMakesNone(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(p.a.SetEvictingQuota(p.Context(), 0, "a/", 2000))
		p.must(p.b.SetEvictingQuota(p.Context(), 0, "a/", 10))
		for i := range 10 {
			p.must(p.a.redis(fmt.Sprintf("SET a/%d %0500d EX 3600", i, i)))
		}
		time.Sleep(30 * time.Second)
		theirs, err := p.a.Servers[0].Quotas(p.Context())
		p.must(err)
		ours, err := p.b.Servers[0].Quotas(p.Context())
		p.must(err)
		if theirs[0].EvictedKeys == 0 || ours[0].EvictedKeys > 0 || ours[0].UsedBytes != theirs[0].UsedBytes || ours[0].Exceeded {
			p.Fatalf("the primary has %v, and the standby %v", theirs, ours)
		}
	})
}

// The leader crashes after each few entries of the load, which is mostly in the middle of a slot.
func TestSB1_ALoadResumesWithinASlot(t *testing.T) {
	inPair(t, func(p *pair) {
		for i := range 20 {
			p.must(p.a.redis(fmt.Sprintf("RPUSH list %0300000d", i)))
		}
		p.must(p.a.schedule())
		p.awaitRecording()
		node, crashes := p.b.Servers[0], 0
		node.SlowLog(200 * time.Millisecond)
		p.must(p.b.follow())
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{AllowInconsistent: true})), "still loading")
		for ; sites.AwaitRole(p, p.b.Cluster, "any", func(s *health.Standby) bool { return s.Location != "" }).CompleteUntil.IsZero() && crashes < 20; crashes++ {
			time.Sleep(3 * time.Second)
			node.Crash(50, nodetest.Rand(1))
			nodetest.StartNodes(p.T, node)
			p.must(p.b.AwaitLeaders(p.Context()))
		}
		if node.SlowLog(0); crashes < 2 {
			p.Fatalf("the load has met only %d crashes", crashes)
		}
		p.switchAndCompare()
	})
}

func TestSB1_AResumedLoadIsNoLongerStopped(t *testing.T) {
	inPair(t, func(p *pair) {
		for i := range 20 {
			p.must(p.a.redis(fmt.Sprintf("RPUSH list %0300000d", i)))
		}
		p.must(p.a.schedule())
		p.awaitRecording()
		name, data := p.newest("packs/", "")
		p.must(errors.Join(p.location.Put(p.Context(), name, make([]byte, len(data))), p.b.follow()))
		p.b.await("stopped")
		p.b.Servers[0].SlowLog(200 * time.Millisecond)
		p.must(p.location.Put(p.Context(), name, data))
		p.b.await("loading")
		p.b.await("following")
	})
}

func TestSB1_ALostShardStopsTheStandby(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.b.LoseReplicas(2)
		p.b.MustRecreate(p.T, 2)
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "has lost writes")
		p.must(p.a.redis("SET k v"))
		p.b.await("stopped")
		if s, err := p.promote(&adminv1.PromoteRequest{AllowInconsistent: true}); err != nil || !s.CompleteUntil.IsZero() || len(s.Caveats) == 0 {
			p.Fatalf("%v: %v", s, err)
		}
	})
}

func TestSB1_ARebuiltSystemShardStaysAStandby(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.redis("SET k v"))
		p.connect()
		conn := p.b.Conn(0)
		defer conn.Close()
		p.b.LoseReplicas(shardmap.SystemShard)
		p.b.RebuildSystem(p.T, func(int) adminv1.AdminClient { return adminv1.NewAdminClient(conn) })
		p.b.await("stopped")
		p.wantError(p.b.redis("GET k"), "is a standby")
		p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})), "lost the progress")
		p.must(errors.Join(errorOf(p.promote(&adminv1.PromoteRequest{AllowInconsistent: true, PrimaryIsStopped: true})), p.b.redis("RENAME k l")))
	})
}

// One shard of the primary stops applying at some step of a transfer, and the other is still recorded.
func TestSB2_HalfATransactionWaitsForItsRest(t *testing.T) {
	for step := range 12 {
		inPair(t, func(p *pair) {
			p.connect()
			left, right, node := p.a.KeyOf(2), p.a.KeyOf(3), p.a.Servers[0]
			defer node.Unhang()
			node.SlowLog(10 * time.Millisecond)
			time.AfterFunc(time.Duration(step/4*10+5)*time.Millisecond, func() { node.HangApplyOf(shardmap.ShardID(2 + step%2)) })
			p.Log(p.a.redis("MULTI | INCR " + left + " | DECR " + right + " | EXEC"))
			time.Sleep(3 * time.Second)
			if step%4 >= 2 {
				node.Unhang()
				p.must(p.a.redis("SET other v"))
				p.switchAndCompare()
				return
			}
			p.must(errorOf(p.promote(&adminv1.PromoteRequest{Rehearsal: true})))
			if p.b.has(left) != p.b.has(right) {
				p.Fatalf("step %d: the standby has half of the transaction", step)
			}
		})
	}
}

func TestSB3_KeysExpireOnlyAfterThePromotion(t *testing.T) {
	inPair(t, func(p *pair) {
		p.must(p.a.redis("SET renewed v EX 10 | RPUSH list a | EXPIRE list 10 | SET expired v EX 20"))
		p.must(p.a.schedule())
		p.awaitRecording()
		p.must(p.a.redis("PERSIST renewed | RPUSH list b | PERSIST list"))
		p.awaitRecording()
		want, err := sites.Read(p.Context(), p.a.kv())
		nodetest.LoseNodes(p.a.Servers...)
		time.Sleep(20 * time.Second)
		p.must(errors.Join(err, p.b.follow()))
		p.b.await("following")
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{PrimaryIsStopped: true})))
		if p.must(want.Check(p.Context(), p.b.kv())); len(want) != 2 || p.b.has("expired") {
			p.Fatalf("want only %v", want)
		}
	})
}

func TestSB3_EveryPortRefusesClients(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		ctx, kv := p.Context(), p.b.kv()
		errs := []error{errorOf(kv.Get(ctx, "k")), errorOf(kv.Put(ctx, "k", nil)), errorOf(kv.Count(ctx, client.All()))}
		for _, err := range kv.Watch(ctx, client.All()) {
			errs = append(errs, err)
			break
		}
		for i, err := range errs {
			if p.wantError(err, "is a standby"); !errors.Is(err, client.ErrWrongCluster) || !errors.Is(err, client.ErrNotPrimary) {
				p.Errorf("call %d: %v", i, err)
			}
		}
		for _, command := range []string{
			"GET k", "SET k v", "MSET a 1 b 2", "SCAN 0", "KEYS *", "DBSIZE", "FLUSHALL", "BLPOP l 1", "PUBLISH c m", "SUBSCRIBE c",
			"MULTI | INCR a | EXEC", "EVAL return(redis.call('GET',KEYS[1])) 1 k",
		} {
			if err := p.b.redis(command); !strings.Contains(fmt.Sprint(err), "READONLY this cluster is a standby") {
				p.Errorf("%s: %v", command, err)
			}
		}
		web := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return p.b.Dial(ctx, "n1.test:80")
		}}}
		for _, request := range []string{"GET kv/k", "POST snapshots", "GET kv/k?snapshot=x", "GET kv?snapshot=x", "GET count?snapshot=x"} {
			method, target, _ := strings.Cut(request, " ")
			r, err := http.NewRequest(method, "http://localhost/v1/"+target, nil)
			p.must(err)
			resp, err := web.Do(r)
			p.must(err)
			body, err := io.ReadAll(resp.Body)
			if p.must(errors.Join(err, resp.Body.Close())); resp.StatusCode != http.StatusServiceUnavailable || !bytes.Contains(body, []byte("not-primary")) {
				p.Errorf("%s: %s", request, body)
			}
		}
	})
}

func TestTheLagRisesOnlyWhenTheRecordingStops(t *testing.T) {
	for _, ahead := range []time.Duration{0, time.Hour} {
		inPair(t, func(p *pair) {
			p.a.skews.Set(0, ahead)
			p.connect()
			time.Sleep(time.Minute)
			if s := p.b.await("following"); s.Lag > 3 || len(s.Problems) > 0 {
				p.Errorf("beside an idle primary: %v", s)
			}
			nodetest.LoseNodes(p.a.Servers...)
			time.Sleep(time.Minute)
			series, _ := p.b.Scrape(p.T, 0)
			if s := p.b.await("following"); series["ringfort_standby_lag_seconds"] < 59 || len(s.Problems) != 1 || s.Problems[0].Code != health.StandbyBehind {
				p.Errorf("beside a lost primary: %v", s)
			}
		})
	}
}

// newest returns the last object under a prefix that contains a text.
func (p *pair) newest(prefix, text string) (name string, data []byte) {
	objects, err := p.location.List(p.Context(), prefix)
	p.must(err)
	slices.SortFunc(objects, func(a, b locations.Object) int { return b.Modified.Compare(a.Modified) })
	for _, o := range objects {
		if data, err := p.location.Get(p.Context(), o.Name); err == nil && bytes.Contains(data, []byte(text)) {
			return o.Name, data
		}
	}
	p.Fatalf("nothing in %s has %q", prefix, text)
	return "", nil
}

func TestSB2_DamageStopsTheStandbyWhole(t *testing.T) {
	for i := range 8 {
		inPair(t, func(p *pair) {
			segment, missing, repaired := i&1 != 0, i&2 != 0, i&4 != 0
			p.must(p.a.redis("SET before v"))
			p.connect()
			nodetest.StopNodes(p.T, p.b.Servers...)
			p.must(p.a.redis("SET damaged v"))
			p.awaitRecording()
			name, data := p.newest("packs/", "")
			if segment {
				name, data = p.newest("changes/", `"packs"`)
			}
			if p.must(p.location.Put(p.Context(), name, make([]byte, len(data)))); missing {
				p.must(p.location.Delete(p.Context(), name))
			}
			p.must(p.a.redis("SET after v"))
			nodetest.StartNodes(p.T, p.b.Servers...)
			p.wantError(errors.New(p.b.await("stopped").Problems[0].What), name)
			if repaired {
				p.must(p.location.Put(p.Context(), name, data))
				p.b.await("following")
				p.switchAndCompare()
				return
			}
			p.wantError(p.b.reload(), "was not reloaded")
			p.wantError(errorOf(p.promote(&adminv1.PromoteRequest{})), name)
			if p.must(errorOf(p.promote(&adminv1.PromoteRequest{Force: true}))); !p.b.has("before") || p.b.has("after") {
				p.Errorf("the standby has not stopped before %s", name)
			}
		})
	}
}

func TestOnlyAnEmptyClusterBecomesAStandby(t *testing.T) {
	inPair(t, func(p *pair) {
		p.wantError(p.b.follow(), "it has no backup")
		p.must(p.a.ScheduleBackups(p.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 3600e6}))
		time.Sleep(5 * time.Second)
		p.wantError(p.b.follow(), "no continuous backup schedule")
		p.wantError(p.a.follow(), "has a backup schedule")
		p.must(p.b.redis("SELECT 9 | SADD k v"))
		p.wantError(p.b.follow(), "has keys")
		p.must(errors.Join(p.b.redis("FLUSHALL"), p.a.schedule()))
		p.awaitRecording()
		p.b.once("changes/", false, func() { p.must(p.b.redis("SET meanwhile v")) })
		p.must(p.b.follow())
		p.b.await("primary")
		nodetest.Await(p.T, "the write is usable", func() bool { return p.b.redis("RENAME meanwhile k | DEL k") == nil })
		p.connect()
		p.must(p.b.follow())
	})
}

func TestRevocationsAndSettingsArriveEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t}
		key, err := age.GenerateHybridIdentity()
		p.must(err)
		p.a.env.ToKey = key.Recipient().String()
		p.a.Cluster = nodetest.StartSecure(t, p.a.options(p, 2), &adminv1.AccessRole{Name: "app"})
		p.b.Cluster = nodetest.StartSecure(t, p.b.options(p, 3))
		p.must(p.a.schedule())
		p.awaitRecording()
		p.wantError(p.b.follow(), "RINGFORT_BACKUP_KEY_FILE")
		p.b.env.KeyFile = filepath.Join(t.TempDir(), "key")
		p.must(os.WriteFile(p.b.env.KeyFile, []byte(key.String()), 0o600))
		open := site{env: p.b.env}
		open.Cluster = nodetest.Start(t, open.options(p, 1))
		p.wantError(open.follow(), "enforces permissions")
		nodetest.Restart(t, p.b.Servers[0])
		p.connect()

		p.must(p.b.SetQuota(t.Context(), 3, "", 300))
		nodetest.StopNodes(t, p.b.Servers...) // idle segments replace each other meanwhile
		p.a.Access.Users[0].Disabled = true
		p.a.StoreAccess()
		p.must(errorOf(p.a.SetSetting(t.Context(), "repair-after", "47m")))
		p.must(errors.Join(p.a.SetEvictingQuota(t.Context(), 0, "a/", 100), p.a.SetQuota(t.Context(), 3, "", 200)))
		time.Sleep(10 * time.Second)
		nodetest.StartNodes(t, p.b.Servers...)
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{Force: true})))
		conn := p.b.Conn(0)
		defer conn.Close()
		got, err := adminv1.NewAdminClient(conn).GetAccess(t.Context(), &adminv1.GetAccessRequest{})
		if settings := p.b.Servers[0].Node().Map().Settings(); err != nil || !proto.Equal(got.Table, p.a.Access) || settings["repair-after"] != "47m" {
			t.Fatalf("the standby has %v and %v: %v", got, settings, err)
		}
		if quotas, err := p.b.Servers[0].Quotas(t.Context()); len(quotas) != 2 || quotas[0].Quota.LimitBytes != 100 || !quotas[0].Quota.Evict || quotas[1].Quota.LimitBytes != 300 {
			t.Fatalf("the standby has the quotas %v: %v", quotas, err)
		}
		if keys := p.b.Servers[0].Node().Map().Settings()["backup-keys"]; keys != p.a.env.ToKey {
			t.Errorf("the standby would encrypt its own backups for %.20q", keys)
		}
	})
}
