package client

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// A follower would deliver a lone write late.
func TestShardsAreWatchedAtTheirLeaders(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 3, 3)
		c := m.w.open("n1:7400")
		m.elect(1)
		m.fill(t, c, numbered("k%02d", 20)...)
		var atLeader atomic.Int32
		m.streams.onFrame = func(n *fakeNode, _ *kvv1.WatchRequest, count int) error {
			if count == 0 && n == m.w.nodes[1] {
				atLeader.Add(1)
			}
			return nil
		}
		if _, _ = watchAll(c, All()).stop(); atLeader.Load() != 3 {
			t.Errorf("%d of 3 shards were watched at their leader", atLeader.Load())
		}
	})
}

// The versions of the two shards are unrelated, so one position for both would skip changes.
func TestP6_AWatchFollowsASplitThatOnlyTheNodeKnows(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := withSharedWatches(t, 1, 2)
		m.w.setMap(2, m.w.record(2, 0, shardmap.Slots, 1))
		m.streams.onFrame = func(_ *fakeNode, r *kvv1.WatchRequest, count int) error {
			if r.GetShard() == 3 && count == 0 {
				time.Sleep(time.Millisecond) // the lower shard starts first
			}
			return nil
		}
		put := func(shard int, key string, version uint64) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.append(m.shards[shard], modelSet{version, []*kvv1.Change{{Kind: kvv1.ChangeKind_CHANGE_KIND_PUT, Key: []byte(key)}}})
		}
		ahead := m.now() + 1000
		put(0, "{bar}", ahead)
		w := watchAll(m.w.open("n1:7400"), All())
		time.Sleep(time.Second)
		put(1, "{foo}", ahead-1)
		if got := w.events(); !slices.Equal(got, []string{"put {foo}="}) {
			t.Errorf("got %q", got)
		}
		_, _ = w.stop()
	})
}
