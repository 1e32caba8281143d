package backups

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// inSpreadSite is inSite with three shards, each of which has a key and its own leader.
func inSpreadSite(t *testing.T, o nodetest.Options, test func(*site)) {
	o.Shards = 3
	inSite(t, o, func(s *site) {
		s.spread()
		test(s)
	})
}

// spread also changes every shard.
func (s *site) spread() {
	kv, err := client.Open(s.Context(), s.Servers[0].Address(), client.WithDialer(s.Dial), client.WithClock(clock.NewVirtual()))
	s.must(err)
	defer kv.Close()
	for i, node := range s.Servers {
		shard := shardmap.ShardID(2 + i)
		s.LeadBy(s.T, shard, node)
		_, err := kv.Put(s.Context(), s.KeyOf(shard), []byte("value"))
		s.must(err)
	}
}

// countUploaders returns a function that tells how many nodes have written packs since.
func (s *site) countUploaders() func() int {
	var nodes sync.Map
	s.uploading.Store(new(func(node int) { nodes.Store(node, true) }))
	return func() (n int) {
		for range nodes.Range {
			n++
		}
		return n
	}
}

func (s *site) request(ctx context.Context, node int, wait time.Duration) (*adminv1.CreatedBackup, []string, error) {
	conn := s.Conn(node)
	defer conn.Close()
	return nodetest.RequestBackup(ctx, conn, &adminv1.CreateBackupRequest{Location: "/backups", WaitUs: wait.Microseconds()})
}

func (s *site) wantRequestRefused(node int, text string) {
	s.Helper()
	before := len(s.ids())
	if _, _, err := s.request(s.Context(), node, 0); !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), text) || len(s.ids()) != before {
		s.Fatalf("got %v, want a refusal with %q", err, text)
	}
}

// wantComplete restores the newest backup of a spread site.
func (s *site) wantComplete(keys ...age.Identity) *backup.Manifest {
	s.Helper()
	m, err := backup.Find(s.Context(), &s.shared, "")
	s.must(err)
	restored, err := restores.Restore(s.Context(), &backup.Past{Manifest: m}, &s.shared, keys, discard{}, restores.RestoreOptions{})
	if err != nil || restored.Records != 4 {
		s.Fatalf("restored %d of 4 keys: %v", restored.Records, err)
	}
	if left, _ := s.shared.List(s.Context(), "writers/"); len(left) > 0 {
		s.Errorf("the backup has left %v", left)
	}
	return m
}

type discard struct{}

func (discard) Put(context.Context, string, []byte, restores.Expiry) error { return nil }
func (discard) Delete(context.Context, string) error                       { return nil }

func TestBS11_ANodeWithACopyOfTheLocationLeavesItsPartToOthers(t *testing.T) {
	inSpreadSite(t, nodetest.Options{}, func(s *site) {
		uploaders := s.countUploaders()
		other := (s.set(every(10*time.Second)).Index + 1) % 3
		if s.wantComplete(); uploaders() != 3 {
			s.Fatalf("%d nodes have written the first backup", uploaders())
		}
		copied, _ := s.shared.List(s.Context(), "")
		for _, o := range copied {
			data, _ := s.shared.Get(s.Context(), o.Name)
			s.must(s.nodes[other].local.Put(s.Context(), o.Name, data))
		}
		s.nodes[other].unmounted.Store(true)
		s.spread()
		time.Sleep(10 * time.Second)
		s.wantComplete()
		if now, _ := s.nodes[other].local.List(s.Context(), ""); len(s.ids()) != 2 || len(now) != len(copied) {
			s.Errorf("got the backups %v, and the copy has %d objects instead of %d", s.ids(), len(now), len(copied))
		}
	})
}

func TestBS11_TheCoordinatorWritesAloneToAMountThatCachesListings(t *testing.T) {
	inSpreadSite(t, nodetest.Options{}, func(s *site) {
		s.cached.Store(true)
		runner := s.set(every(10 * time.Second))
		if status, _ := s.Backups(); len(s.ids()) != 1 {
			s.Fatalf("got the backups %v and the status %v", s.ids(), status)
		}
		s.wantComplete()
		uploaders := s.countUploaders()
		s.spread()
		time.Sleep(10 * time.Second)
		if s.wantComplete(); len(s.ids()) != 2 || uploaders() != 1 {
			s.Errorf("got the backups %v, and %d nodes have tried to write the last one", s.ids(), uploaders())
		}

		s.set(nil)
		s.spread()
		_, notes, err := s.request(s.Context(), runner.Index, 0)
		s.must(err)
		if s.wantComplete(); len(notes) == 0 || !strings.Contains(notes[len(notes)-1], "caches") {
			s.Errorf("got the notes %q", notes)
		}
	})
}

// A writer that is cut off learns only from the marker that the runner has ended its lease early.
func TestBS1_ARunnerOutlastsTheWritersLastLookAtABucket(t *testing.T) {
	inSite(t, nodetest.Options{Nodes: 1}, func(s *site) {
		s.delay.Store(int64(time.Hour))
		schedule := every(time.Hour)
		schedule.Location = "s3://bucket"
		s.set(schedule)
		first, _ := s.shared.List(s.Context(), "writers/")
		schedule.EveryUs *= 2
		s.must(s.ScheduleBackups(s.Context(), schedule))
		const step = 10 * time.Millisecond
		var without time.Duration
		for range 300 {
			if now, _ := s.shared.List(s.Context(), "writers/"); len(now) == 0 {
				without += step
			}
			time.Sleep(step)
		}
		next, _ := s.shared.List(s.Context(), "writers/")
		if len(first) != 1 || len(next) != 1 || without < time.Second-step {
			s.Errorf("the marker %v follows %v after the deletion of %v", next, without, first)
		}
	})
}

func TestAHungLocationOnOneNodeDelaysABackupByMinutes(t *testing.T) {
	slow := func(_ int, c *config.Config) { c.ElectionTimeout = 5 * time.Second }
	inSpreadSite(t, nodetest.Options{Configure: slow}, func(s *site) {
		s.nodes[1].hung.Store(true)
		ctx, cancel := context.WithTimeout(s.Context(), 6*time.Minute)
		defer cancel()
		_, notes, err := s.request(ctx, 0, 0)
		s.must(err)
		if s.wantComplete(); len(notes) != 1 {
			s.Errorf("got the notes %q", notes)
		}
	})
}

// Two shards take half a second each, at the same time. A busy node allows less than all the time for both.
func TestWritersYieldToClients(t *testing.T) {
	const pageTime = 500 * time.Millisecond
	slowDisk := func(_ int, o *raftstore.Options) { o.Hooks.AfterCutRead = func(int) { time.Sleep(pageTime) } }
	inSite(t, nodetest.Options{Nodes: 1, Shards: 2, Tune: slowDisk}, func(s *site) {
		kv := s.Client(s.T, 0)
		timeBackup := func() time.Duration {
			kv.MustPut(s.KeyOf(2), "new")
			kv.MustPut(s.KeyOf(3), "new")
			time.Sleep(2 * time.Second)
			began := time.Now()
			_, _, err := s.request(s.Context(), 0, 0)
			s.must(err)
			return time.Since(began)
		}
		idle := timeBackup()
		ctx, cancel := context.WithCancel(s.Context())
		var reading sync.WaitGroup
		defer reading.Wait()
		defer cancel()
		reading.Go(func() {
			for clock.Sleep(ctx, 3*time.Millisecond) == nil {
				kv.WantValue("key", "value")
			}
		})
		if busy := timeBackup(); busy < idle+pageTime {
			s.Errorf("a backup takes %v beside clients, and %v without them", busy, idle)
		}
	})
}

func TestARequestNeedsALocationThatMostNodesShare(t *testing.T) {
	inSpreadSite(t, nodetest.Options{}, func(s *site) {
		s.nodes[0].unmounted.Store(true)
		s.wantRequestRefused(0, "not shared")
		if left, _ := s.nodes[0].local.List(s.Context(), ""); len(left) > 0 {
			s.Errorf("the refusal has left %v", left)
		}
		made, notes, err := s.request(s.Context(), 1, 0)
		s.must(err)
		if m := s.wantComplete(); m.ID != made.GetId() || m.Scheduled || len(notes) != 1 || !strings.Contains(notes[0], s.Servers[0].Address()) {
			s.Errorf("got %v with the notes %q", made, notes)
		}
	})
}

// A single node has no others to show that its mount is lost.
func TestBS5_ARequestLooksForTheMarkerOfTheSchedule(t *testing.T) {
	inSite(t, nodetest.Options{Nodes: 1}, func(s *site) {
		s.set(every(time.Hour))
		s.nodes[0].unmounted.Store(true)
		s.wantRequestRefused(0, "marker schedule-")
	})
}

func TestRequestsWaitForEachOtherAndEndWithTheirCall(t *testing.T) {
	inSpreadSite(t, nodetest.Options{}, func(s *site) {
		s.hanging.Store(&operation{prefix: "backups/", put: true})
		// The hanging put looks once a second whether it may go on, which must not coincide with the deadline.
		ctx, cancel := context.WithTimeout(s.Context(), 10500*time.Millisecond)
		defer cancel()
		interrupted := make(chan error)
		go func() {
			_, _, err := s.request(ctx, 0, 0)
			s.hanging.Store(nil)
			interrupted <- err
		}()
		time.Sleep(time.Second)
		s.wantRequestRefused(0, "already coordinating a backup to /backups")
		s.wantRequestRefused(1, "another backup of this cluster")
		made, notes, err := s.request(s.Context(), 1, 20*time.Second)
		if first := <-interrupted; first == nil || err != nil {
			s.Fatalf("the interrupted request got %v, and the next one %v", first, err)
		}
		if s.wantComplete(); made.GetWrittenBytes() != 0 || len(notes) != 1 || len(s.ids()) != 1 {
			s.Errorf("the next request made %v with the notes %q, and the backups are %v", made, notes, s.ids())
		}
	})
}

func TestWritersEncryptForTheKeyOfTheCoordinator(t *testing.T) {
	inSpreadSite(t, nodetest.Options{}, func(s *site) {
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		key, err := age.GenerateX25519Identity()
		s.must(err)
		s.nodes[0].key = key.Recipient().String()
		nodetest.Restart(s.T, s.Servers[0])
		time.Sleep(5 * time.Second)
		s.spread()
		s.wantRequestRefused(1, backupjob.EnvToKey)

		uploaders := s.countUploaders()
		_, _, err = s.request(s.Context(), 0, 0)
		s.must(err)
		if m := s.wantComplete(key); m.ToKey != s.nodes[0].key || uploaders() != 3 {
			s.Errorf("%d nodes have encrypted for %q", uploaders(), m.ToKey)
		}
	})
}

func TestARequestNeedsGrantAndIsAuditedWithoutSecrets(t *testing.T) {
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
			made, _, err := nodetest.RequestBackup(t.Context(), c.ConnAs(tc.user, 0), &adminv1.CreateBackupRequest{Location: tc.location})
			lines, logged := c.Audit.Take(), ""
			for _, line := range lines {
				logged += string(line.Request)
			}
			if !errors.Is(err, tc.want) || len(lines) == 0 || strings.Contains(logged, "bucket") != (err == nil) || made.GetAccess() != (err == nil) {
				t.Errorf("%+v: got %v, %v and the audit lines %+v", tc, made, err, lines)
			}
		}
	})
}
