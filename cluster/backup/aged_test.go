package backup_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file generates the location that a schedule leaves after some time.

// agedSchedule is a way to write backups and changes.
type agedSchedule struct {
	every, changesEvery, keep time.Duration
	byKvctl                   bool // with backup create and backup follow
}

// manualSchedules are those of docs/operate/backup.md and disaster-recovery.md.
var manualSchedules = map[string]agedSchedule{
	"hourly":  {every: time.Hour, changesEvery: time.Minute, keep: 30 * day},
	"daily":   {every: day, changesEvery: time.Minute, keep: 30 * day},
	"follow":  {every: day, changesEvery: time.Minute, keep: 7 * day, byKvctl: true},
	"standby": {every: 6 * time.Hour, changesEvery: time.Second, keep: 12 * time.Hour},
}

// usage is the work that a location has done.
type usage struct {
	manifests, segments, packs int // read
	examined                   int // objects that listings have returned
	names                      int // entries of directories that were read
}

// agedStore is a Storage in memory that counts its work as a directory would have it.
type agedStore struct {
	roundTrip time.Duration // of each request, in virtual time
	now       func() time.Time

	mu   sync.Mutex
	dirs map[string]map[string]storedObject
	used usage
}

func newAgedStore() *agedStore {
	return &agedStore{now: time.Now, dirs: make(map[string]map[string]storedObject)}
}

func prefixOf(name string) string { return name[:strings.LastIndex(name, "/")+1] }

// request waits for the store, and locks it until the returned function is called.
func (s *agedStore) request() (done func()) {
	time.Sleep(s.roundTrip)
	s.mu.Lock()
	return s.mu.Unlock
}

func (s *agedStore) Put(_ context.Context, name string, data []byte) error {
	defer s.request()()
	if s.dirs[prefixOf(name)] == nil {
		s.dirs[prefixOf(name)] = make(map[string]storedObject)
	}
	s.dirs[prefixOf(name)][name] = storedObject{locations.Object{Name: name, Bytes: int64(len(data)), Modified: s.now()}, data}
	return nil
}

func (s *agedStore) Get(_ context.Context, name string) ([]byte, error) {
	defer s.request()()
	switch prefixOf(name) {
	case locations.ManifestPrefix:
		s.used.manifests++
	case locations.SegmentPrefix:
		s.used.segments++
	case locations.PackPrefix:
		s.used.packs++
	}
	o, found := s.dirs[prefixOf(name)][name]
	if !found {
		return nil, fs.ErrNotExist
	}
	return o.data, nil
}

func (s *agedStore) Delete(_ context.Context, name string) error {
	defer s.request()()
	delete(s.dirs[prefixOf(name)], name)
	return nil
}

func (s *agedStore) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	return s.ListPart(ctx, prefix, locations.Part{})
}

func (s *agedStore) ListPart(_ context.Context, prefix string, part locations.Part) (found []locations.Object, _ error) {
	defer s.request()()
	for name, o := range s.dirs[prefix] {
		if part.Has(name) {
			found = append(found, o.Object)
		}
	}
	if part.Names == nil {
		s.used.names += len(s.dirs[prefix])
	}
	s.used.examined += len(found)
	return found, nil
}

// take returns the work since its last call.
func (s *agedStore) take() (used usage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	used, s.used = s.used, usage{}
	return used
}

func (s *agedStore) count(prefix string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.dirs[prefix])
}

// saveTo writes the objects to a directory, with their times.
func (s *agedStore) saveTo(dir string) error {
	for prefix, objects := range s.dirs {
		if err := os.MkdirAll(filepath.Join(dir, prefix), 0o700); err != nil {
			return err
		}
		for name, o := range objects {
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, o.data, 0o600); err != nil {
				return err
			}
			if err := os.Chtimes(path, o.Modified, o.Modified); err != nil {
				return err
			}
		}
	}
	return nil
}

// aging is a cluster whose schedule writes to a location. Each shard has one key, whose value is its version.
// In each interval, the next writesPerSegment shards get a write.
type aging struct {
	testing.TB
	agedSchedule
	store   *agedStore
	cluster string
	z       *zstd.Encoder
	keys    []string

	now      time.Time
	versions []uint64
	turn     int
	last     backup.Segment   // of the recording
	earlier  []backup.Segment // the few before it
	backedUp time.Time

	// Faults change these.
	trouble   *trouble
	skew      time.Duration // of the writer's clock
	lead      time.Duration // of the versions
	unagreed  bool
	timeline  int
	site      backup.SiteInfo
	idleUntil time.Time
}

const writesPerSegment = 3

// newAging returns a cluster with an empty recording that begins at some time.
func newAging(t testing.TB, store *agedStore, cluster string, schedule agedSchedule, shards int, begin time.Time) *aging {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		t.Fatal(err)
	}
	a := &aging{TB: t, agedSchedule: schedule, store: store, cluster: cluster, z: z, now: begin.UTC().Truncate(time.Millisecond)}
	a.keys, a.versions = make([]string, shards), make([]uint64, shards)
	for i, found := 0, 0; found < shards; i++ {
		key := fmt.Sprint("k", i)
		slot := shardmap.SlotOf([]byte(key))
		shard := int(slot) * shards / shardmap.Slots
		if a.keys[shard] == "" && a.arc(shard).Contains(slot) {
			a.keys[shard], a.versions[shard] = key, uint64(a.now.Add(-time.Second).UnixMicro())-uint64(shard)
			found++
		}
	}
	return a
}

// agedLocation returns the location of a schedule that has run for some time, until now.
func agedLocation(t testing.TB, schedule agedSchedule, age time.Duration, shards int) *aging {
	a := newAging(t, newAgedStore(), "c", schedule, shards, time.Now().Add(-age))
	a.runFor(age)
	return a
}

func (a *aging) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a *aging) arc(shard int) shardmap.Arc {
	n := len(a.keys)
	return shardmap.Arc{From: shardmap.Slot(shard * shardmap.Slots / n), To: shardmap.Slot((shard + 1) * shardmap.Slots / n)}
}

func (a *aging) token() client.Token {
	versions := make(map[shardmap.Arc]uint64)
	for shard, version := range a.versions {
		versions[a.arc(shard)] = version
	}
	return clienthooks.Position(a.cluster, versions).(client.Token)
}

func (a *aging) runFor(d time.Duration) {
	a.store.now = func() time.Time { return a.now.Add(20 * time.Millisecond) }
	defer func() { a.store.now = time.Now }()
	for end := a.now.Add(d); a.now.Add(a.changesEvery).Before(end); {
		a.now = a.now.Add(a.changesEvery)
		a.trouble.strike(a)
		a.record()
		if a.now.Sub(a.backedUp) >= a.every {
			a.backUp()
		}
	}
}

// pack stores some messages.
func (a *aging) pack(messages ...proto.Message) []backup.Pack {
	var raw bytes.Buffer
	for _, m := range messages {
		_, err := protodelim.MarshalTo(&raw, m)
		a.must(err)
	}
	data := a.z.EncodeAll(raw.Bytes(), nil)
	p := backup.Pack{SHA256: backup.Checksum(data), Bytes: int64(len(data)), Records: int64(len(messages)), Data: int64(raw.Len())}
	a.must(a.store.Put(a.Context(), p.Name(), data))
	return []backup.Pack{p}
}

// write makes the writes of one interval, which ends now.
func (a *aging) write() (sets []proto.Message) {
	for i := range min(writesPerSegment, len(a.keys)) {
		a.turn = (a.turn + 1) % len(a.keys)
		version := max(a.versions[a.turn]+1, uint64(a.now.Add(a.lead-a.changesEvery/2).UnixMicro())+uint64(i))
		a.versions[a.turn] = version
		put := &kvv1.Change{Kind: kvv1.ChangeKind_CHANGE_KIND_PUT, Key: []byte(a.keys[a.turn]), Value: fmt.Append(nil, version)}
		sets = append(sets, &kvv1.ChangeSet{Version: version, Changes: []*kvv1.Change{put}})
	}
	return sets
}

func (a *aging) record() {
	clock := a.now.Add(a.skew)
	s := backup.Segment{
		Format: backup.SegmentFormat, ClusterID: a.cluster, Previous: a.last.ID, From: a.last.To, Until: clock.Add(-backup.ClocksApart),
		TxnAware: true, Scheduled: !a.byKvctl, TimeAgreed: !a.unagreed, Timeline: a.timeline, Written: clock,
	}
	if s.From.IsZero() {
		s.From = a.token()
	} else if a.now.After(a.idleUntil) {
		s.Packs = a.pack(a.write()...)
	}
	s.To = a.token()
	if !a.byKvctl {
		s.Site = new(a.site)
		s.Site.Every = a.changesEvery
	}
	a.trouble.alter(a, &s)
	a.must(s.Write(a.Context(), a.store, backup.MaxTime(clock, backup.WrittenAt(a.last.ID).Add(time.Microsecond))))
	a.earlier = append(a.earlier[max(0, len(a.earlier)-40):], a.last)
	a.last = s
}

func (a *aging) backUp() {
	a.backedUp = a.now
	access, err := proto.Marshal(&adminv1.AccessTable{})
	a.must(err)
	m := &backup.Manifest{
		Format: backup.FlatFormat, Time: a.now.Add(a.skew + time.Millisecond), ClusterID: a.cluster,
		Scheduled: !a.byKvctl, TimeAgreed: !a.unagreed, Timeline: a.timeline, Access: &backup.StoredAccess{access},
	}
	for shard, version := range a.versions {
		record := &adminv1.CutRecord{Key: []byte(a.keys[shard]), Value: fmt.Append(nil, version), Version: version}
		arc := a.arc(shard)
		m.Ranges = append(m.Ranges, backup.Range{From: uint32(arc.From), To: uint32(arc.To), Version: version, Packs: a.pack(record)})
	}
	a.must(m.Write(a.Context(), a.store))
}

// trouble makes random faults while a location is generated. A nil one makes none.
type trouble struct {
	rng    *rand.Rand
	chance float64         // of each fault in an interval
	absent map[string]bool // the faults that this location does not have
}

func (t *trouble) happens(fault string) bool {
	if t == nil {
		return false
	}
	if _, chosen := t.absent[fault]; !chosen {
		t.absent[fault] = t.rng.IntN(3) > 0
	}
	return !t.absent[fault] && t.rng.Float64() < t.chance
}

func (t *trouble) offset() time.Duration {
	return []time.Duration{0, 0, 0, 3 * time.Second, 4 * time.Minute, -4 * time.Minute, 45 * time.Minute, -45 * time.Minute, 2 * day}[t.rng.IntN(9)]
}

// strike changes the cluster or its schedule.
func (t *trouble) strike(a *aging) {
	if t.happens("gap") {
		a.write()
		a.last.To = client.Token{}
		a.last.ID = []string{"", a.last.ID}[t.rng.IntN(2)]
		a.backedUp = time.Time{}
	}
	if t.happens("rollback") && len(a.earlier) > 10 && !a.earlier[5].To.IsZero() {
		for shard := range a.versions {
			a.versions[shard] = backup.PositionOf(a.earlier[5].To).At(uint32(a.arc(shard).From))
		}
		a.timeline++
		a.last.To, a.earlier, a.backedUp = client.Token{}, nil, time.Time{}
	}
	if t.happens("one wrong clock") {
		a.skew = t.offset()
		a.unagreed = a.skew != 0
	}
	if t.happens("wrong majority") {
		a.skew, a.unagreed = t.offset(), false
		a.lead = max(0, a.skew)
	}
	if t.happens("idle") {
		a.idleUntil = a.now.Add(time.Duration(t.rng.IntN(80)) * a.changesEvery)
	}
	if t.happens("extra backup") {
		a.backedUp = time.Time{}
	}
	if t.happens("restore") {
		a.site.Restore = &backup.RestorePeriod{Backup: a.last.ID, From: a.now.Add(-a.changesEvery), To: a.now}
	}
	if t.happens("replaced") {
		a.site.Successor = "successor"
	}
}

// alter changes a segment before it is written.
func (t *trouble) alter(a *aging, s *backup.Segment) {
	if t.happens("overlap") && len(a.earlier) > 0 {
		if from := a.earlier[t.rng.IntN(len(a.earlier))].To; !from.IsZero() {
			s.From = from
		}
	}
	if t.happens("behind") {
		s.Until, s.Moment = backup.MinTime(s.Until, a.last.Until), backup.PositionOf(s.From)
	}
	if t.happens("earlier timeline") {
		s.Timeline = max(0, s.Timeline-1)
	}
}

// spoil loses and damages objects, and may give them the times of a late copy.
func (t *trouble) spoil(s *agedStore) {
	copied := t.rng.IntN(6) == 0
	for _, prefix := range []string{locations.ManifestPrefix, locations.SegmentPrefix, locations.PackPrefix} {
		for _, name := range slices.Sorted(maps.Keys(s.dirs[prefix])) {
			o := s.dirs[prefix][name]
			if t.happens("truncated " + prefix) {
				truncate(&o)
			}
			if copied {
				o.Modified = time.Now()
			}
			s.dirs[prefix][name] = o
			if t.happens("lost " + prefix) {
				delete(s.dirs[prefix], name)
			}
		}
	}
}

// troubledLocation returns a location of one or two clusters with gaps, damage and wrong clocks.
func troubledLocation(t testing.TB, seed uint64) *agedStore {
	rng, store := rand.New(rand.NewPCG(seed, 96)), newAgedStore()
	faults := &trouble{rng: rng, chance: []float64{0.003, 0.01, 0.05}[rng.IntN(3)], absent: make(map[string]bool)}
	for _, cluster := range []string{"c", "d"}[:1+rng.IntN(4)/3] {
		schedule := agedSchedule{every: time.Duration(5+rng.IntN(50)) * time.Minute, changesEvery: time.Minute, byKvctl: rng.IntN(4) == 0}
		age := time.Duration(60+rng.IntN(200)) * time.Minute
		a := newAging(t, store, cluster, schedule, 1+rng.IntN(5), time.Now().Add(-age))
		a.trouble, a.unagreed = faults, rng.IntN(8) == 0
		if rng.IntN(4) == 0 { // from before the recording
			a.backUp()
			a.write()
		}
		a.runFor(age)
	}
	faults.spoil(store)
	return store
}
