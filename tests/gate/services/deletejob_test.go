package services

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/sites"
)

const endpoints = "kv://n1.test:7401,n2.test:7401,n3.test:7401"

type deleteCluster struct {
	*nodetest.Cluster
	t   *testing.T
	ctx context.Context
	kv  *client.Client
}

// withDeleteCluster enforces permissions if there are roles.
func withDeleteCluster(t *testing.T, o nodetest.Options, test func(*testing.T, deleteCluster), roles ...*adminv1.AccessRole) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		c := deleteCluster{t: t, ctx: ctx}
		var opts []client.Option
		if roles == nil {
			c.Cluster = nodetest.Start(t, o)
		} else {
			c.Cluster = nodetest.StartSecure(t, o, roles...)
			opts = append(opts, client.WithTransportCredentials(credentials.NewTLS(c.TLS(nodetest.Root, 0))))
		}
		var err error
		c.kv, err = client.Open(ctx, endpoints, append(opts, client.WithDialer(c.Dial))...)
		c.must(nil, err)
		defer c.kv.Close()
		test(t, c)
	})
}

func (c deleteCluster) must(_ any, err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

func (c deleteCluster) wantError(kind kverr.Kind) func(any, error) {
	return func(_ any, err error) {
		if c.t.Helper(); !errors.Is(wire.ErrorFromStatus(err, wire.Unsent), kind) {
			c.t.Errorf("got %v, want the kind %v", err, kind)
		}
	}
}

func (c deleteCluster) fill(prefix string, n int) {
	c.t.Helper()
	pairs := make([]client.KV, n)
	for i := range pairs {
		pairs[i].Key = fmt.Sprint(prefix, i)
	}
	c.must(c.kv.PutMany(c.ctx, pairs))
}

func (c deleteCluster) count(prefix string) uint64 {
	c.t.Helper()
	n, err := c.kv.Count(c.ctx, client.Prefix(prefix))
	c.must(n, err)
	return n
}

func (c deleteCluster) wantCount(prefix string, want uint64) {
	if c.t.Helper(); c.count(prefix) != want {
		c.t.Errorf("%d keys begin with %q, want %d", c.count(prefix), prefix, want)
	}
}

func (c deleteCluster) jobs(user string) adminv1.DeleteJobsClient {
	var conn *grpc.ClientConn
	if user == "" {
		conn = c.Conn(0)
	} else {
		conn = c.ConnAs(user, 0)
	}
	c.t.Cleanup(func() { conn.Close() })
	return adminv1.NewDeleteJobsClient(conn)
}

func spec(prefix string, rate uint64) *adminv1.DeleteJobSpec {
	return &adminv1.DeleteJobSpec{Database: "0", From: []byte(prefix), To: []byte(database.PrefixEnd(prefix)), Rate: rate}
}

func (c deleteCluster) start(user, id string, spec *adminv1.DeleteJobSpec) (*adminv1.DeleteJob, error) {
	return c.jobs(user).StartDeleteJob(c.ctx, &adminv1.StartDeleteJobRequest{Id: id, Spec: spec})
}

func (c deleteCluster) cancel(user, id string) (*adminv1.DeleteJob, error) {
	return c.jobs(user).CancelDeleteJob(c.ctx, &adminv1.DeleteJobRequest{Id: id})
}

func (c deleteCluster) list(user string) []*adminv1.DeleteJob {
	c.t.Helper()
	found, err := c.jobs(user).ListDeleteJobs(c.ctx, &adminv1.ListDeleteJobsRequest{})
	c.must(found, err)
	return found.Jobs
}

func TestDJ1_AJobOutlivesNodesAndShards(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{}, func(t *testing.T, c deleteCluster) {
		c.fill("a/", 400)
		c.fill("b/", 10)
		c.must(c.start("", "job", spec("a/", 20)))
		c.fill("a/", 30)
		c.fill("a/new", 30)
		c.must(c.Split(t, &adminv1.SplitShardRequest{Shard: 3}))
		time.Sleep(3 * time.Second)
		c.must(c.Merge(t, &adminv1.MergeShardRequest{Shard: 2}))
		time.Sleep(8 * time.Second)
		if left := c.count("a/"); left < 100 {
			t.Fatalf("only %d keys are left before the crash", left)
		}
		c.Leader(shardmap.SystemShard).Crash(0, nodetest.Rand(1))
		time.Sleep(25 * time.Second) // nobody asks about the job
		c.wantCount("a/", 60)
		c.wantCount("b/", 10)
		job, err := c.AwaitDeleteJob(c.ctx, "job")
		if err != nil || !job.Undercounted || job.Deleted < 300 || job.Deleted > 400 || job.SlotsDone != shardmap.Slots {
			t.Errorf("%v, %v", job, err)
		}
	})
}

func TestDJ1_KeysThatChangeAfterTheScanSurvive(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{Latency: 10 * time.Millisecond}, func(t *testing.T, c deleteCluster) {
		c.fill("{t}", 8000)
		c.fill("{t}z", 3) // in the last batch
		oneStep := spec("{t}", 0)
		oneStep.NoYield = true
		c.must(c.start("", "job", oneStep))
		for c.count("{t}") == 8003 {
		}
		c.must(c.kv.Expire(c.ctx, "{t}z1", time.Hour))
		c.fill("{t}z", 1)
		job, err := c.AwaitDeleteJob(c.ctx, "job")
		if err != nil || job.Deleted != 8002 || job.GetSkipped() != 1 || job.Undercounted || job.Slots != 1 {
			t.Errorf("%v, %v", job, err)
		}
		c.wantCount("{t}", 1)
	})
}

func TestDJ1_OnlyNewDataSparesAKey(t *testing.T) {
	o := nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.RedisListen = "n1.test:6379" }}
	withDeleteCluster(t, o, func(t *testing.T, c deleteCluster) {
		redis := respclient.New(c.Dial, "n1.test:6379")
		defer redis.Close()
		run := func(commands string) { c.must(nil, sites.Run(c.ctx, redis, strings.ReplaceAll(commands, "$", "{t}z"))) }
		for i, want := range []uint64{4, 0} {
			c.fill("{t}", 50)
			run("MSET $a v $b v $c v $d v $same v $both v {t}~ v | SET $e v EX 999 | HSET $hash f v | RPUSH $queue a b | EXPIRE {t}~ 999")
			slow := spec("{t}", 10)
			slow.IncludeChanged = want == 0
			c.must(c.start("", fmt.Sprint(i), slow))
			run("EXPIRE $a 999 | EXPIRE $a 9999 GT | GETEX $b EX 999 | PERSIST $e | EXPIRE $hash 999 | MULTI | EXPIRE $c 999 | INCR other | EXEC")
			run("EVAL return(redis.call('EXPIRE',KEYS[1],999)) 1 $d")
			run("SET $same v | SET $both w | EXPIRE $both 999 | LPOP $queue | RENAME {t}~ $renamed")
			if job, err := c.AwaitDeleteJob(c.ctx, fmt.Sprint(i)); err != nil || job.GetSkipped() != want {
				t.Errorf("%v, %v", job, err)
			}
			c.wantCount("{t}", want)
		}
	})
}

func TestAJobRevokesCacheLeases(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{}, func(t *testing.T, c deleteCluster) {
		c.fill("a/", 1)
		cached, err := client.Open(c.ctx, endpoints, client.WithDialer(c.Dial), client.WithCache(1<<20), client.WithLeases("a/"))
		c.must(cached, err)
		defer cached.Close()
		nodetest.Await(t, "the cache answers", func() bool {
			c.must(cached.Get(c.ctx, "a/0"))
			return cached.Stats().LeaseHits > 0
		})
		c.must(c.start("", "job", spec("a/", 0)))
		c.must(c.AwaitDeleteJob(c.ctx, "job"))
		if _, err := cached.Get(c.ctx, "a/0"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("a get of the deleted key returned the error %v", err)
		}
	})
}

func TestDJ2_AJobFreesACriticalDisk(t *testing.T) {
	var disks [3]*quotafs.FS
	wrap := func(i int, disk vfs.FS) vfs.FS {
		var err error
		if disks[i], err = quotafs.New(disk, "/data", 300<<20); err != nil {
			t.Error(err)
		}
		return disks[i]
	}
	withDeleteCluster(t, nodetest.Options{Shards: 1, WrapDisk: wrap}, func(t *testing.T, c deleteCluster) {
		c.fill("a/", 1600) // more than such a disk takes at once
		for i, disk := range disks {
			disk.FillUp(int64(c.Servers[i].Node().Store().Disk().Space.CriticalAt) * 3 / 4)
		}
		time.Sleep(2 * time.Second)
		began := time.Now()
		job, err := c.DeleteByJob(c.ctx, client.Prefix("a/"))
		if err != nil || job.Deleted != 1600 || time.Since(began) < 5*time.Second {
			t.Errorf("after %v: %v, %v", time.Since(began), job, err)
		}
		c.wantCount("a/", 0)
		for i := range 5 {
			_, err = c.start("", fmt.Sprint(i), spec("{none}", 0))
		}
		c.wantError(kverr.NoSpace)(nil, err)
	})
}

func TestDJ3_AJobEndsOnce(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{}, func(t *testing.T, c deleteCluster) {
		c.fill("a/", 100)
		c.must(c.start("", "job", spec("a/", 10)))
		time.Sleep(2 * time.Second)
		job, err := c.cancel("", "job")
		if err != nil || job.State != adminv1.DeleteJobState_DELETE_JOB_STATE_CANCELED || job.Deleted < 15 || job.Deleted > 30 {
			t.Fatalf("%v, %v", job, err)
		}
		if again, err := c.start("", "job", spec("a/", 10)); err != nil || again.State != job.State || len(c.list("")) != 1 {
			t.Errorf("a repeated start: %v, %v", again, err)
		}
		c.wantError(kverr.Conflict)(c.start("", "job", spec("b/", 10)))
		c.wantError(kverr.Invalid)(c.start("", "empty", nil))
		c.wantError(kverr.Invalid)(c.start("", "", spec("a/", 0)))
		c.wantError(kverr.WrongCluster)(c.jobs("").StartDeleteJob(c.ctx, &adminv1.StartDeleteJobRequest{ClusterId: "other", Id: "x", Spec: spec("a/", 0)}))
		c.Leader(shardmap.SystemShard).Crash(0, nodetest.Rand(1))
		time.Sleep(10 * time.Second)
		c.wantCount("a/", 100-job.Deleted)
	})
}

func TestTheTableOfJobsIsBounded(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c deleteCluster) {
		c.fill("{t}", 500)
		c.must(c.start("", "oldest", spec("{t}", 1)))
		for range 70 {
			c.must(c.DeleteByJob(c.ctx, client.Prefix("{none}")))
		}
		for i := range 15 {
			c.must(c.start("", fmt.Sprint(i), spec("{t}", 1)))
		}
		c.wantError(kverr.Overloaded)(c.start("", "more", spec("{t}", 1)))
		if n := len(c.list("")); n != 16+64 {
			t.Errorf("%d jobs are listed", n)
		}
	})
}

func role(name string, read, write bool, rights ...adminv1.AccessRight) *adminv1.AccessRole {
	return &adminv1.AccessRole{Name: name, Rights: rights, Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Read: read, Write: write}}}
}

func TestDJ4_AJobActsAsItsUser(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c deleteCluster) {
		c.fill("a/", 1000)
		c.wantError(kverr.Denied)(c.start("app", "job", spec("a", 0)))
		c.wantError(kverr.Denied)(c.start("reader", "job", spec("a/", 0)))
		c.wantError(kverr.Denied)(c.start("operator", "job", spec("a/", 0)))
		c.Access.Users[0].Limits = &adminv1.UserLimits{MaxRate: 50}
		c.StoreAccess()
		c.Audit.Take()

		c.must(c.start("app", "first", spec("a/", 0)))
		time.Sleep(4 * time.Second)
		if own := c.list("app"); len(own) != 1 || own[0].Spec == nil || own[0].Deleted < 150 || own[0].Deleted > 250 || own[0].SlotsDone == 0 {
			t.Errorf("at 50 requests per second: %v", own)
		}
		if all := c.list("operator"); len(all) != 1 || all[0].Spec != nil || len(c.list("reader")) > 0 {
			t.Errorf("the operator sees %v, and another user %v", all, c.list("reader"))
		}
		c.wantError(kverr.Conflict)(c.cancel("reader", "first"))
		c.must(c.cancel("operator", "first"))
		audited := c.Audit.Take()
		for user, call := range map[string]string{"app": "delete-range", "operator": adminv1.DeleteJobs_CancelDeleteJob_FullMethodName} {
			if !slices.ContainsFunc(audited, func(l nodetest.AuditLine) bool { return l.User == user && l.Call == call }) {
				t.Errorf("the audit log lacks %s: %v", call, audited)
			}
		}

		c.must(c.start("app", "second", spec("a/", 0)))
		c.Access.Roles[0].Rules[0].Write = false
		c.StoreAccess()
		synctest.Wait()
		left := c.count("a/")
		c.wantError(kverr.Denied)(c.AwaitDeleteJob(c.ctx, "second"))
		c.ResetAccess()
		time.Sleep(5 * time.Second)
		c.wantCount("a/", left)

		c.Access.Users[0].Limits = &adminv1.UserLimits{MaxRate: 50}
		c.StoreAccess()
		for i := range 3 {
			c.must(c.start("app", fmt.Sprint(i), spec("a/", 1)))
		}
		c.must(c.start("app", "last", spec("a/", 0)))
		c.wantError(kverr.Overloaded)(c.start("app", "more", spec("a/", 0)))
		c.must(c.AwaitDeleteJob(c.ctx, "last"))
		c.wantCount("a/", 0)
	}, role("app", true, true), role("reader", true, false), role("operator", false, true, adminv1.AccessRight_ACCESS_RIGHT_OPERATE))
}

func TestDJ4_ARepairEndsAJob(t *testing.T) {
	loseQuorum := func(c deleteCluster, shard shardmap.ShardID) {
		for _, s := range c.Servers[1:] {
			g, _ := s.Node().Store().Group(shard)
			s.Node().Store().Quarantine(g, errors.New("damaged by the test"))
		}
		time.Sleep(5 * time.Second)
	}
	for name, repair := range map[string]func(deleteCluster){
		"recreated": func(c deleteCluster) { c.LoseReplicas(2); time.Sleep(5 * time.Second); c.MustRecreate(c.t, 2) },
		"recovered": func(c deleteCluster) { loseQuorum(c, 2); c.RecoverFound(c.t, 2) },
		"system":    func(c deleteCluster) { loseQuorum(c, shardmap.SystemShard); c.RecoverSystemOn(c.t, c.Servers[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			withDeleteCluster(t, nodetest.Options{}, func(t *testing.T, c deleteCluster) {
				c.fill("a/", 100)
				c.must(c.start("", "job", spec("a/", 1)))
				time.Sleep(time.Second)
				repair(c)
				c.wantError(kverr.Conflict)(c.AwaitDeleteJob(c.ctx, "job"))
				c.must(c.DeleteByJob(c.ctx, client.Prefix("a/")))
				c.wantCount("a/", 0)
			})
		})
	}
}

func TestAJobYieldsOnlyToClients(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{Latency: 10 * time.Millisecond}, func(t *testing.T, c deleteCluster) {
		run := func(id string, noYield bool) time.Duration {
			c.fill("{t}", 8000)
			time.Sleep(2 * time.Second)
			began, s := time.Now(), spec("{t}", 0)
			s.NoYield = noYield
			c.must(c.start("", id, s))
			c.must(c.AwaitDeleteJob(c.ctx, id))
			return time.Since(began)
		}
		idle := run("idle", false)
		ctx, stop := context.WithCancel(c.ctx)
		var reader sync.WaitGroup
		defer reader.Wait()
		defer stop()
		reader.Go(func() {
			for ctx.Err() == nil {
				_, _ = c.kv.Get(ctx, "other{t}") // only the load matters
			}
		})
		if yielding, urgent := run("yielding", false), run("urgent", true); yielding < idle*3/2 || idle > urgent*3/2 || urgent > idle*3/2 {
			t.Errorf("a job takes %v alone, %v beside a client, and %v without yielding", idle, yielding, urgent)
		}
	})
}

func TestAJobForEveryKeyMustSaySo(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c deleteCluster) {
		c.fill("a/", 10)
		everything := spec("", 0)
		c.wantError(kverr.Conflict)(c.start("", "slip", everything))
		c.wantCount("a/", 10)
		everything.All = true
		c.must(c.start("", "meant", everything))
		c.must(c.AwaitDeleteJob(c.ctx, "meant"))
		c.wantCount("a/", 0)
	})
}
