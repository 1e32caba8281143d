package backups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// site is a cluster with one key, and a store that can fail.
type site struct {
	*testing.T
	*nodetest.Cluster
	shared nodetest.Bucket
	skews  nodetest.Skews
	down   atomic.Bool
	full   atomic.Bool  // no backup can be finished
	fullAs error        // how the store says so; it is set before full
	delay  atomic.Int64 // of each pack
	cached atomic.Bool  // a node lists only the packs that it has written itself
	nodes  [4]struct {
		key       string
		hung      atomic.Bool // its packs never arrive
		unmounted atomic.Bool
		local     nodetest.Bucket // what it sees then
		suspended atomic.Int64    // for how long it has been
		wrote     sync.Map        // the names of its packs, while listings are cached
	}
	uploading atomic.Pointer[func(node int)] // is called before each pack
	hanging   atomic.Pointer[operation]      // waits as long as it is stored here
}

// operation selects either the puts or the other requests for the names with a prefix.
type operation struct {
	prefix string
	put    bool
}

func (o *operation) matches(name string, put bool) bool {
	return o != nil && o.put == put && strings.HasPrefix(name, o.prefix)
}

type suspendedClock struct {
	clock.Clock
	by *atomic.Int64
}

func (c suspendedClock) Boot() time.Duration { return c.Clock.Boot() + time.Duration(c.by.Load()) }

func inSite(t *testing.T, o nodetest.Options, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t}
		o.Shards, o.Backups = max(1, o.Shards), s.environment
		o.Clock = func(i int) clock.Clock { return suspendedClock{s.skews.Clock(i), &s.nodes[i].suspended} }
		s.Cluster = nodetest.Start(t, o)
		kv, err := client.Open(t.Context(), s.Servers[0].Address(), client.WithDialer(s.Dial), client.WithClock(clock.NewVirtual()))
		s.must(err)
		_, err = kv.Put(t.Context(), "key", []byte("value"))
		s.must(errors.Join(err, kv.Close()))
		test(s)
	})
}

func (s *site) environment(i int) backupjob.Environment {
	before := func(ctx context.Context, name string, put bool) error {
		for s.hanging.Load().matches(name, put) {
			if err := clock.Sleep(ctx, time.Second); err != nil {
				return err
			}
		}
		if s.down.Load() {
			return kverr.New(kverr.Unavailable, "the store is down")
		}
		if put && s.full.Load() && strings.HasPrefix(name, "backups/") {
			return cmp.Or(s.fullAs, errors.New("the store is full"))
		}
		if !put || !strings.HasPrefix(name, "packs/") {
			return nil
		}
		if s.nodes[i].hung.Load() {
			<-ctx.Done()
			return ctx.Err()
		}
		if f := s.uploading.Load(); f != nil {
			(*f)(i)
		}
		return clock.Sleep(ctx, time.Duration(s.delay.Load()))
	}
	return backupjob.Environment{ToKey: s.nodes[i].key, Open: func(string) (locations.Storage, error) {
		if s.nodes[i].unmounted.Load() {
			return &s.nodes[i].local, nil
		}
		if s.cached.Load() {
			return nodetest.Intercepted{Storage: cachedMount{&s.shared, &s.nodes[i].wrote}, Before: before}, nil
		}
		return nodetest.Intercepted{Storage: &s.shared, Before: before}, nil
	}}
}

// cachedMount does not list the packs that other nodes have written.
type cachedMount struct {
	locations.Storage
	wrote *sync.Map
}

func (m cachedMount) Put(ctx context.Context, name string, data []byte) error {
	m.wrote.Store(name, true)
	return m.Storage.Put(ctx, name, data)
}

func (m cachedMount) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	objects, err := m.Storage.List(ctx, prefix)
	return slices.DeleteFunc(objects, func(o locations.Object) bool {
		_, own := m.wrote.Load(o.Name)
		return prefix == "packs/" && !own
	}), err
}

func (s *site) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func every(d time.Duration) *adminv1.BackupSchedule {
	return &adminv1.BackupSchedule{Location: "/backups", EveryUs: d.Microseconds(), KeepUs: time.Hour.Microseconds()}
}

// set changes the schedule, and returns the node that then runs it.
func (s *site) set(schedule *adminv1.BackupSchedule) *nodetest.Server {
	s.Helper()
	s.must(s.ScheduleBackups(s.Context(), schedule))
	time.Sleep(3 * time.Second)
	_, runner := s.Backups()
	return runner
}

func (s *site) wantRefusal(text string) {
	s.Helper()
	if err := s.ScheduleBackups(s.Context(), every(time.Hour)); !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), text) {
		s.Fatalf("got %v, want a refusal with %q", err, text)
	}
	left, _ := s.shared.List(s.Context(), "")
	if status, _ := s.Backups(); status != nil || len(left) > 0 {
		s.Fatalf("the refusal left %v and %v", status, left)
	}
}

func (s *site) ids() []string {
	ids, err := backup.IDs(s.Context(), &s.shared)
	s.must(err)
	return ids
}

func (s *site) admin(node *nodetest.Server) adminv1.AdminClient {
	conn := s.Conn(node.Index)
	s.Cleanup(func() { _ = conn.Close() })
	return adminv1.NewAdminClient(conn)
}

func (s *site) lead(shard shardmap.ShardID, node int) {
	if leader := s.Leader(shard); leader.Index != node {
		_, err := s.admin(leader).TransferLeader(s.Context(), &adminv1.TransferLeaderRequest{Shard: uint64(shard), ToNode: string(s.Servers[node].Node().Self().ID)})
		s.must(err)
	}
}

func (s *site) wantWarnings(want ...health.Code) {
	s.Helper()
	status, err := s.admin(s.Running()[0]).ClusterStatus(s.Context(), &adminv1.ClusterStatusRequest{})
	s.must(err)
	report := health.Diagnose(status, time.Now())
	if !report.Healthy || !slices.EqualFunc(report.Warnings, want, func(p health.Problem, c health.Code) bool { return p.Code == c }) {
		s.Fatalf("got the errors %v and warnings %v, want only %v", report.Problems, report.Warnings, want)
	}
}

func TestAnOutageOfTheStoreWarnsAndPasses(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		s.set(every(10 * time.Second))
		s.wantWarnings()
		s.down.Store(true)
		time.Sleep(90 * time.Second)
		s.wantWarnings(health.BackupOverdue, health.BackupFailing, health.BackupLocationUnusable)
		s.down.Store(false)
		time.Sleep(15 * time.Second)
		s.wantWarnings()

		s.set(nil)
		before := s.ids()
		if time.Sleep(30 * time.Second); len(before) < 2 || !slices.Equal(s.ids(), before) {
			s.Errorf("the backups %v became %v without a schedule", before, s.ids())
		}
		log, err := s.admin(s.Leader(shardmap.SystemShard)).Events(s.Context(), &adminv1.EventsRequest{})
		s.must(err)
		want := []string{"backup-scheduled", "backup-failed", "backup-recovered", "backup-unscheduled"}
		if !slices.EqualFunc(log.GetEvents(), want, func(e *adminv1.Event, kind string) bool { return e.GetKind() == kind }) {
			s.Errorf("got the events %v, want %v", log.GetEvents(), want)
		}
	})
}

func TestBS1_ALongBackupOutlastsElectionsAndRepeatedCommands(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		s.delay.Store(int64(time.Minute))
		runner := s.set(every(time.Hour))
		began := time.Now()
		for range 5 {
			s.lead(shardmap.SystemShard, (s.Leader(shardmap.SystemShard).Index+1)%3)
			if time.Sleep(25 * time.Second); s.set(every(time.Hour)) != runner {
				s.Fatal("the runner has changed")
			}
		}
		if m, err := backup.Find(s.Context(), &s.shared, ""); err != nil || m.Time.After(began) {
			s.Errorf("the first backup was not finished: %v, %v", m, err)
		}
	})
}

func TestBS1_ASuspendedRunnerStartsNoFurtherOperation(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		s.uploading.Store(new(func(int) {
			time.Sleep(time.Second / 2) // between two renewals
			for i := range s.nodes {    // the writer and the runner may be different nodes
				s.nodes[i].suspended.Add(int64(time.Hour))
			}
		}))
		if s.set(every(time.Hour)); len(s.ids()) > 0 {
			s.Fatal("a backup was finished after its lease had expired")
		}
		s.uploading.Store(nil)
		if time.Sleep(10 * time.Second); len(s.ids()) != 1 {
			s.Errorf("got the backups %v", s.ids())
		}
	})
}

// A snapshot expires only after a minute, and a lease after 20 seconds.
func TestASuccessorWaitsForNoSnapshotAndNoReleasedLease(t *testing.T) {
	for _, crash := range []bool{false, true} {
		inSite(t, nodetest.Options{}, func(s *site) {
			s.delay.Store(int64(time.Hour))
			runner := s.set(every(time.Hour))
			if s.delay.Store(0); crash {
				runner.Crash(0, nil)
				time.Sleep(25 * time.Second)
			} else {
				s.must(runner.Stop())
			}
			if time.Sleep(10 * time.Second); len(s.ids()) != 1 {
				s.Errorf("crash: %v; got the backups %v", crash, s.ids())
			}
		})
	}
}

// The recording of changes would otherwise wait for the backup that it starts from.
func TestAStopDuringAContinuousBackupIsNoFailure(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		schedule := every(time.Hour)
		s.set(schedule)
		packs, _ := s.shared.List(s.Context(), "packs/")
		s.must(s.shared.Delete(s.Context(), packs[0].Name))
		s.delay.Store(int64(time.Hour))
		schedule.Continuous = true
		s.must(s.set(schedule).Stop())
		time.Sleep(5 * time.Second)
		if status, runner := s.Backups(); runner == nil || !runner.Up() || len(status.GetProgress().GetFailures()) > 0 {
			s.Errorf("after the stop: %v", status)
		}
	})
}

func TestARunnerThatCannotReachALeaderYields(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		nextBackup := time.Now().Add(10 * time.Second)
		runner := s.set(every(10 * time.Second)).Index
		s.lead(shardmap.SystemShard, (runner+1)%3)
		s.lead(2, (runner+2)%3)
		time.Sleep(time.Until(nextBackup) - time.Second) // It must begin before the leader has left the broken link.
		s.Network.CutBoth(runner, (runner+2)%3)
		time.Sleep(7 * time.Second)
		if status, _ := s.Backups(); status.GetProgress().GetFailures()["backup"] != "shard 2 has no reachable leader" {
			s.Errorf("the backup was not refused before it paused writes: %v", status)
		}
		if time.Sleep(time.Minute); len(s.ids()) < 2 {
			s.Errorf("got the backups %v", s.ids())
		}
	})
}

func TestBS5_AnUnsharedLocationIsRefused(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		s.nodes[1].unmounted.Store(true)
		s.wantRefusal("not shared")
		s.nodes[1].unmounted.Store(false)
		s.set(every(10 * time.Second))

		s.nodes[3].unmounted.Store(true)
		_, err := s.Join(s.Context(), s.Servers[0], 1)
		s.must(err)
		time.Sleep(5 * time.Second)
		s.wantWarnings(health.BackupLocationUnusable)
		for range 3 { // each runner in turn loses its mount, until only the new node is left
			_, runner := s.Backups()
			s.nodes[runner.Index].unmounted.Store(true)
			time.Sleep(20 * time.Second)
		}
		for i := range s.nodes {
			if written, _ := s.nodes[i].local.List(s.Context(), ""); len(written) > 0 {
				s.Errorf("node %d wrote %v to its own disk", i, written)
			}
		}
	})
}

func TestEveryRunnerEncrypts(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		key, err := age.GenerateX25519Identity()
		s.must(err)
		restart := func(i int, key string) {
			s.nodes[i].key = key
			s.must(errors.Join(s.Servers[i].Stop(), s.Servers[i].Start()))
			time.Sleep(10 * time.Second)
		}
		for i := range s.Servers {
			if restart(i, key.Recipient().String()); i < 2 {
				s.wantRefusal(backupjob.EnvToKey)
			}
		}
		s.set(every(time.Hour))
		if m, err := backup.Find(s.Context(), &s.shared, ""); err != nil || m.ToKey != key.Recipient().String() {
			s.Errorf("got %v, %v", m, err)
		}
		for _, wrong := range []string{"", key.String()} {
			restart(0, wrong)
			s.wantWarnings(health.BackupLocationUnusable)
			if status, _ := s.Backups(); strings.Contains(status.String(), key.String()) {
				s.Error("the status shows the private key")
			}
		}
	})
}

func TestOldBackupsArePrunedAndALostOneIsReplaced(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	slow := func(_ int, c *config.Config) { c.ElectionTimeout = 10 * time.Second }
	inSite(t, nodetest.Options{Nodes: 1, Configure: slow}, func(s *site) {
		s.set(every(10 * time.Second))
		time.Sleep(20 * time.Second)
		s.set(every(24 * time.Hour))
		old := s.ids()
		s.must(s.shared.Delete(s.Context(), "backups/"+old[2]+".json"))
		time.Sleep(61 * time.Minute)
		status, _ := s.Backups()
		if want := []string{old[1], status.GetProgress().GetLast().GetId()}; !slices.Equal(s.ids(), want) {
			s.Errorf("got the backups %v, want %v", s.ids(), want)
		}
	})
}

func TestAScheduleNeedsGrantAndIsAuditedWithoutSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartSecure(t, nodetest.Options{Nodes: 1}, &adminv1.AccessRole{
			Name: "operator", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_BACKUP, adminv1.AccessRight_ACCESS_RIGHT_OPERATE},
		})
		for _, tc := range []struct {
			user, location string
			want           error
		}{
			{"operator", "s3://bucket", kverr.Denied},
			{nodetest.Root, "s3://id:secret@bucket", kverr.Invalid},
			{nodetest.Root, "s3://bucket", nil},
		} {
			c.Audit.Take()
			req := &adminv1.SetBackupScheduleRequest{Schedule: &adminv1.BackupSchedule{Location: tc.location, EveryUs: 1e9}}
			_, err := adminv1.NewBackupsClient(c.ConnAs(tc.user, 0)).SetBackupSchedule(t.Context(), req)
			lines := c.Audit.Take()
			if err = wire.ErrorFromStatus(err, wire.MaybeSent); !errors.Is(err, tc.want) || len(lines) != 1 ||
				strings.Contains(string(lines[0].Request), "bucket") != (err == nil) {
				t.Errorf("%+v: got %v and the audit lines %+v", tc, err, lines)
			}
		}
	})
}
