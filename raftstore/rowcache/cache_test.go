package rowcache

import (
	"fmt"
	"maps"
	"reflect"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/raftstore/changes"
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
	c = state.Change{Key: []byte(key), Version: index, Expires: rapid.SampledFrom([]uint64{0, 0, 0, 7}).Draw(t, "deadline"),
		Kind: rapid.SampledFrom([]state.ChangeKind{state.ChangePut, state.ChangePut, state.ChangeDeadline, state.ChangeDelete, state.ChangeExpire}).Draw(t, "kind")}
	switch v, there := next[key]; {
	case c.Kind == state.ChangePut:
		c.Value = fmt.Appendf(make([]byte, rapid.SampledFrom([]int{0, 1, 2, maxRowBytes}).Draw(t, "size")), "%p", r)
		next[key] = state.Value{Version: index, Expires: c.Expires, Data: c.Value}
	case c.Kind == state.ChangeDeadline && there:
		next[key] = state.Value{Version: v.Version, Expires: c.Expires, Data: v.Data}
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
			r, key := replicas[rapid.IntRange(0, 1).Draw(t, "replica")], fmt.Sprint(rapid.IntRange(0, ways).Draw(t, "key"))
			switch step := rapid.IntRange(0, 20).Draw(t, "step"); {
			case step == 20:
				index, _ := r.change(t, key)
				r.Reset(index)
			case step%2 == 0:
				index, c := r.change(t, key)
				r.Advance(index, []changes.Entry{{Changes: []state.Change{c}}})
			default:
				behind := rapid.IntRange(0, min(2, len(r.states)-1)).Draw(t, "behind")
				index := uint64(len(r.states) - 1 - behind)
				want, there := r.states[index][key]
				if got, known := r.Get(index, []byte(key)); known && (!there || !reflect.DeepEqual(got, want)) {
					t.Fatalf("key %s at %d: %v, want %v", key, index, got, want)
				}
				if !there {
					continue
				}
				r.Add(index, []byte(key), want)
				if _, known := r.Get(index, []byte(key)); known != (behind == 0 && want.Expires == 0 && len(want.Data) < maxRowBytes) {
					t.Fatalf("key %s, %d behind, %v: kept: %t", key, behind, want, known)
				}
			}
		}
	})
}

func TestShardsShareASetAtTheSameTime(t *testing.T) {
	const last = 2000
	cache, key := New(0), []byte("k")
	var all sync.WaitGroup
	for range ways + 2 {
		s := cache.NewShard()
		all.Go(func() {
			for index := range uint64(last) {
				s.Advance(index, []changes.Entry{{Changes: []state.Change{{Kind: state.ChangePut, Key: key, Version: index}}}})
				all.Go(func() { s.Add(index, key, state.Value{Version: index}) })
				if v, known := s.Get(index, key); known && v.Version != index {
					t.Errorf("version %d at index %d", v.Version, index)
				}
			}
		})
	}
	all.Wait()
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
