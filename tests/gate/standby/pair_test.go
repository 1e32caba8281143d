package standby

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/sites"
)

// pair is a primary and a new cluster with other shards, which share a location.
type pair struct {
	*testing.T
	a, b     site
	location nodetest.Bucket
}

type site struct {
	*nodetest.Cluster
	p       *pair
	env     backupjob.Environment
	mount   sites.Mount
	skews   nodetest.Skews
	hanging atomic.Pointer[string] // requests for names with this prefix wait
	puts    atomic.Int64
	before  atomic.Pointer[func(name string, put bool)] // is called before each request
}

func inPair(t *testing.T, test func(*pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t}
		p.a.Cluster, p.b.Cluster = nodetest.Start(t, p.a.options(p, 2)), nodetest.Start(t, p.b.options(p, 3))
		test(p)
	})
}

func (s *site) options(p *pair, shards int) nodetest.Options {
	s.p, s.mount.Location = p, &p.location
	store := nodetest.Intercepted{Storage: &s.mount, Before: func(ctx context.Context, name string, put bool) error {
		for prefix := s.hanging.Load(); prefix != nil && strings.HasPrefix(name, *prefix); prefix = s.hanging.Load() {
			if err := clock.Sleep(ctx, 100*time.Millisecond); err != nil {
				return err
			}
		}
		if before := s.before.Load(); before != nil {
			(*before)(name, put)
		}
		if put {
			s.puts.Add(1)
		}
		return ctx.Err()
	}}
	s.env.Open = func(string) (locations.Storage, error) { return store, nil }
	return nodetest.Options{
		Nodes: 1, Shards: shards, Seed: uint64(shards), Clock: s.skews.Clock, Backups: func(int) backupjob.Environment { return s.env },
		Configure: func(i int, c *config.Config) {
			nodetest.WithAdmin(i, c)
			c.RedisListen, c.HTTPListen = c.Name+".test:6379", c.Name+".test:80"
		},
	}
}

// once runs an action before the next read or write of a name with a prefix.
func (s *site) once(prefix string, write bool, action func()) {
	s.before.Store(new(func(name string, put bool) {
		if put == write && strings.HasPrefix(name, prefix) && s.before.Swap(nil) != nil {
			action()
		}
	}))
}

func (p *pair) must(err error) {
	if p.Helper(); err != nil {
		p.Fatal(err)
	}
}

func (p *pair) wantError(err error, text string) {
	if p.Helper(); err == nil || !strings.Contains(err.Error(), text) {
		p.Fatalf("got %v, want an error with %q", err, text)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func (s *site) schedule() error {
	return s.ScheduleBackups(s.p.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 3600e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: 1e6})
}

func (s *site) follow() error {
	return errorOf(sites.ChangeRole(s.p, s.Cluster, adminv1.StandbyClient.Follow, &adminv1.FollowRequest{Location: "/backups"}))
}

func (p *pair) promote(req *adminv1.PromoteRequest) (*health.Standby, error) {
	return sites.ChangeRole(p, p.b.Cluster, adminv1.StandbyClient.Promote, req)
}

func (p *pair) demote(req *adminv1.DemoteRequest) error {
	return errorOf(sites.ChangeRole(p, p.a.Cluster, adminv1.StandbyClient.Demote, req))
}

// primaryTime is by the primary's clock.
func (p *pair) primaryTime() time.Time { return time.UnixMicro(int64(p.a.skews.Clock(0).WallMicros())) }

func (p *pair) awaitRecording() {
	p.Helper()
	now := p.primaryTime()
	nodetest.Await(p.T, "the recording", func() bool {
		time.Sleep(time.Second / 2)
		status, _ := p.a.Backups()
		return status.GetProgress().GetChangesUntilUs() > now.UnixMicro()
	})
}

func (p *pair) catchUp() *health.Standby {
	p.Helper()
	now := p.primaryTime()
	return sites.AwaitRole(p, p.b.Cluster, "the standby to catch up", func(s *health.Standby) bool { return s.CompleteUntil.After(now) })
}

func (p *pair) connect() {
	p.Helper()
	p.must(p.a.schedule())
	p.awaitRecording()
	p.must(p.b.follow())
	p.catchUp()
}

func (s *site) await(state string) *health.Standby {
	s.p.Helper()
	return sites.AwaitRole(s.p, s.Cluster, state, func(s *health.Standby) bool { return s.State == state })
}

func (s *site) redis(commands string) error {
	redis := respclient.New(s.Dial, "n1.test:6379")
	defer redis.Close()
	return sites.Run(s.p.Context(), redis, commands)
}

func (s *site) kv() *client.Client {
	kv, err := client.Open(s.p.Context(), s.Servers[0].Address(), client.WithDialer(s.Dial), client.WithClock(clock.NewVirtual()), sites.AllDatabases())
	s.p.must(err)
	s.p.Cleanup(func() { _ = kv.Close() }) // its cluster may refuse it by now
	return kv
}

func (s *site) has(key string) bool {
	_, err := s.kv().Get(s.p.Context(), key)
	if !errors.Is(err, client.ErrNotFound) {
		s.p.must(err)
	}
	return err == nil
}

// switchAndCompare makes a planned switch, after which the standby must have what the primary had.
func (p *pair) switchAndCompare() {
	p.Helper()
	want, err := sites.Read(p.Context(), p.a.kv())
	p.must(errors.Join(err, p.demote(&adminv1.DemoteRequest{})))
	if s, err := p.promote(&adminv1.PromoteRequest{}); err != nil || !s.Final || len(s.Caveats) > 0 || len(want) == 0 {
		p.Fatalf("promoted %d keys as %v %v: %v", len(want), s, s.Caveats, err)
	}
	p.must(want.Check(p.Context(), p.b.kv()))
}
