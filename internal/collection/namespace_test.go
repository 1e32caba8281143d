package collection

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/collection/collectiontest"
	"github.com/ringfort/ringfort/internal/mvcc"
)

// storedNamespace is a namespace as the state machine keeps it.
type storedNamespace struct {
	t       *testing.T
	head    Head
	store   collectiontest.Store
	now     time.Duration
	patches []Patch
	cost    Cost // of the last command
}

func newNamespace(t *testing.T, limits mvcc.Limits) *storedNamespace {
	n := &storedNamespace{t: t, store: collectiontest.Store{}, now: time.Hour}
	n.must(&mvcc.Create{Limits: limits})
	return n
}

func (n *storedNamespace) commit(c *Collection) {
	for rec := range c.Written() {
		if rec.Deleted {
			delete(n.store, string(rec.Key))
		} else {
			n.store[string(rec.Key)] = bytes.Clone(rec.Value)
		}
	}
	head, err := DecodeHead(c.Head().Encode())
	if err != nil {
		n.t.Fatal(err)
	}
	n.head = head
}

func (n *storedNamespace) run(cmd *Command) (Reply, error) {
	c := Open(n.head, n.store)
	cmd.Rules = NewestRules
	n.cost = Cost{}
	reply, changed, err := c.Run(cmd, uint64(n.now.Microseconds()), &n.cost)
	if err == nil && changed {
		patch := c.TakePatch()
		copied, err := DecodePatch(patch.Encode())
		if err != nil {
			n.t.Fatal(err)
		}
		n.patches = append(n.patches, copied)
		n.commit(c)
	}
	return reply, err
}

func (n *storedNamespace) do(r mvcc.Request) (mvcc.Response, error) {
	reply, err := n.run(NamespaceCommand(r))
	if err != nil {
		return mvcc.Response{}, err
	}
	return NamespaceResponse(reply.Encode())
}

func (n *storedNamespace) must(r mvcc.Request) mvcc.Response {
	n.t.Helper()
	res, err := n.do(r)
	if err != nil {
		n.t.Fatalf("%T: %v", r, err)
	}
	return res
}

func (n *storedNamespace) put(key, value string) int64 {
	n.t.Helper()
	return n.must(&mvcc.Put{Key: []byte(key), Value: []byte(value)}).Revision
}

// fill puts keys in one revision.
func (n *storedNamespace) fill(prefix string, keys int, lease int64) {
	var txn mvcc.Txn
	for i := range keys {
		txn.Success = append(txn.Success, &mvcc.Put{Key: fmt.Appendf(nil, "%s%05d", prefix, i), Lease: lease})
	}
	n.must(&txn)
}

func (n *storedNamespace) purgeStep() {
	c := Open(n.head, n.store)
	if _, err := c.Purge(); err != nil {
		n.t.Fatal(err)
	}
	n.commit(c)
}

func (n *storedNamespace) purge() {
	for n.head.NeedsPurge() {
		n.purgeStep()
	}
}

func (n *storedNamespace) finish() {
	for n.must(&mvcc.Step{}).More {
	}
}

// all returns the keys at a revision, page by page.
func (n *storedNamespace) all(revision int64) (kvs []mvcc.KeyValue) {
	n.t.Helper()
	scan := (&mvcc.Range{Span: mvcc.Everything, Revision: revision}).Scan()
	for more := true; more; {
		page := n.must(scan)
		kvs = append(kvs, page.KVs...)
		more = scan.Advance(&page)
	}
	return kvs
}

func (n *storedNamespace) events(from int64) (events []mvcc.Event) {
	r := &mvcc.Events{Span: mvcc.Everything, From: mvcc.Position{Revision: from}, PrevKV: true}
	for more := true; more; {
		page := n.must(r)
		events = append(events, page.Events...)
		r.From = page.Position
		more = page.More
	}
	return events
}

func (n *storedNamespace) pages() (pages []Patch) {
	for cursor := []byte(nil); len(pages) == 0 || cursor != nil; {
		page, next, err := Open(n.head, n.store).Page(cursor)
		if err != nil {
			n.t.Fatal(err)
		}
		page.Incomplete = next != nil
		pages = append(pages, page)
		cursor = next
	}
	return pages
}

// restoreNamespace returns a namespace that was made from patches at a time.
func restoreNamespace(t *testing.T, now time.Duration, patches []Patch) *storedNamespace {
	n := &storedNamespace{t: t, store: collectiontest.Store{}, now: now}
	for _, p := range patches {
		if _, err := n.run(p.Command()); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

// namespaceModel has a full copy of the keys for each revision.
type namespaceModel struct {
	revisions []map[string]mvcc.KeyValue
	events    []mvcc.Event
	compacted int64
}

func (m *namespaceModel) revision() int64 { return int64(len(m.revisions) - 1) }

func (m *namespaceModel) at(revision int64) []mvcc.KeyValue {
	return slices.SortedFunc(maps.Values(m.revisions[revision]), func(a, b mvcc.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
}

// write makes a revision of some puts, and of the deletion of the keys that match.
func (m *namespaceModel) write(deletes func(mvcc.KeyValue) bool, puts ...*mvcc.Put) {
	revision := m.revision() + 1
	before := m.revisions[revision-1]
	keys, known := maps.Clone(before), len(m.events)
	for _, p := range puts {
		kv := mvcc.KeyValue{Key: p.Key, Value: p.Value, Lease: p.Lease, CreateRevision: revision, ModRevision: revision, Version: 1}
		old, exists := before[string(p.Key)]
		if exists {
			kv.CreateRevision = old.CreateRevision
			kv.Version = old.Version + 1
		}
		keys[string(p.Key)] = kv
		m.events = append(m.events, mvcc.Event{KV: kv, Prev: old})
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if deletes(keys[key]) {
			delete(keys, key)
			m.events = append(m.events, mvcc.Event{KV: mvcc.KeyValue{Key: []byte(key), ModRevision: revision}, Prev: before[key]})
		}
	}
	if len(m.events) > known {
		m.revisions = append(m.revisions, keys)
	}
}

func (m *namespaceModel) eventsFrom(revision int64) (events []mvcc.Event) {
	for _, e := range m.events {
		if e.KV.ModRevision == m.compacted {
			e.Prev = mvcc.KeyValue{}
		}
		if e.KV.ModRevision >= revision {
			events = append(events, e)
		}
	}
	return events
}

// changeRandomly does the same to a namespace and to its model. The lease 1 always exists.
func changeRandomly(rng *rand.Rand, n *storedNamespace, m *namespaceModel) {
	key := func() []byte { return fmt.Appendf(nil, "k%d", rng.IntN(12)) }
	put := &mvcc.Put{Key: key(), Value: bytes.Repeat(key(), rng.IntN(200)), Lease: rng.Int64N(2)}
	span := mvcc.Span{Key: key(), End: key()}
	inSpan := func(kv mvcc.KeyValue) bool { return span.Contains(kv.Key) }
	switch choice := rng.IntN(20); {
	case choice < 12:
		n.must(put)
		m.write(func(mvcc.KeyValue) bool { return false }, put)
	case choice < 14:
		n.must(&mvcc.Delete{Span: span})
		m.write(inSpan)
	case choice < 16: // it may delete the key that it has put
		n.must(&mvcc.Txn{Success: []mvcc.Request{put, &mvcc.Delete{Span: span}}})
		m.write(inSpan, put)
	case choice < 17:
		n.must(&mvcc.Revoke{ID: 1})
		n.must(&mvcc.Grant{ID: 1, TTL: 5})
		m.write(func(kv mvcc.KeyValue) bool { return kv.Lease == 1 })
	case choice < 19 && m.compacted < m.revision():
		m.compacted += 1 + rng.Int64N(m.revision()-m.compacted)
		n.must(&mvcc.Compact{Revision: m.compacted})
	case n.head.NeedsPurge():
		n.purgeStep()
	}
}

func eachHistory(t *testing.T, check func(rng *rand.Rand, n *storedNamespace, m *namespaceModel, change func(times int))) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			n := newNamespace(t, mvcc.Limits{})
			n.must(&mvcc.Grant{ID: 1, TTL: 5})
			m := &namespaceModel{revisions: []map[string]mvcc.KeyValue{{}, {}}}
			check(rng, n, m, func(times int) {
				for range times {
					changeRandomly(rng, n, m)
				}
			})
		})
	}
}

func sameKeyValue(a, b mvcc.KeyValue) bool {
	numbers := func(kv mvcc.KeyValue) [4]int64 {
		return [4]int64{kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease}
	}
	return numbers(a) == numbers(b) && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}

func sameEvent(a, b mvcc.Event) bool { return sameKeyValue(a.KV, b.KV) && sameKeyValue(a.Prev, b.Prev) }

func TestNS5_RevisionsAndEventsStayUntilTheyAreCompacted(t *testing.T) {
	eachHistory(t, func(rng *rand.Rand, n *storedNamespace, m *namespaceModel, change func(int)) {
		for range 60 {
			change(3)
			oldest := max(m.compacted, 1)
			revision := oldest + rng.Int64N(m.revision()-oldest+1)
			if got, want := n.all(revision), m.at(revision); !slices.EqualFunc(got, want, sameKeyValue) {
				n.t.Fatalf("revision %d has %v, want %v", revision, got, want)
			}
			limited := n.must(&mvcc.Range{Span: mvcc.Everything, Revision: revision, Limit: rng.Int64N(3), CountOnly: rng.IntN(2) == 0})
			if want := len(m.revisions[revision]); limited.Count != int64(want) {
				n.t.Fatalf("revision %d counts %d keys, want %d", revision, limited.Count, want)
			}
			if got, want := n.events(revision), m.eventsFrom(revision); !slices.EqualFunc(got, want, sameEvent) {
				n.t.Fatalf("the events from revision %d are %v, want %v", revision, got, want)
			}
		}
	})
}

func TestAPurgeLeavesNothingOfDeletedKeys(t *testing.T) {
	eachHistory(t, func(_ *rand.Rand, n *storedNamespace, _ *namespaceModel, change func(int)) {
		change(150)
		n.must(&mvcc.Revoke{ID: 1})
		n.must(&mvcc.Delete{Span: mvcc.Everything})
		n.must(&mvcc.Compact{Revision: n.put("last", "")})
		n.purge()
		fresh := newNamespace(n.t, mvcc.Limits{})
		fresh.put("last", "")
		got, want := n.head.NamespaceState(), fresh.head.NamespaceState()
		if len(n.store) != len(fresh.store) || got.Keys != 1 || got.Bytes > want.Bytes+2 { // its revisions take more bytes
			n.t.Errorf("%d records and %+v remain, where one key takes %d records and %d bytes", len(n.store), got, len(fresh.store), want.Bytes)
		}
	})
}

func TestCO3_PagesAndPatchesReproduceANamespace(t *testing.T) {
	eachHistory(t, func(_ *rand.Rand, n *storedNamespace, _ *namespaceModel, change func(int)) {
		change(80)
		n.patches = n.pages()
		change(80)
		restored := restoreNamespace(n.t, n.now, n.patches)
		n.purge()
		restored.purge()
		if !maps.EqualFunc(n.store, restored.store, bytes.Equal) {
			n.t.Errorf("the copy has %d records, and the original %d", len(restored.store), len(n.store))
		}
		want := n.head.NamespaceState()
		want.Copied = true
		if got := restored.head.NamespaceState(); got != want {
			n.t.Errorf("the copy has %+v, want %+v", got, want)
		}
	})
}

func TestNS2_ADeletionInStepsIsInvisibleUntilItsLast(t *testing.T) {
	for name, deletion := range map[string]mvcc.Request{"range": &mvcc.Delete{Span: mvcc.Everything}, "lease": &mvcc.Revoke{ID: 1}} {
		t.Run(name, func(t *testing.T) {
			const keys = 1100
			n := newNamespace(t, mvcc.Limits{})
			n.must(&mvcc.Grant{ID: 1, TTL: 5})
			n.fill("k", keys, 1)
			res := n.must(deletion)
			for steps := 1; res.More || steps == 1; steps++ {
				_, err := n.do(&mvcc.Put{Key: []byte("k")})
				if got, events := len(n.all(0)), len(n.events(3)); got != keys || events != 0 || !errors.Is(err, mvcc.ErrUnready) {
					t.Fatalf("after step %d, there are %d keys and %d events, and a put gets %v", steps, got, events, err)
				}
				res = n.must(&mvcc.Step{})
			}
			if got, events := len(n.all(0)), len(n.events(3)); res.Revision != 3 || got != 0 || events != keys {
				t.Errorf("revision %d has %d keys and %d events", res.Revision, got, events)
			}
		})
	}
}

func TestNS3_APageIsBoundedAlsoAmongDeletedKeys(t *testing.T) {
	n := newNamespace(t, mvcc.Limits{})
	n.put("first", "")
	n.fill("k", 1800, 0)
	n.must(&mvcc.Delete{Span: mvcc.Span{Key: []byte("k"), End: []byte("l")}})
	n.finish()
	page := n.must((&mvcc.Range{Span: mvcc.Everything, Revision: 2}).Scan())
	if !page.More || n.cost.Steps > MaxSteps/64 {
		t.Errorf("a page has taken %d steps, and has more: %v", n.cost.Steps, page.More)
	}
}

func TestATransactionOverItsBudgetChangesNothing(t *testing.T) {
	n := newNamespace(t, mvcc.Limits{})
	var txn mvcc.Txn
	for i := range 10 {
		n.put(fmt.Sprint(i), string(make([]byte, 1<<20)))
		txn.Success = append(txn.Success, &mvcc.Put{Key: fmt.Append(nil, i), IgnoreValue: true})
	}
	if _, err := n.do(&txn); !errors.Is(err, ErrOverBudget) || n.head.NamespaceState().Revision != 11 {
		t.Errorf("the transaction gets %v, and leaves %+v", err, n.head.NamespaceState())
	}
}

func TestNS4_ACopyServesOnlyRevisionsThatWereNeverGivenOut(t *testing.T) {
	original := newNamespace(t, mvcc.Limits{})
	highest := original.put("k", "kept")
	backup := original.pages()
	for _, age := range []time.Duration{time.Minute, time.Hour} { // the second restore loses the first one's writes
		n := restoreNamespace(t, original.now+age, backup)
		if _, err := n.do(&mvcc.Scan{Span: mvcc.Everything}); !errors.Is(err, mvcc.ErrUnready) {
			t.Fatalf("a copy is read with %v", err)
		}
		n.finish()
		if state := n.head.NamespaceState(); state.Revision <= highest || state.Compacted != state.Revision {
			t.Fatalf("after revision %d, the copy has %+v", highest, state)
		}
		n.purge()
		if got := n.all(0); len(got) != 1 || string(got[0].Value) != "kept" {
			t.Fatalf("the copy has %+v", got)
		}
		highest = n.put("k", "lost")
	}
}

func TestRetention(t *testing.T) {
	for name, c := range map[string]struct {
		limits      mvcc.Limits
		least, most int64 // revisions kept, with one write per second
	}{
		"none":      {mvcc.Limits{}, 500, 502},
		"revisions": {mvcc.Limits{RetainRevisions: 100}, 100, 112},
		"time":      {mvcc.Limits{RetainFor: time.Minute}, 60, 121},
		"both":      {mvcc.Limits{RetainRevisions: 200, RetainFor: time.Minute}, 200, 261},
	} {
		n := newNamespace(t, c.limits)
		for i := range 600 {
			n.now += time.Second
			n.put("k", "")
			state := n.head.NamespaceState()
			if kept := state.Revision - state.Compacted; i >= 500 && (kept < c.least || c.limits != mvcc.Limits{} && kept > c.most) {
				t.Fatalf("%s: write %d keeps %d revisions", name, i, kept)
			}
		}
	}
}

func TestAFullNamespaceGetsRoomByItsRetention(t *testing.T) {
	n := newNamespace(t, mvcc.Limits{MaxBytes: 10_000, RetainFor: time.Minute})
	put := &mvcc.Put{Key: []byte("k"), Value: make([]byte, 1000)}
	var err error
	for puts := 0; err == nil && puts < 20; puts++ {
		_, err = n.do(put)
	}
	if !errors.Is(err, mvcc.ErrNoSpace) {
		t.Fatalf("the puts end with %v", err)
	}
	n.now += time.Minute + time.Second
	_, _ = n.do(put) // it is refused, but compacts
	n.purge()
	n.must(put)
}

func TestACommandCannotUnderstateItsEffect(t *testing.T) {
	n := newNamespace(t, mvcc.Limits{})
	cmd := NamespaceCommand(&mvcc.Put{Key: []byte("k")})
	cmd.Spec = namespaceCommands[mvcc.Removes]
	if reply, err := n.run(cmd); err != nil || reply.Kind != KindError || len(n.all(0)) != 0 {
		t.Errorf("the put gets %+v and %v", reply, err)
	}
}

func TestALimitedRangeCountsWithoutVisitingTheKeys(t *testing.T) {
	n := newNamespace(t, mvcc.Limits{})
	n.fill("k", 3000, 0)
	n.must(&mvcc.Delete{Span: mvcc.Span{Key: []byte("k01000"), End: []byte("k01100")}})
	n.fill("k02", 50, 0)
	restored := restoreNamespace(t, n.now, n.pages())
	restored.finish()
	for _, c := range []struct {
		n               *storedNamespace
		revision, count int64
	}{{n, 2, 2490}, {n, 3, 2390}, {n, 0, 2440}, {restored, 0, 2440}} {
		r := &mvcc.Range{Span: mvcc.Span{Key: []byte("k00010"), End: []byte("k02500")}, Revision: c.revision, Limit: 5}
		page := c.n.must(r.Scan())
		if page.Count != c.count || page.More || c.n.cost.Steps > 1000 {
			t.Errorf("revision %d counts %d keys in %d steps, want %d", c.revision, page.Count, c.n.cost.Steps, c.count)
		}
	}
}

func TestNS4_ALaterRestoreOfANewerBackupHasAHigherRevision(t *testing.T) {
	monday := time.Duration(time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).UnixNano())
	const day = 24 * time.Hour
	original := newNamespace(t, mvcc.Limits{})
	var highest int64
	for i := range time.Duration(2) {
		original.now = monday + i*day
		original.put("k", "")
		n := restoreNamespace(t, monday+2*day+i*time.Minute, original.pages())
		n.finish()
		revision := n.put("k", "")
		if revision <= highest {
			t.Errorf("revision %d follows %d", revision, highest)
		}
		highest = revision
	}
}
