package backup_test

import (
	"context"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/shardmap"
)

// journal is a Cluster and a feed with two shards. It knows its state at every past time.
type journal struct {
	cutting    chan struct{} // one cut at a time
	committing chan struct{} // excludes cuts while transactions are partly applied
	cut        memory
	lead       time.Duration // of new versions over the clock

	mu        sync.Mutex
	log       []client.Changes // the first entry only has the initial position
	versions  [2]uint64
	forgotten int           // watches cannot resume from earlier entries
	grown     chan struct{} // closed at each write
}

// state returns what a restore of a time must contain.
func (j *journal) state(at time.Time) map[string]*adminv1.CutRecord {
	return wholeState(j.log[1:], func(ch client.Changes) bool { return ch.Version <= uint64(at.UnixMicro()) })
}

var journalAccess = &adminv1.AccessTable{Users: []*adminv1.AccessUser{{Name: "secret-user"}}}

func (j *journal) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	j.cutting <- struct{}{}
	j.committing <- struct{}{}
	defer func() { <-j.committing }()
	time.Sleep(time.Millisecond) // the resolution of backup ids
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cut.records = j.state(backup.Latest)
	cut, err := twoShards{&j.cut, j.versions}.Cut(ctx)
	if err == nil {
		cut.Access, err = proto.Marshal(journalAccess)
	}
	return cut, err
}

func (j *journal) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	return j.cut.Read(ctx, cut, of, after)
}

func (*journal) Release(context.Context, []byte, *adminv1.CutShard) {}

func (j *journal) End([]byte) { <-j.cutting }

func (j *journal) Head(context.Context) (client.Token, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.log[len(j.log)-1].Token, nil
}

func (j *journal) Confirm(_ context.Context, _ string, id backup.ChangeID) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.ContainsFunc(j.log, func(ch client.Changes) bool { return ch.Version == id.Version }) {
		return recording.ErrRolledBack
	}
	return nil
}

func (j *journal) Changes(ctx context.Context, after client.Token) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		if after.IsZero() {
			after, _ = j.Head(ctx) // it never fails
			if !yield(client.Changes{Kind: client.Progress, Token: after}, nil) {
				return
			}
		}
		for ctx.Err() == nil {
			j.mu.Lock()
			log, forgotten, grown := j.log, j.forgotten, j.grown
			j.mu.Unlock()
			at := backup.PositionOf(after)
			i := slices.IndexFunc(log, func(ch client.Changes) bool { return ch.Version == max(at[0].Version, at[len(at)-1].Version) })
			if i < forgotten {
				yield(client.Changes{}, client.ErrCompacted)
				return
			}
			for _, ch := range log[i+1:] {
				if after = ch.Token; !yield(ch, nil) {
					return
				}
			}
			select {
			case <-grown:
			case <-ctx.Done():
			}
		}
	}
}

// shuffled is a Storage that lists in random order and can archive objects.
type shuffled struct {
	mu       sync.Mutex
	rng      *rand.Rand
	all      map[string]*storedObject
	noDelete bool
}

type storedObject struct {
	locations.Object
	data []byte
}

func (s *shuffled) Put(_ context.Context, name string, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[name] = &storedObject{locations.Object{Name: name, Bytes: int64(len(data)), Modified: time.Now()}, data}
	return nil
}

func (s *shuffled) Get(_ context.Context, name string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch o := s.all[name]; {
	case o == nil:
		return nil, fs.ErrNotExist
	case o.Archived:
		return nil, &locations.DamagedError{Object: name, What: "is archived"}
	default:
		return o.data, nil
	}
}

func (s *shuffled) List(_ context.Context, prefix string) (found []locations.Object, _ error) {
	s.each(prefix, func(o *storedObject) {
		found = slices.Insert(found, s.rng.IntN(len(found)+1), o.Object)
	})
	return found, nil
}

func (s *shuffled) Delete(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.noDelete {
		return fs.ErrPermission
	}
	delete(s.all, name)
	return nil
}

// each visits the objects with a prefix in order. fn may change or remove them.
func (s *shuffled) each(prefix string, fn func(*storedObject)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.all)) {
		if strings.HasPrefix(name, prefix) {
			fn(s.all[name])
		}
	}
}

func (s *shuffled) count(prefix string) (n int) {
	s.each(prefix, func(*storedObject) { n++ })
	return n
}

func (s *shuffled) lose(o *storedObject) { delete(s.all, o.Name) }
func archive(o *storedObject)            { o.Archived = true }
func truncate(o *storedObject)           { o.data, o.Bytes = o.data[:o.Bytes/2], o.Bytes/2 }
func corrupt(o *storedObject)            { o.data = make([]byte, o.Bytes) }

// world is a cluster, its backup location and their operator, in virtual time.
type world struct {
	*testing.T
	rng     *rand.Rand
	cluster *journal
	store   *shuffled
	keys    map[string]backup.Keys // by public key
	stop    func() error           // ends Follow; nil if it is not running

	mu    sync.Mutex
	notes strings.Builder
}

// worldEvery is the write interval of Follow. It is long so that days pass quickly.
const worldEvery = 6 * time.Hour

func inWorld(t *testing.T, seed uint64, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			T: t, rng: rand.New(rand.NewPCG(seed, 1)), keys: make(map[string]backup.Keys),
			store: &shuffled{rng: rand.New(rand.NewPCG(seed, 2)), all: make(map[string]*storedObject)},
			cluster: &journal{
				cutting: make(chan struct{}, 1), committing: make(chan struct{}, 1),
				cut: memory{id: "c", shards: 2}, grown: make(chan struct{}),
				log: []client.Changes{{Token: token(t, [2]uint64{})}},
			},
		}
		defer func() {
			if w.stop != nil {
				w.must(w.stop())
			}
		}()
		w.write(5)
		test(w)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fmt.Fprintf(&w.notes, format+"\n", args...)
}

func (w *world) noted() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.notes.String()
}

// pass lets some time go by, and a minute more for background work to finish.
func (w *world) pass(d time.Duration) {
	time.Sleep(d + time.Minute)
	synctest.Wait()
}

// write makes n random changes, the last of which is a put.
func (w *world) write(n int) {
	for ; n > 0; n-- {
		e := client.Event{Type: client.EventDelete, Key: fmt.Sprint("k", w.rng.IntN(8))}
		if n == 1 || w.rng.IntN(3) > 0 {
			e.Type, e.Value = client.EventPut, fmt.Append(nil, "secret", w.rng.Uint32())
		}
		w.apply(client.Changes{Events: []client.Event{e}})
	}
	w.pass(0)
}

// transact applies the parts of two transactions on two keys each, in random order.
func (w *world) transact() {
	var parts []client.Changes
	for range 2 {
		id := newTxnID(w.rng)
		for _, key := range w.rng.Perm(8)[:2] {
			e := client.Event{Type: client.EventPut, Key: fmt.Sprint("k", key), Value: fmt.Append(nil, "secret", w.rng.Uint32())}
			parts = append(parts, client.Changes{Events: []client.Event{e}, TxnID: id, TxnSlots: 2})
		}
	}
	w.cluster.committing <- struct{}{}
	for _, i := range w.rng.Perm(len(parts)) {
		w.apply(parts[i])
	}
	<-w.cluster.committing
	w.pass(0)
}

// apply adds a change of one key to the journal.
func (w *world) apply(ch client.Changes) {
	w.pass(0)
	j := w.cluster
	j.mu.Lock()
	defer j.mu.Unlock()
	ch.Kind, ch.Version = client.ChangeSet, uint64(time.Now().Add(j.lead).UnixMicro())+1 // after a cut of this instant
	j.versions[shardmap.SlotOf([]byte(ch.Events[0].Key))/(shardmap.Slots/2)] = ch.Version
	ch.Token = token(w.T, j.versions)
	j.log = append(j.log, ch)
	close(j.grown)
	j.grown = make(chan struct{})
}

// newKey returns a new public key.
func (w *world) newKey() string {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	key, err := age.GenerateX25519Identity()
	w.must(err)
	w.keys[key.Recipient().String()] = backup.Keys{key}
	return key.Recipient().String()
}

func (w *world) create(o writing.Options) *backup.Manifest {
	w.Helper()
	return w.createWhile(o, func() {})
}

// createWhile calls meanwhile between the cut and the upload of the manifest.
func (w *world) createWhile(o writing.Options, meanwhile func()) *backup.Manifest {
	w.Helper()
	o.Note = w.note
	made, err := writing.Create(w.Context(), w.cluster, watchedPuts{w.store, func(name string, data []byte) error {
		if strings.HasPrefix(name, locations.ManifestPrefix) {
			meanwhile()
		}
		return w.store.Put(w.Context(), name, data)
	}}, o)
	w.must(err)
	w.pass(0)
	return made.Manifest
}

func (w *world) follow(o writing.Options) {
	ctx, cancel := context.WithCancel(w.Context())
	done := make(chan error, 1)
	o.Note = w.note
	go func() {
		done <- recording.FollowFeed(ctx, w.cluster, w.cluster, w.store, recording.FollowOptions{Options: o, ClusterID: "c", Every: worldEvery, Now: time.Now})
	}()
	w.stop = func() error { w.stop = nil; cancel(); return <-done }
	w.pass(0)
}

// record makes some changes and waits until Follow, if it runs, has written them.
func (w *world) record() {
	w.write(2)
	w.pass(worldEvery)
}

func (w *world) prune(keep backup.Keep) *backup.Pruned {
	w.Helper()
	done, err := backup.Prune(w.Context(), w.store, keep, false)
	w.must(err)
	return done
}

func (w *world) list() []backup.Entry {
	w.Helper()
	c, err := backup.OpenCatalog(w.Context(), w.store)
	w.must(err)
	return c.Entries()
}

func (w *world) find(at time.Time) (*backup.Past, error) {
	return backup.FindPast(w.Context(), w.store, &backup.Manifest{ClusterID: "c"}, at)
}

// restores checks that a time is restored correctly with the given keys.
func (w *world) restores(at time.Time, keys backup.Keys) {
	w.Helper()
	p, err := w.find(at)
	w.must(err)
	w.yields(p, at, keys)
}

func (w *world) yields(p *backup.Past, at time.Time, keys backup.Keys) {
	w.Helper()
	got := newMemory(1)
	_, err := restores.Restore(w.Context(), p, w.store, keys, got, restores.RestoreOptions{})
	w.must(err)
	same(w.T, got, &memory{records: w.cluster.state(at)})
}
