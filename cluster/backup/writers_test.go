package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// crew is a cluster whose nodes have workers.
type crew struct {
	*testing.T
	*spread
	storage *directories
	options writing.Options
	members []*member
	serving sync.WaitGroup
	traffic atomic.Int64 // bytes between the coordinator and the workers
}

// member is a node of a crew. Its fields are set before a backup.
type member struct {
	*crew
	worker *writing.Worker
	sees   locations.Storage                          // in place of the crew's storage
	before func(ctx context.Context, op string) error // is called with the verb and the name of each operation
	mute   bool                                       // its messages are lost
	delay  time.Duration                              // of the answers to it
	pause  time.Duration                              // for clients, after each page
	puts   atomic.Int64
	read   writing.Reader
}

// withCrew has two shards per node, each of which is two ranges. An indexed crew has 32 slots with keys.
func withCrew(t *testing.T, nodes int, indexed bool, test func(*crew)) {
	synctest.Test(t, func(t *testing.T) {
		c := &crew{T: t, spread: newSpread(nodes, 2*nodes, 2*writing.RangeBytes), storage: &directories{all: make(map[string]map[string]storedObject)}}
		defer c.serving.Wait()
		c.options = writing.Options{PackBytes: 4 << 10, Writers: &writing.Writers{
			Connect: func(_ context.Context, node string) (peerv1.BackupTasksClient, error) {
				i, err := strconv.Atoi(node)
				return c.members[i], err
			},
			Lease: func() (time.Duration, error) { return 15 * time.Second, nil },
		}}
		if indexed {
			c.options.PackBytes, c.options.FlatBytes = 1, 10
			c.fillSlots(4)
		}
		for range nodes {
			m := &member{crew: c, sees: c.storage, before: func(context.Context, string) error { return nil }}
			rest := func(ctx context.Context, _ time.Duration) { _ = clock.Sleep(ctx, m.pause) }
			m.read = c.Read
			read := func(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
				return m.read(ctx, cut, of, after)
			}
			m.worker = writing.NewWorker(writing.WorkerOptions{Open: m.open, Read: read, Rest: rest, Clock: clock.NewVirtual()})
			c.members = append(c.members, m)
		}
		test(c)
	})
}

func (c *crew) fillSlots(keysPerSlot int) {
	clear(c.records)
	for i := range 32 * keysPerSlot {
		_ = c.Put(c.Context(), fmt.Sprintf("{%d}%d", i%32, i), []byte("secret"), restores.Expiry{}) // it never fails
	}
}

// backUp creates a backup, and compares it with the cluster.
func (c *crew) backUp(to locations.Storage, keys ...age.Identity) *writing.Created {
	c.Helper()
	made := c.create(c.T, to, c.options)
	got := newMemory(1)
	if _, err := restores.Restore(c.Context(), &backup.Past{Manifest: made.Manifest}, c.storage, keys, got, restores.RestoreOptions{}); err != nil {
		c.Fatal(err)
	}
	same(c.T, got, c.memory)
	return made
}

func (c *crew) wantNoBackup(err error) {
	c.Helper()
	if ids, _ := backup.IDs(c.Context(), c.storage); err == nil || len(ids) > 0 {
		c.Fatalf("got %v and the backups %v, want a failure", err, ids)
	}
}

func (m *member) open(_ context.Context, _ *peerv1.BackupTask, permit func(context.Context) error) (locations.Storage, error) {
	return watched{m.sees, func(ctx context.Context, op string) error {
		if err := permit(ctx); err != nil {
			return err
		}
		if err := m.before(ctx, op); err != nil {
			return err
		}
		if strings.HasPrefix(op, "put ") {
			m.puts.Add(1)
		}
		return nil
	}}, nil
}

// watched announces the writes, deletes and listings of a storage.
type watched struct {
	locations.Storage
	before func(ctx context.Context, op string) error
}

func (w watched) Put(ctx context.Context, name string, data []byte) error {
	if err := w.before(ctx, "put "+name); err != nil {
		return err
	}
	return w.Storage.Put(ctx, name, data)
}

func (w watched) Delete(ctx context.Context, name string) error {
	if err := w.before(ctx, "delete "+name); err != nil {
		return err
	}
	return w.Storage.Delete(ctx, name)
}

func (w watched) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	if err := w.before(ctx, "list "+prefix); err != nil {
		return nil, err
	}
	return w.Storage.List(ctx, prefix)
}

// taskPipe is a stream to a member.
type taskPipe struct {
	to        *member
	ctx       context.Context
	requests  chan *peerv1.RunBackupTaskRequest
	responses chan *peerv1.RunBackupTaskResponse // closed after err is set
	err       error
}

type coordinatorEnd struct {
	grpc.ClientStream
	*taskPipe
}

type workerEnd struct {
	grpc.ServerStream
	*taskPipe
}

func (m *member) RunBackupTask(ctx context.Context, _ ...grpc.CallOption) (peerv1.BackupTasks_RunBackupTaskClient, error) {
	p := &taskPipe{to: m, ctx: ctx, requests: make(chan *peerv1.RunBackupTaskRequest, 1), responses: make(chan *peerv1.RunBackupTaskResponse)}
	m.serving.Go(func() {
		p.err = wire.StatusFromError(m.worker.Serve(workerEnd{taskPipe: p}))
		if !m.mute {
			close(p.responses)
		}
	})
	return coordinatorEnd{taskPipe: p}, nil
}

func (e coordinatorEnd) Send(req *peerv1.RunBackupTaskRequest) error {
	e.to.traffic.Add(int64(proto.Size(req)))
	e.requests <- req
	return nil
}

func (e coordinatorEnd) Recv() (*peerv1.RunBackupTaskResponse, error) {
	select {
	case resp, open := <-e.responses:
		if !open && e.err == nil {
			return nil, io.EOF
		}
		if !open {
			return nil, e.err
		}
		e.to.traffic.Add(int64(proto.Size(resp)))
		return resp, nil
	case <-e.ctx.Done():
		return nil, e.ctx.Err()
	}
}

func (e workerEnd) Context() context.Context { return e.ctx }

func (e workerEnd) Send(resp *peerv1.RunBackupTaskResponse) error {
	if e.to.mute {
		return nil
	}
	select {
	case e.responses <- resp:
		return nil
	case <-e.ctx.Done():
		return e.ctx.Err()
	}
}

func (e workerEnd) Recv() (*peerv1.RunBackupTaskRequest, error) {
	select {
	case req := <-e.requests:
		return req, clock.Sleep(e.ctx, e.to.delay)
	case <-e.ctx.Done():
		return nil, e.ctx.Err()
	}
}

func inBothFormats(t *testing.T, nodes int, test func(*crew)) {
	for _, indexed := range []bool{false, true} {
		t.Run(fmt.Sprint("indexed=", indexed), func(t *testing.T) { withCrew(t, nodes, indexed, test) })
	}
}

func TestWritersStoreWhatOneProcessWould(t *testing.T) {
	inBothFormats(t, 3, func(c *crew) {
		first := c.backUp(c.storage)
		c.options.Writers = nil
		c.version++ // so that every shard is read
		second := c.backUp(c.storage)
		if first.Written == 0 || second.Written != 0 || !slices.Equal(first.Packs(), second.Packs()) {
			c.Errorf("the writers stored %d bytes, and one process %d more", first.Written, second.Written)
		}
	})
}

func TestWritersEncryptResumeAndReuse(t *testing.T) {
	inBothFormats(t, 3, func(c *crew) {
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		key, _ := age.GenerateX25519Identity()
		c.options.ToKey, c.options.Scheduled = key.Recipient().String(), true
		_, err := writing.Create(c.Context(), c, watched{c.storage, func(_ context.Context, op string) error {
			if strings.HasPrefix(op, "put "+locations.ManifestPrefix) {
				return errors.New("interrupted")
			}
			return nil
		}}, c.options)
		c.wantNoBackup(err)

		coordinator := watched{c.storage, func(_ context.Context, op string) error {
			if strings.Contains(op, locations.PackPrefix) && op != "list "+locations.PackPrefix {
				c.Errorf("the coordinator does the work of the nodes: %s", op)
			}
			return nil
		}}
		resumed := c.backUp(coordinator, key)
		var indexBytes int64
		for _, p := range resumed.Packs() {
			if p.IsIndex() {
				indexBytes += p.Bytes
			}
		}
		c.version++
		if again := c.backUp(coordinator, key); resumed.Written != indexBytes || again.Written != 0 {
			c.Errorf("the resumed backup wrote %d bytes, of which indexes need %d, and the next one %d", resumed.Written, indexBytes, again.Written)
		}
		for _, objects := range c.storage.all {
			for name, o := range objects {
				if strings.Contains(name, backup.ReceiptsOf(resumed.ClusterID, resumed.ToKey)) {
					c.Errorf("the receipt %s is left", name)
				} else if strings.HasPrefix(string(o.data), "\x28\xb5\x2f\xfd") {
					c.Errorf("%s is not encrypted", name)
				}
			}
		}
		for i, m := range c.members {
			if totals := m.worker.Totals(); totals.Read == 0 || totals.Written == 0 || totals.Failed != 0 {
				c.Errorf("node %d has the totals %+v", i, totals)
			}
		}
	})
}

func TestOtherNodesTakeThePartOfOneThatFails(t *testing.T) {
	broken := func(context.Context, string) error { return errors.New("not mounted") }
	inBothFormats(t, 4, func(c *crew) {
		var notes atomic.Int32
		c.options.Note = func(string, ...any) { notes.Add(1) }
		c.members[0].before = broken
		c.members[1].mute = true
		c.backUp(watched{c.storage, func(_ context.Context, op string) error {
			if strings.HasPrefix(op, "put ") && strings.Contains(op, locations.PackPrefix) {
				c.Errorf("the coordinator writes although two nodes can: %s", op)
			}
			return nil
		}})
		if failed := c.members[0].worker.Totals().Failed; notes.Load() != 2 || failed == 0 {
			c.Errorf("got %d notes and %d failed ranges", notes.Load(), failed)
		}
	})
	inBothFormats(t, 2, func(c *crew) {
		c.members[0].before, c.members[1].before = broken, broken
		c.backUp(c.storage)
	})
}

func TestOnlyTheNodeThatHasLostItsSnapshotIsBlamed(t *testing.T) {
	withCrew(t, 3, false, func(c *crew) {
		const lost = "2"
		c.fail = func(of *adminv1.CutShard) error {
			if of.GetNodeId() == lost {
				return kverr.Unavailable
			}
			return nil
		}
		var blamed atomic.Int32
		c.options.Note = func(format string, _ ...any) {
			if strings.Contains(format, "could not write") {
				blamed.Add(1)
			}
		}
		_, err := writing.Create(c.Context(), c, c.storage, c.options)
		c.wantNoBackup(err)
		if cuts := int32(1 + c.nodes + writing.SpareCuts); blamed.Load() != cuts || !errors.Is(err, kverr.Unavailable) || !strings.Contains(err.Error(), "snapshot of the node at") {
			c.Errorf("%d nodes were blamed, want one for each cut, and the error is %v", blamed.Load(), err)
		}
	})
}

func TestWritersTakeBackTheTasksThatWaitForTheCoordinator(t *testing.T) {
	withCrew(t, 12, false, func(c *crew) {
		c.options.PackBytes = backup.PackBytes // one pack for each range
		recovered := time.Now().Add(10 * time.Second)
		for _, m := range c.members {
			m.before = func(context.Context, string) error {
				if time.Now().Before(recovered) {
					return kverr.Unavailable
				}
				return nil
			}
		}
		var ranges atomic.Int32
		c.backUp(watched{c.storage, func(ctx context.Context, op string) error {
			if !strings.HasPrefix(op, "put "+locations.PackPrefix) {
				return nil
			}
			ranges.Add(1)
			return clock.Sleep(ctx, 3*writing.MinAvoided)
		}})
		if ranges.Load() != writing.FewestRanges {
			c.Errorf("the coordinator has written %d ranges after a short outage, want %d", ranges.Load(), writing.FewestRanges)
		}
	})
}

// A read from a bad disk cannot be interrupted. There are more of them than the node has room for tasks.
func TestWritersWhoseReadsHangAreGivenUp(t *testing.T) {
	withCrew(t, 2, false, func(c *crew) {
		released := make(chan struct{})
		defer close(released)
		c.members[0].read = func(context.Context, []byte, *adminv1.CutShard, []byte) (*adminv1.ReadCutResponse, error) {
			<-released
			return nil, kverr.Closed
		}
		for range writing.FewestRanges {
			c.version++
			ctx, cancel := context.WithTimeout(c.Context(), 5*time.Minute)
			_, err := writing.Create(ctx, c, c.storage, c.options)
			cancel()
			if err != nil {
				c.Fatal(err)
			}
		}
	})
}

func TestASlowLocationOnlyDelaysAWriter(t *testing.T) {
	withCrew(t, 2, false, func(c *crew) {
		c.options.PackBytes = backup.PackBytes
		c.options.Note = c.Errorf
		c.members[0].before = func(ctx context.Context, _ string) error { return clock.Sleep(ctx, 3*writing.WriterSilence) }
		c.backUp(c.storage)
	})
}

func TestALowDiskEndsTheBackupWithItsOwnError(t *testing.T) {
	withCrew(t, 3, false, func(c *crew) {
		var reads atomic.Int32
		c.fail = func(of *adminv1.CutShard) error {
			switch {
			case of.GetShard() != 2 || of.GetFrom() != 0:
				return nil
			case reads.Add(1) == 1:
				return kverr.NoSpace
			}
			return kverr.Unavailable // the node has released the snapshot
		}
		if _, err := writing.Create(c.Context(), c, c.storage, c.options); !errors.Is(err, kverr.NoSpace) {
			c.Errorf("got %v, want the lack of space", err)
		}
	})
}

func TestBS11_NoManifestNamesAPackThatWentElsewhere(t *testing.T) {
	inBothFormats(t, 3, func(c *crew) {
		c.members[1].sees = &directories{all: make(map[string]map[string]storedObject)}
		if !c.backUp(c.storage).Alone {
			c.Error("the coordinator has not written the backup")
		}
	})
}

func TestBS11_ACoordinatorThatMissesItsOwnPacksFails(t *testing.T) {
	inBothFormats(t, 2, func(c *crew) {
		losing := watchedPuts{c.storage, func(name string, data []byte) error {
			if strings.HasPrefix(name, locations.PackPrefix) {
				return nil
			}
			return c.storage.Put(c.Context(), name, data)
		}}
		c.members[0].sees, c.members[1].sees = losing, losing
		_, err := writing.Create(c.Context(), c, losing, c.options)
		if c.wantNoBackup(err); !locations.IsDamage(err) {
			c.Errorf("got %v, want the missing packs", err)
		}
	})
}

func TestBS11_NoManifestNamesAPackThatASlotHasLost(t *testing.T) {
	withCrew(t, 3, true, func(c *crew) {
		var once sync.Once
		c.members[1].sees = watchedPuts{c.storage, func(name string, data []byte) error {
			lost := false
			if strings.HasPrefix(name, backup.SlotPrefix) {
				once.Do(func() { lost = true })
			}
			if lost {
				return nil
			}
			return c.storage.Put(c.Context(), name, data)
		}}
		if c.backUp(c.storage).Alone {
			c.Error("one lost pack has left the backup to the coordinator")
		}
	})
}

func TestBS1_AWriterStartsNothingAfterTheLease(t *testing.T) {
	withCrew(t, 1, false, func(c *crew) {
		expires := time.Now().Add(30 * time.Second)
		c.options.Scheduled = true
		c.options.Writers.Lease = func() (time.Duration, error) {
			if left := time.Until(expires); left > 0 {
				return left, nil
			}
			return 0, errors.New("expired")
		}
		m := c.members[0]
		m.delay = 7 * time.Second
		m.before = func(_ context.Context, op string) error {
			if !time.Now().Before(expires) {
				c.Errorf("%s starts %v after the lease", op, time.Since(expires))
			}
			return nil
		}
		_, err := writing.Create(c.Context(), c, c.storage, c.options)
		if c.wantNoBackup(err); m.puts.Load() == 0 {
			c.Error("the writer never started")
		}
	})
}

func TestBS2_AWriterThatWasGivenUpUsesNoNameOfTheBackup(t *testing.T) {
	withCrew(t, 2, false, func(c *crew) {
		c.options.Scheduled = true
		var pending sync.Map // the writes that may still arrive
		c.members[0].before = func(_ context.Context, op string) error {
			pending.Store(strings.TrimPrefix(op, "put "), true)
			return kverr.Unavailable
		}
		for _, p := range c.backUp(c.storage).Packs() {
			if _, found := pending.Load(p.Name()); found {
				c.Errorf("the backup uses %s", p.Name())
			}
		}
	})
}

func TestTheRateLimitsAllWritersTogetherOrEach(t *testing.T) {
	const nodes, perSecond = 4, 20 << 10
	for _, perNode := range []bool{false, true} {
		withCrew(t, nodes, false, func(c *crew) {
			c.shards, c.shardBytes, c.options.PackBytes = nodes, 0, backup.PackBytes
			clear(c.records)
			for rng := rand.New(rand.NewPCG(1, 2)); len(c.records) < 4000; {
				_ = c.Put(c.Context(), fmt.Sprint(rng.Uint64()), make([]byte, 400), restores.Expiry{}) // it never fails
			}
			c.options.Rate, c.options.RatePerNode = perSecond, perNode
			began := time.Now()
			_, data, _ := c.create(c.T, c.storage, c.options).Totals()
			want := float64(data) / perSecond
			if perNode {
				want /= nodes
			}
			if took := time.Since(began).Seconds(); took < 0.8*want || took > 1.2*want {
				c.Errorf("per node: %v; took %.0f s, want about %.0f", perNode, took, want)
			}
		})
	}
}

func TestWritersYieldOnlyWhileTheyAreOnTime(t *testing.T) {
	for allowed, want := range map[time.Duration]time.Duration{0: 0, time.Minute: time.Minute, 10 * time.Minute: 10 * time.Minute} {
		withCrew(t, 2, false, func(c *crew) {
			c.options.Writers.YieldFor = allowed
			c.members[0].pause = time.Hour
			began := time.Now()
			c.backUp(c.storage)
			if took := time.Since(began); took < want || took > want+5*time.Second {
				c.Errorf("took %v when it could yield for %v", took, allowed)
			}
		})
	}
}

func TestWritersDoNotYieldLongerForATaskThatHasWaited(t *testing.T) {
	const allowed = time.Hour
	for name, failAfter := range map[string]time.Duration{"for room": 0, "for another node": allowed / 2} {
		withCrew(t, 6, false, func(c *crew) {
			c.options.PackBytes, c.options.Writers.YieldFor = backup.PackBytes, allowed
			c.members[0].pause = 24 * time.Hour
			for _, m := range c.members[1:] {
				m.before = func(ctx context.Context, _ string) error {
					_ = clock.Sleep(ctx, failAfter)
					return kverr.Unavailable
				}
			}
			if failAfter > 0 { // two nodes, so that no task waits for room
				c.nodes, c.shards, c.shardBytes = 2, 2, 0
			}
			began := time.Now()
			c.backUp(c.storage)
			if took := time.Since(began); took > allowed+time.Minute {
				c.Errorf("tasks have waited %s, and the backup took %v when it could yield for %v", name, took, allowed)
			}
		})
	}
}

// In the format of large clusters, the coordinator hears of slots but not of their packs.
func TestTheCoordinatorsTrafficDoesNotGrowWithThePacks(t *testing.T) {
	var traffic []int64
	for _, packsPerSlot := range []int{2, 20} {
		withCrew(t, 2, true, func(c *crew) {
			c.options.Scheduled = true
			c.fillSlots(packsPerSlot)
			c.backUp(c.storage)
			c.fillSlots(packsPerSlot)
			c.traffic.Store(0)
			c.backUp(c.storage)
			traffic = append(traffic, c.traffic.Load()/32)
		})
	}
	if t.Logf("bytes per slot: %v", traffic); traffic[1] > traffic[0]*11/10 || traffic[1] > 1500 {
		t.Errorf("the traffic per slot rises from %d to %d bytes", traffic[0], traffic[1])
	}
}

func TestOnlyOldMarkersOfOtherBackupsAreDeleted(t *testing.T) {
	withCrew(t, 1, false, func(c *crew) {
		random := rand.NewChaCha8([32]byte{})
		var markers []string
		for _, wait := range []time.Duration{backup.OrphanAge, time.Hour, 0} {
			marker, err := writing.MarkForWriters(c.Context(), c.storage, random)
			if err != nil {
				c.Fatal(err)
			}
			markers = append(markers, marker)
			time.Sleep(wait)
		}
		writing.UnmarkForWriters(c.Context(), c.storage, markers[2])
		if left, _ := c.storage.List(c.Context(), writing.WriterMarkerPrefix); len(left) != 1 || left[0].Name != markers[1] {
			c.Errorf("%v are left of %v", left, markers)
		}
	})
}
