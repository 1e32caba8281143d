package rowcache

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

// replica is a Shard beside all states that it has had, by index.
type replica struct {
	*Shard
	states []map[string]state.Value
}

// change draws what the next entry does to a key.
func (r *replica) change(t *rapid.T, key string) (index uint64, c state.Change) {
	index = uint64(len(r.states))
	next := maps.Clone(r.states[index-1])
	r.states = append(r.states, next)
	c = state.Change{Key: []byte(key), Version: index, Expires: rapid.SampledFrom([]uint64{0, 0, 7, state.MaxVersion}).Draw(t, "deadline"),
		Kind: rapid.SampledFrom([]state.ChangeKind{state.ChangePut, state.ChangePut, state.ChangeDeadline, state.ChangeDelete, state.ChangeExpire}).Draw(t, "kind")}
	c.Ephemeral = rapid.Bool().Draw(t, "ephemeral")
	switch v, there := next[key]; {
	case c.Kind == state.ChangePut:
		c.Value = fmt.Appendf(make([]byte, rapid.SampledFrom([]int{0, 1, 2, 900, 3000, maxRowBytes - 20, maxRowBytes}).Draw(t, "size")), "%p", r)
		next[key] = state.Value{Version: index, Expires: c.Expires, Ephemeral: c.Ephemeral, Data: c.Value}
	case c.Kind == state.ChangeDeadline && there:
		next[key] = state.Value{Version: index, Expires: c.Expires, Ephemeral: c.Ephemeral, Data: v.Data}
	default:
		delete(next, key)
	}
	return index, c
}

// Readers of older views, resets, and other replicas of the same keys in the same set change
// nothing about it.
func TestARowIsWhatTheKeyHeldAtTheIndex(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cache := New(0)
		var replicas []*replica
		for range 2 {
			replicas = append(replicas, &replica{cache.NewShard(), []map[string]state.Value{{}}})
		}
		for range 200 {
			r, key := replicas[rapid.IntRange(0, 1).Draw(t, "replica")], fmt.Sprint(rapid.IntRange(0, 16).Draw(t, "key"))
			switch step := rapid.IntRange(0, 20).Draw(t, "step"); {
			case step == 20:
				index, _ := r.change(t, key)
				r.Reset(index)
			case step%2 == 0:
				index, c := r.change(t, key)
				r.Advance(index, []changes.Entry{{Changes: []state.Change{c}}}, rapid.Bool().Draw(t, "leads"))
			default:
				behind := rapid.IntRange(0, min(2, len(r.states)-1)).Draw(t, "behind")
				index := uint64(len(r.states) - 1 - behind)
				want, there := r.states[index][key]
				if got, known := r.Get(index, []byte(key)); known && (!there || !reflect.DeepEqual(got, want)) {
					t.Fatalf("key %s at %d: %v, want %v", key, index, got, want)
				}
				view := View{r.Shard, index, index}
				if got, known := view.Get([]byte(key), nil, true, false); known && (!there || !reflect.DeepEqual(got, want)) {
					t.Fatalf("key %s in the view at %d: %v, want %v", key, index, got, want)
				}
				if !there {
					continue
				}
				r.Add(index, []byte(key), want)
				if _, known := r.Get(index, []byte(key)); known != (behind == 0 && len(want.Data) < maxRowBytes) {
					t.Fatalf("key %s, %d behind, %v: kept: %t", key, behind, want, known)
				}
			}
		}
	})
}

func TestAViewKnowsTheRowsThatHaveNotChangedSince(t *testing.T) {
	s := New(0).NewShard()
	put := func(key string, version uint64) {
		c := state.Change{Kind: state.ChangePut, Key: []byte(key), Version: version}
		s.Advance(version, []changes.Entry{{Changes: []state.Change{c}}}, true)
	}
	want := func(v View, key string, want bool) {
		t.Helper()
		if _, known := v.Get([]byte(key), nil, true, false); known != want {
			t.Errorf("%s at %d: known: %t", key, v.Index, known)
		}
	}
	put("same", 1)
	put("changed", 2)
	old := View{s, 2, 2}
	put("changed", 3)
	want(old, "same", true)
	want(old, "changed", false)
	want(View{s, 4, 4}, "same", false) // the view is ahead of the cache

	s.Reset(4) // such as a merge, which brings keys with the versions of another shard
	s.Add(4, []byte("merged"), state.Value{Version: 1})
	want(old, "merged", false)
	want(View{s, 4, 4}, "merged", true)
}

func TestShardsShareASetAtTheSameTime(t *testing.T) {
	const last = 2000
	cache, key := New(0), []byte("k")
	var all sync.WaitGroup
	for range 34 {
		s := cache.NewShard()
		all.Go(func() {
			for index := range uint64(last) {
				s.Advance(index, []changes.Entry{{Changes: []state.Change{{Kind: state.ChangePut, Key: key, Version: index}}}}, false)
				all.Go(func() { s.Add(index, key, state.Value{Version: index}) })
				if v, known := s.Get(index, key); known && v.Version != index {
					t.Errorf("version %d at index %d", v.Version, index)
				}
			}
		})
	}
	all.Wait()
}

// readAll reads keys through the cache, and returns the share that it had.
func readAll(s *Shard, prefix string, keys, valueBytes int) float64 {
	hits := 0
	for i := range keys {
		key := fmt.Appendf(nil, "%s/%d", prefix, i)
		if _, known := s.Get(0, key); known {
			hits++
		} else {
			s.Add(0, key, state.Value{Data: make([]byte, valueBytes)})
		}
	}
	return float64(hits) / float64(keys)
}

func TestTheCacheIsBoundedInBytes(t *testing.T) {
	const bound = 1 << 20
	for _, valueBytes := range []int{120, 256, 1000, 4 << 10, 8000} {
		cache := New(bound)
		readAll(cache.NewShard(), "k", 30_000, valueBytes)
		held, allocated := 0, 0
		for i := range cache.sets {
			held, allocated = held+len(cache.sets[i].data), allocated+cap(cache.sets[i].data)
		}
		if held < bound*2/3 || allocated > bound {
			t.Errorf("values of %d bytes: %d bytes held in %d, with a bound of %d", valueBytes, held, allocated, bound)
		}
	}
}

// Rewrites leave holes, and rows of all sizes displace each other.
func TestASetKeepsItsRowsAndItsBoundThroughCompactions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cache, random := New(0), rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		s, set := cache.NewShard(), &cache.sets[0]
		keys := rapid.SampledFrom([]int{3, 100, 2 * ways}).Draw(t, "keys")
		largest := rapid.SampledFrom([]int{4, 300, maxRowBytes - 8}).Draw(t, "largest value")
		values := map[string]state.Value{}
		for index := range uint64(4 * ways) {
			key := fmt.Append(nil, random.IntN(keys))
			v := state.Value{Version: index, Expires: index, Data: bytes.Repeat([]byte{byte(index)}, random.IntN(largest))}
			values[string(key)] = v
			put := state.Change{Kind: state.ChangePut, Key: key, Version: index, Expires: index, Value: v.Data}
			s.Advance(index, []changes.Entry{{Changes: []state.Change{put}}}, random.IntN(2) == 0)
			s.Add(index, key, v)
			for _, read := range [][]byte{key, fmt.Append(nil, random.IntN(keys))} {
				got, known := s.Get(index, read)
				mayLack := keys > 3 && !bytes.Equal(read, key) || values[string(read)].Data == nil
				if known && !reflect.DeepEqual(got, values[string(read)]) || !known && !mayLack {
					t.Fatalf("key %s at %d: known %t, version %d", read, index, known, got.Version)
				}
			}
			if cap(set.data) > setBytes {
				t.Fatalf("the set has a buffer of %d bytes", cap(set.data))
			}
		}
	})
}

func TestTheWorkingSetSurvivesAScanButNotItsSuccessor(t *testing.T) {
	const hot = 1000 // about 30 % of the cache
	s := New(1 << 20).NewShard()
	for range 2 {
		readAll(s, "hot", hot, 256)
	}
	readAll(s, "scan", 50*hot, 256)
	if share := readAll(s, "hot", hot, 256); share < 0.9 {
		t.Errorf("%.2f of the working set is cached after a scan", share)
	}
	for _, prefix := range []string{"second", "third", "fourth", "fifth"} {
		var share float64
		for range 8 {
			share = readAll(s, prefix, hot, 256)
		}
		if share < 0.5 {
			t.Errorf("%.2f of the %s working set is cached", share, prefix)
		}
	}
}

func TestWritesFillFreeRoomAndEvictNothing(t *testing.T) {
	s := New(0).NewShard()
	for i := range 200 {
		put := state.Change{Kind: state.ChangePut, Key: fmt.Append(nil, i), Value: make([]byte, 256)}
		s.Advance(0, []changes.Entry{{Changes: []state.Change{put}}}, true)
	}
	_, first := s.Get(0, []byte("0"))
	if _, last := s.Get(0, []byte("199")); !first || last {
		t.Errorf("cached: the first write %t, the last %t", first, last)
	}
}

func TestSpareRowsYieldToAllOthers(t *testing.T) {
	write := func(s *Shard, keys int, leads bool) {
		for i := range keys {
			put := state.Change{Kind: state.ChangePut, Key: fmt.Appendf(nil, "k/%d", i), Value: make([]byte, 256)}
			s.Advance(0, []changes.Entry{{Changes: []state.Change{put}}}, leads)
		}
	}
	cache := New(0) // it holds 106 rows
	leader, follower := cache.NewShard(), cache.NewShard()
	write(follower, 200, false)
	if readAll(follower, "k", 2, 256) != 1 {
		t.Error("a follower's writes were not cached")
	}
	write(leader, 100, true)
	readAll(leader, "read", 4, 256)
	write(follower, 200, false)
	(&View{Shard: leader}).Add([]byte("scanned"), state.Value{Data: make([]byte, 256)})
	if readAll(leader, "k", 100, 256) != 1 || readAll(leader, "read", 4, 256) != 1 || readAll(follower, "k", 2, 256) != 1 {
		t.Error("spare rows displaced others")
	}
}

func BenchmarkAddToAFullCache(b *testing.B) {
	s, v := New(32<<20).NewShard(), state.Value{Data: make([]byte, 256)}
	readAll(s, "old", 200_000, 256)
	var key []byte
	for i := int64(0); b.Loop(); i++ {
		key = strconv.AppendInt(key[:0], i, 10)
		s.Add(0, key, v)
	}
}

func BenchmarkGet(b *testing.B) {
	s, keys := New(32<<20).NewShard(), make([][]byte, 10_000)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "bench/%08d", i)
		s.Add(0, keys[i], state.Value{Data: make([]byte, 256)})
	}
	for i := 0; b.Loop(); i++ {
		s.Get(0, keys[i*7919%len(keys)])
	}
}
