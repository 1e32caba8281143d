package backup_test

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

// live is a cluster in memory with clients, and all that they have written.
type live struct {
	*client.Client
	t   *testing.T
	rng *rand.Rand
	log []change

	cutting chan struct{} // has a place for one backup at a time; in a bubble nobody may wait for a mutex
	cut     memory        // what it has
}

// change is what a write has left of a key.
type change struct {
	version uint64
	key     string
	value   string
	expires time.Time
	gone    bool
}

func newLive(t *testing.T, opts ...kvtest.Option) *live {
	return &live{t: t, cutting: make(chan struct{}, 1), rng: rand.New(rand.NewPCG(1, 2)), Client: kvtest.NewServer(t, append(opts, kvtest.WithShards(3))...).Client()}
}

func (l *live) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// write does n random things, with pauses.
func (l *live) write(n int) {
	l.t.Helper()
	ctx := l.t.Context()
	for range n {
		time.Sleep(time.Duration(l.rng.IntN(40)) * time.Millisecond)
		w := change{key: fmt.Sprint("k", l.rng.IntN(60))}
		now := l.state(backup.Latest)[w.key]
		switch l.rng.IntN(8) {
		case 0:
			r, err := l.Delete(ctx, w.key)
			l.must(err)
			w.version, w.gone = r.Version, true
		case 1, 2:
			if now.key == "" {
				continue
			}
			ttl := []time.Duration{2 * time.Second, 1000 * time.Hour}[l.rng.IntN(2)]
			r, err := l.Expire(ctx, w.key, ttl)
			if errors.Is(err, client.ErrNotFound) {
				continue
			}
			l.must(err)
			w.version, w.value, w.expires = r.Version, now.value, time.Now().Add(ttl)
		case 3:
			r, err := l.Persist(ctx, w.key)
			if errors.Is(err, client.ErrNotFound) {
				continue
			}
			l.must(err)
			w.version, w.value = r.Version, now.value
		case 4:
			w.value, w.expires = fmt.Sprint("short ", l.rng.Uint64()), time.Now().Add(time.Second)
			r, err := l.Put(ctx, w.key, []byte(w.value), client.WithTTL(time.Second))
			l.must(err)
			w.version = r.Version
		default:
			w.value = fmt.Sprint("value ", l.rng.Uint64())
			r, err := l.Put(ctx, w.key, []byte(w.value))
			l.must(err)
			w.version = r.Version
		}
		l.log = append(l.log, w)
	}
}

// state is what there was at a time and is not due by now.
func (l *live) state(at time.Time) map[string]change {
	all := make(map[string]change)
	for _, w := range l.log {
		if w.version <= uint64(at.UnixMicro()) {
			all[w.key] = w
		}
	}
	for key, w := range all {
		if w.gone || !w.expires.IsZero() && !w.expires.After(time.Now()) {
			delete(all, key)
		}
	}
	return all
}

// Cut implements Cluster.
func (l *live) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	l.cutting <- struct{}{}
	l.cut.cut = nil
	var report client.ScanReport
	for item, err := range l.Scan(ctx, client.All(), client.BySlot(), client.WithReport(&report)) {
		if err != nil {
			<-l.cutting
			return nil, err
		}
		r := &adminv1.CutRecord{Key: []byte(item.Key), Value: item.Value, Version: item.Version}
		if !item.Expires.IsZero() {
			r.Expires = uint64(item.Expires.UnixMicro())
		}
		l.cut.cut = append(l.cut.cut, r)
	}
	c := &adminv1.CreateCutResponse{Cut: []byte("cut"), ClusterId: "c", UnixUs: uint64(time.Now().UnixMicro())}
	for arc, version := range report.Token().Versions() {
		c.Shards = append(c.Shards, &adminv1.CutShard{Shard: uint64(len(c.Shards) + 2), From: uint32(arc.From), To: uint32(arc.To), Version: version, NodeId: "n"})
	}
	return c, nil
}

// Read implements Cluster.
func (l *live) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	return l.cut.Read(ctx, cut, of, after)
}

// End implements Cluster.
func (*live) Release(context.Context, []byte, *adminv1.CutShard) {}

func (l *live) End([]byte) { <-l.cutting }

// follow runs until the returned function is called, which says how it ended.
func (l *live) follow(to locations.Storage, o recording.FollowOptions) (end func() error) {
	ctx, cancel := context.WithCancel(l.t.Context())
	done := make(chan error, 1)
	o.ClusterID, o.Every, o.Now = "c", cmp.Or(o.Every, 2*time.Second), time.Now
	if o.Note == nil {
		o.Note = l.t.Logf
	}
	go func() { done <- recording.Follow(ctx, l, l, to, o) }()
	return func() error { cancel(); return <-done }
}

func segmentsIn(t *testing.T, from locations.Storage) ([]*backup.Segment, error) {
	c, err := backup.OpenCatalog(t.Context(), from)
	return c.History("c").Segments, err
}

// past restores a time, and compares it with what was written.
func (l *live) past(from locations.Storage, keys backup.Keys, at time.Time) error {
	l.t.Helper()
	m, err := backup.Find(l.t.Context(), from, "")
	if err != nil {
		return err
	}
	p, err := backup.FindPast(l.t.Context(), from, m, at)
	if err != nil {
		return err
	}
	got, want := newMemory(1), l.state(at)
	if _, err := restores.Restore(l.t.Context(), p, from, keys, got, restores.RestoreOptions{}); err != nil {
		return err
	}
	for key, w := range want {
		r := got.records[key]
		if string(r.GetValue()) != w.value {
			l.t.Fatalf("at %s %s is %q instead of %q", at, key, r.GetValue(), w.value)
		}
		if (r.GetExpires() == 0) != w.expires.IsZero() || r.GetExpires() != 0 && time.UnixMicro(int64(r.GetExpires())).Sub(w.expires).Abs() > time.Second {
			l.t.Fatalf("at %s the deadline of %s is %d instead of %s", at, key, r.GetExpires(), w.expires)
		}
	}
	if len(got.records) != len(want) {
		l.t.Fatalf("at %s there are %d keys instead of %d", at, len(got.records), len(want))
	}
	return nil
}

// A cluster is restored as it was at 1,000 random times, through ends of every kind, and whether it is encrypted or not.
func TestAnyTimeCanBeRestored(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	synctest.Test(t, func(t *testing.T) {
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		identity, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		l, dir := newLive(t), locations.Dir(t.TempDir())
		l.write(50)
		var began time.Time
		for life := range 6 {
			storage := &breaking{Storage: dir, left: 1 << 30}
			end := l.follow(storage, recording.FollowOptions{Options: writing.Options{ToKey: identity.Recipient().String()}})
			l.write(100)
			if life == 0 {
				began = time.Now()
			}
			l.write(100)
			if life == 3 {
				_, err := writing.Create(t.Context(), l, dir, writing.Options{ToKey: identity.Recipient().String()}) // as somebody does each night
				l.must(err)
			}
			if life%2 == 1 { // as by kill -9
				storage.breakOff()
				l.write(100)
				if err := end(); !errors.Is(err, errBroken) {
					t.Fatalf("it ended with %v", err)
				}
				continue
			}
			if err := end(); err != nil {
				t.Fatal(err)
			}
			l.write(20)
		}
		l.must(l.follow(dir, recording.FollowOptions{})())
		l.must(l.past(dir, backup.Keys{identity}, backup.Latest))
		last := time.Now().Add(-backup.ClocksApart)
		for range testtier.Pick(t, 0, 200, 1000) {
			at := began.Add(time.Duration(l.rng.Int64N(int64(last.Sub(began))))).Truncate(time.Microsecond)
			l.must(l.past(dir, backup.Keys{identity}, at))
		}
	})
}

var errBroken = errors.New("broken")

// breaking is a storage to which nothing can be written any more from some time on.
type breaking struct {
	locations.Storage
	mu   sync.Mutex
	left int
}

func (b *breaking) breakOff() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.left = 1
}

func (b *breaking) Put(ctx context.Context, name string, data []byte) error {
	b.mu.Lock()
	b.left--
	broken := b.left < 0
	b.mu.Unlock()
	if broken {
		return errBroken
	}
	return b.Storage.Put(ctx, name, data)
}

// Changes that the nodes have forgotten are lost, which is told. A backup fills the gap, and whoever wants a time
// in it hears which ones there are.
func TestAGapInTheChangesIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dir := newLive(t, kvtest.WithWatchHistory(50)), locations.Dir(t.TempDir())
		end := l.follow(dir, recording.FollowOptions{})
		l.write(100)
		l.must(end())
		l.write(200)
		within := time.Now()
		time.Sleep(time.Minute)
		told := make(chan string, 10)
		end = l.follow(dir, recording.FollowOptions{Options: writing.Options{Note: func(format string, args ...any) { told <- fmt.Sprintf(format, args...) }}})
		if note := <-told; !strings.Contains(note, "recording resumes from a new backup") {
			t.Error(note)
		}
		if note := <-told; !strings.Contains(note, "created backup") {
			t.Error(note)
		}
		l.write(100)
		l.must(end())
		gap := (*backup.GapError)(nil)
		if err := l.past(dir, nil, within); !errors.As(err, &gap) || gap.Before.IsZero() || gap.After.IsZero() {
			t.Fatalf("%+v", err)
		}
		l.must(l.past(dir, nil, gap.Before))
		l.must(l.past(dir, nil, gap.After))
		l.must(l.past(dir, nil, backup.Latest))
		if err := l.past(dir, nil, gap.Before.Add(time.Microsecond)); err == nil {
			t.Error("a later time than the nearest one can be had")
		}
	})
}

// Whatever object is missing, cut short or has another byte, nobody gets anything else than there was.
func TestDamagedChangesAreNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dir := newLive(t), t.TempDir()
		end := l.follow(locations.Dir(dir), recording.FollowOptions{})
		l.write(500)
		l.must(end())
		m, err := backup.Find(t.Context(), locations.Dir(dir), "")
		l.must(err)
		_, until, err := backup.Followed(t.Context(), locations.Dir(dir), m)
		l.must(err)
		segments, err := segmentsIn(t, locations.Dir(dir))
		l.must(err)
		changes := 0
		err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			i := slices.IndexFunc(segments, func(s *backup.Segment) bool { return strings.Contains(path, s.ID) })
			if i >= 0 && (len(segments[i].Packs) == 0 || segments[i].Before(m)) {
				return nil // nobody needs it
			}
			if i >= 0 {
				changes++
			}
			whole, err := os.ReadFile(path)
			l.must(err)
			flipped := slices.Clone(whole)
			flipped[len(flipped)/2] ^= 1
			for what, damaged := range map[string][]byte{"removed": nil, "cut": whole[:len(whole)-1], "flipped": flipped} {
				l.must(os.Remove(path))
				if damaged != nil {
					l.must(os.WriteFile(path, damaged, 0o600))
				}
				if err := l.past(locations.Dir(dir), nil, until); err == nil {
					t.Errorf("%s was %s, and the last time can be restored", path, what)
				}
				found, left := error(nil), until
				if m, err := backup.Find(t.Context(), locations.Dir(dir), ""); err != nil {
					found = err
				} else if p, until, err := backup.Followed(t.Context(), locations.Dir(dir), m); err != nil {
					found = err
				} else {
					found, left = p.Verify(t.Context(), locations.Dir(dir), true, func(int) {}), until
				}
				if found == nil && !left.Before(until) {
					t.Errorf("%s was %s, and verify finds nothing", path, what)
				}
				l.must(os.WriteFile(path, whole, 0o600))
			}
			return nil
		})
		if err != nil || changes < 3 {
			t.Fatalf("%d segments, %v", changes, err)
		}
		l.must(l.past(locations.Dir(dir), nil, until))
	})
}

// Changes go with the backup that they follow. Those of the others stay.
func TestPruneRemovesChangesWithTheirBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dir := newLive(t), locations.Dir(t.TempDir())
		var times []time.Time // one for each day
		for range 4 {
			end := l.follow(dir, recording.FollowOptions{})
			l.write(100)
			times = append(times, time.Now())
			l.write(100)
			_, err := writing.Create(t.Context(), l, dir, writing.Options{})
			l.must(err)
			l.write(100)
			l.must(end())
			time.Sleep(23 * time.Hour)
		}
		for _, at := range times {
			l.must(l.past(dir, nil, at))
		}
		before, err := segmentsIn(t, dir)
		l.must(err)
		for range 2 { // again changes nothing
			_, err := backup.Prune(t.Context(), dir, backup.Keep{Days: 2}, false)
			l.must(err)
		}
		after, err := segmentsIn(t, dir)
		l.must(err)
		if len(after) >= len(before) {
			t.Errorf("%d segments of %d are left", len(after), len(before))
		}
		for day, at := range times {
			err := l.past(dir, nil, at)
			if gap := (*backup.GapError)(nil); day < 3 && !errors.As(err, &gap) || day == 3 && err != nil {
				t.Errorf("day %d: %v", day, err)
			}
		}
		l.must(l.past(dir, nil, backup.Latest))
		ids, err := backup.IDs(t.Context(), dir)
		l.must(err)
		for _, id := range ids {
			m, err := backup.Load(t.Context(), dir, id)
			l.must(err)
			if _, _, err := backup.Followed(t.Context(), dir, m); err != nil {
				t.Errorf("what was pruned passes for damage: %v", err)
			}
		}

		// Who follows goes on from the last change, though the last backup has it and everything before.
		_, err = writing.Create(t.Context(), l, dir, writing.Options{})
		l.must(err)
		_, err = backup.Prune(t.Context(), dir, backup.Keep{}, false)
		l.must(err)
		l.write(100)
		within := time.Now()
		l.must(l.follow(dir, recording.FollowOptions{Options: writing.Options{Note: func(format string, args ...any) { t.Errorf(format, args...) }}})())
		time.Sleep(time.Minute)
		l.must(l.follow(dir, recording.FollowOptions{})())
		l.must(l.past(dir, nil, within))
	})
}

// Changes wait in memory for a while, but not many.
func TestP9_ChangesInMemoryAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dir := newLive(t), locations.Dir(t.TempDir())
		end := l.follow(dir, recording.FollowOptions{Every: 24 * time.Hour})
		time.Sleep(time.Minute)
		value := make([]byte, 200<<10)
		for i := range 100 {
			_, err := l.Put(t.Context(), fmt.Sprint("k", i), value)
			l.must(err)
			time.Sleep(time.Second)
		}
		segments, err := segmentsIn(t, dir)
		l.must(err)
		full := 0
		for _, s := range segments {
			for _, p := range s.Packs {
				if full++; p.Data > backup.SegmentBytes+int64(len(value)) {
					t.Errorf("%d bytes were in memory", p.Data)
				}
			}
		}
		if full < 4 {
			t.Errorf("%d segments were written of 20 MB", full)
		}
		l.must(end())
	})
}

// The nodes retain only 50 changes here, so Follow has to keep receiving while it uploads.
func TestABurstDuringASlowUploadLeavesNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, storage := newLive(t, kvtest.WithWatchHistory(50)), newObjects()
		end := l.follow(slow{storage}, recording.FollowOptions{})
		time.Sleep(time.Minute)
		for range 400 {
			_, err := l.Put(t.Context(), "k", make([]byte, 100_000))
			l.must(err)
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		l.must(end())
		if ids, err := backup.IDs(t.Context(), storage); err != nil || len(ids) != 1 {
			t.Errorf("a gap needed another backup: %v, %v", ids, err)
		}
	})
}

// Two who follow at once make segments that overlap. That harms nobody.
func TestTwoFollowAtOnce(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	synctest.Test(t, func(t *testing.T) {
		l, dir := newLive(t), locations.Dir(t.TempDir())
		ends := []func() error{l.follow(dir, recording.FollowOptions{}), l.follow(slow{dir}, recording.FollowOptions{Every: 3 * time.Second})}
		l.write(100)
		began := time.Now()
		l.write(500)
		last := time.Now().Add(-backup.ClocksApart)
		for _, end := range ends {
			l.must(end())
		}
		for range 200 {
			l.must(l.past(dir, nil, began.Add(time.Duration(l.rng.Int64N(int64(last.Sub(began)))))))
		}
		l.must(l.past(dir, nil, backup.Latest))
	})
}

// slow is a storage that takes its time.
type slow struct{ locations.Storage }

func (s slow) Put(ctx context.Context, name string, data []byte) error {
	time.Sleep(300 * time.Millisecond)
	return s.Storage.Put(ctx, name, data)
}

// What was acknowledged before the end is written, though it was still under way.
func TestFollowEndsWithEverythingWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dir := newLive(t), locations.Dir(t.TempDir())
		for i := range 20 {
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() {
				done <- recording.Follow(ctx, l, late{l}, dir, recording.FollowOptions{ClusterID: "c", Every: time.Second, Now: time.Now, Options: writing.Options{Note: t.Logf}})
			}()
			l.write(50)
			time.Sleep(time.Duration(i) * 100 * time.Millisecond)
			l.write(1)
			cancel()
			l.must(<-done)
			l.must(l.past(dir, nil, backup.Latest))
		}
	})
}

// late is a cluster whose changes arrive half a second later.
type late struct{ *live }

func (l late) Watch(ctx context.Context, keys client.Keys, opts ...client.WatchOption) iter.Seq2[client.Changes, error] {
	if len(opts) == 1 { // it only wants to know where the changes are
		return l.live.Watch(ctx, keys, opts...)
	}
	type arrival struct {
		at  time.Time
		ch  client.Changes
		err error
	}
	return func(yield func(client.Changes, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		way := make(chan arrival, 1000)
		go func() {
			defer close(way)
			for ch, err := range l.live.Watch(ctx, keys, opts...) {
				way <- arrival{time.Now().Add(500 * time.Millisecond), ch, err}
			}
		}()
		for a := range way {
			time.Sleep(time.Until(a.at))
			if !yield(a.ch, a.err) {
				return
			}
		}
	}
}

// twoShards is a cluster whose shards are at versions of their own.
type twoShards struct {
	*memory
	versions [2]uint64
}

func (c twoShards) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	cut, err := c.memory.Cut(ctx)
	for i, s := range cut.GetShards() {
		s.Version = c.versions[i]
	}
	return cut, err
}

// token is the text of a position in two shards, as package client describes it.
func token(t *testing.T, versions [2]uint64) client.Token { return tokenOf(t, versions[:]) }

// tokenOf returns a position in slot ranges of equal size.
func tokenOf(t *testing.T, versions []uint64) client.Token {
	b := []byte{1, 1, 1, 'c', byte(len(versions))}
	for _, v := range versions {
		b = binary.AppendUvarint(binary.AppendUvarint(append(b, 0), uint64(shardmap.Slots/len(versions))), v)
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	parsed, err := client.ParseToken(base64.RawURLEncoding.EncodeToString(b))
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

// Whoever followed was behind in one shard when it was killed, and a backup was made after that. What the backup has of
// that shard is newer, and stays.
func TestChangesBeforeTheBackupAreNotRepeated(t *testing.T) {
	dir, m, keys := locations.Dir(t.TempDir()), newMemory(2), [2]string{}
	for i := 0; keys[0] == "" || keys[1] == ""; i++ {
		key := fmt.Sprint("k", i)
		keys[int(shardmap.SlotOf([]byte(key)))/(shardmap.Slots/2)] = key
	}
	for _, key := range keys {
		_ = m.Put(t.Context(), key, []byte("of the backup"), restores.Expiry{}) // it never fails
	}
	if _, err := writing.Create(t.Context(), twoShards{m, [2]uint64{90, 60}}, dir, writing.Options{}); err != nil {
		t.Fatal(err)
	}
	f, err := recording.NewManual(dir, "c", token(t, [2]uint64{40, 40}), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for i, version := range []uint64{100, 50} {
		ch := client.Changes{Kind: client.ChangeSet, Version: version, Events: []client.Event{{Type: client.EventPut, Key: keys[i], Value: []byte("of the changes")}}}
		ch.Token = token(t, [2]uint64{100, 50})
		if err := f.Take(t.Context(), ch); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.Write(t.Context(), time.Time{}); err != nil {
		t.Fatal(err)
	}
	b, err := backup.Find(t.Context(), dir, "")
	if err != nil {
		t.Fatal(err)
	}
	p, err := backup.FindPast(t.Context(), dir, b, backup.Latest)
	if err != nil {
		t.Fatal(err)
	}
	got := newMemory(1)
	if _, err := restores.Restore(t.Context(), p, dir, nil, got, restores.RestoreOptions{}); err != nil {
		t.Fatal(err)
	}
	if a, b := string(got.records[keys[0]].GetValue()), string(got.records[keys[1]].GetValue()); a != "of the changes" || b != "of the backup" {
		t.Errorf("%s, %s", a, b)
	}
}

// fastClock is a cluster whose backups get their time from a clock that is ahead.
type fastClock struct {
	writing.Cluster
	ahead time.Duration
}

func (c fastClock) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	cut, err := c.Cluster.Cut(ctx)
	if err == nil {
		cut.UnixUs += uint64(c.ahead.Microseconds())
	}
	return cut, err
}

func TestAnEarlierBackupWithALaterTimeDoesNotHideARecording(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		_, err := writing.Create(w.Context(), fastClock{w.cluster, 10 * time.Minute}, w.store, writing.Options{})
		w.must(err)
		w.write(1)
		w.follow(writing.Options{})
		w.pass(10 * time.Minute)
		w.record()
		at := time.Now()
		w.record()
		w.restores(at, nil)
	})
}

// uncut is a cluster that lets no backup begin.
type uncut struct {
	writing.Cluster
	why error
}

// Cut implements Cluster.
func (u uncut) Cut(context.Context) (*adminv1.CreateCutResponse, error) { return nil, u.why }

// A backup that is refused ends Follow; one that fails otherwise is tried again.
func TestFollowEndsWithARefusal(t *testing.T) {
	for kind, ends := range map[kverr.Kind]bool{kverr.Denied: true, kverr.Unauthenticated: true, kverr.Unavailable: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*recording.TryAgain)
			defer cancel()
			err := recording.Follow(ctx, uncut{why: kverr.New(kind, "no")}, newLive(t), locations.Dir(t.TempDir()),
				recording.FollowOptions{ClusterID: "c", Every: time.Minute, Options: writing.Options{Note: t.Logf}, Now: time.Now})
			if byItself := ctx.Err() == nil; byItself != ends || errors.Is(err, kind) != ends {
				t.Errorf("%v: it ended with %v; by itself: %v", kind, err, byItself)
			}
		})
	}
}
