package client

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func TestWatchCompacted(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 3, 1)
		c := m.w.open("n1:7400,n2:7400,n3:7400")
		m.fill(t, c, numbered("k%02d", 10)...)
		var report ScanReport
		for range c.Scan(context.Background(), All(), WithReport(&report)) {
		}
		m.fill(t, c, "k01", "k99")
		_, _ = c.Delete(context.Background(), "k02")
		from := report.Token()
		forget := func(nodes ...int) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.streams.watches = nil
			for _, n := range nodes {
				m.streams.floors[[2]int{0, n}] = m.shards[0].lastVersion()
			}
		}
		forget(0, 1)
		w := watchAll(c, Prefix("k"), From(from))
		time.Sleep(time.Second)
		if got := w.events(); len(got) != 3 {
			t.Errorf("one replica remembers: %q", got)
		}
		_, _ = w.stop()
		forget(0, 1, 2)
		w = watchAll(c, Prefix("k"), From(from))
		<-w.done
		var e *Error
		if !errors.As(w.err, &e) || e.Kind != ErrCompacted || e.Op != "watch" || len(m.streams.watches) != 3 ||
			w.all[0].Token.String() != from.String() {
			t.Errorf("%d nodes were asked: %v", len(m.streams.watches), w.err)
		}
		// With a node that is down nobody can know better.
		m.w.nodes[2].down()
		w = watchAll(c, Prefix("k"), From(from))
		<-w.done
		if !errors.Is(w.err, ErrCompacted) {
			t.Error(w.err)
		}
		m.w.nodes[2].up()
		w = watchAll(c, Prefix("k"), From(from), WithResync())
		time.Sleep(time.Second)
		m.fill(t, c, "k50")
		changes, _ := w.stop()
		if len(changes) != 3 || changes[0].Kind != Reset || !changes[0].First || !changes[0].Last || len(changes[0].Items) != 10 ||
			!changes[0].Covers("k02") || changes[1].Events[0].Key != "k50" {
			t.Errorf("%+v", changes)
		}
	})
}

func TestAWatchWaitsForTheOnlyReplicaWithItsHistory(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 3, 1)
		c := m.w.open("n1:7400,n2:7400,n3:7400")
		var report ScanReport
		for range c.Scan(t.Context(), All(), WithReport(&report)) {
		}
		m.fill(t, c, "k1", "k2")
		m.mu.Lock()
		for n := range 2 {
			m.streams.floors[[2]int{0, n}] = m.shards[0].lastVersion()
		}
		m.mu.Unlock()
		m.w.nodes[2].down()
		w := watchAll(c, Prefix("k"), From(report.Token()))
		time.Sleep(historyWait / 2)
		m.w.nodes[2].up()
		time.Sleep(historyWait)
		got := w.events()
		if _, err := w.stop(); len(got) != 2 {
			t.Errorf("got %q and %v, want both puts", got, err)
		}
	})
}

func TestATimeBeforeTheHistoryIsRefusedWhileAReplicaIsDown(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 3, 1)
		c := m.w.open("n1:7400,n2:7400,n3:7400")
		m.fill(t, c, "k1", "k2")
		m.mu.Lock()
		for n := range 3 {
			m.streams.floors[[2]int{0, n}] = m.shards[0].lastVersion()
		}
		m.mu.Unlock()
		m.w.nodes[2].down()
		w := watchAll(c, Prefix("k"), Since(time.Time{}))
		time.Sleep(stallAfter)
		if _, err := w.stop(); !errors.Is(err, ErrCompacted) {
			t.Errorf("got %v, want ErrCompacted", err)
		}
	})
}

// A reset whose scan is interrupted shows a part of the keys at a newer version
// than it goes on from. Nothing of that is told twice, and nothing is lost.
func TestP6_ResetIsInterrupted(t *testing.T) {
	for _, split := range []bool{false, true} {
		onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
			m := newModel(t, 3, 1)
			c := m.w.open("n1:7400,n2:7400,n3:7400")
			keys := m.fill(t, c, numbered("k%02d", 20)...)
			var report ScanReport
			for range c.Scan(context.Background(), All(), WithReport(&report)) {
			}
			m.fill(t, c, keys...)
			m.mu.Lock()
			for n := range 3 {
				m.streams.floors[[2]int{0, n}] = m.shards[0].lastVersion()
			}
			interrupted := false
			m.streams.onPage = func(_ *fakeNode, _ *kvv1.ScanRequest, count int) error {
				if count != 2 || interrupted {
					return nil
				}
				interrupted = true
				if split {
					m.split(shardmap.SlotOf([]byte(bySlot(keys)[8])))
					m.mu.Lock()
					m.streams.floors[[2]int{1, 0}] = m.shards[1].lastVersion()
					m.streams.floors[[2]int{1, 1}] = m.shards[1].lastVersion()
					m.streams.floors[[2]int{1, 2}] = m.shards[1].lastVersion()
					m.mu.Unlock()
				}
				for _, s := range m.shards {
					set := modelSet{version: s.lastVersion() + 1000}
					for _, key := range append(keys, "new1", "new2", "new3", "new4") {
						if s.record.Arc.Contains(shardmap.SlotOf([]byte(key))) {
							set.changes = append(set.changes, &kvv1.Change{Kind: kvv1.ChangeKind_CHANGE_KIND_PUT, Key: []byte(key), Value: []byte("2")})
						}
					}
					m.mu.Lock()
					m.append(s, set)
					m.mu.Unlock()
				}
				return wire.StatusFromError(kverr.New(kverr.Unavailable, "again"))
			}
			m.mu.Unlock()
			w := watchAll(c, All(), From(report.Token()), WithResync())
			time.Sleep(3 * time.Second)
			changes, _ := w.stop()
			f := &follower{t: t, data: map[string]string{}, last: map[string]uint64{}, seen: map[string]int{}}
			for _, ch := range changes {
				f.take(ch)
			}
			if want := m.contents(""); !maps.Equal(f.data, want) || len(want) != 24 || !interrupted {
				t.Errorf("follows %v\nwant    %v", f.data, want)
			}
			if f.resets < 1 || split && f.resets < 2 {
				t.Errorf("%d resets", f.resets)
			}
		})
	}
}

// A reset whose scan is interrupted while keys change shows one snapshot all the same:
// another watch that goes on from its token is told nothing that was shown.
func TestP6_TokenOfAnInterruptedReset(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 1, 1)
		c := m.w.open("n1:7400")
		keys := m.fill(t, c, numbered("k%02d", 20)...)
		var report ScanReport
		for range c.Scan(context.Background(), All(), WithReport(&report)) {
		}
		m.fill(t, c, keys...)
		m.mu.Lock()
		m.streams.floors[[2]int{0, 0}] = m.shards[0].lastVersion()
		done := false
		m.streams.onPage = func(_ *fakeNode, _ *kvv1.ScanRequest, count int) error {
			if count != 2 || done {
				return nil
			}
			done = true
			m.mu.Lock()
			defer m.mu.Unlock()
			for _, v := range []string{"1", "2"} {
				m.append(m.shards[0], modelSet{version: m.shards[0].lastVersion() + 1, changes: []*kvv1.Change{
					{Kind: kvv1.ChangeKind_CHANGE_KIND_PUT, Key: []byte(bySlot(keys)[19]), Value: []byte(v)}}})
			}
			return wire.StatusFromError(kverr.New(kverr.Unavailable, "again"))
		}
		m.mu.Unlock()
		shown := map[string]Item{}
		var token Token
		for ch, err := range c.Watch(within(t, time.Second), All(), From(report.Token()), WithResync()) {
			if err != nil {
				t.Fatal(err)
			}
			for _, item := range ch.Items {
				shown[item.Key] = item
			}
			if token = ch.Token; ch.Last {
				break
			}
		}
		for ch, err := range c.Watch(within(t, time.Second), All(), From(token)) {
			if err != nil {
				break
			}
			for _, e := range ch.Events {
				t.Errorf("%s=%s of %d comes again; shown was %s of %d", e.Key, e.Value, ch.Version, shown[e.Key].Value, shown[e.Key].Version)
			}
		}
	})
}

// The first part of a reset has made the loop forget the keys of the whole arc. If the
// arc is split then, the other half needs a reset too, even if there is a replica again
// that remembers all its changes: most keys had none.
func TestP6_ResetOfASplitShardIsWhole(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 3, 1)
		c := m.w.open("n1:7400,n2:7400,n3:7400")
		keys := m.fillLarge(t, c, 60)
		f := &follower{t: t, data: m.contents(""), last: map[string]uint64{}, seen: map[string]int{}}
		var report ScanReport
		for range c.Scan(context.Background(), All(), KeysOnly(), WithReport(&report)) {
		}
		m.fill(t, c, keys[0])
		m.mu.Lock()
		for n := range 3 {
			m.streams.floors[[2]int{0, n}] = m.shards[0].lastVersion()
		}
		interrupted := false
		m.streams.onPage = func(_ *fakeNode, _ *kvv1.ScanRequest, count int) error {
			if count != 10 || interrupted {
				return nil
			}
			interrupted = true
			m.split(shardmap.SlotOf([]byte(bySlot(keys)[50])))
			return wire.StatusFromError(kverr.New(kverr.Unavailable, "again"))
		}
		m.mu.Unlock()
		w := watchAll(c, All(), From(report.Token()), WithResync())
		time.Sleep(3 * time.Second)
		changes, _ := w.stop()
		for _, ch := range changes {
			f.take(ch)
		}
		if want := m.contents(""); !maps.Equal(f.data, want) || f.resets != 2 || !interrupted {
			t.Errorf("follows %d of %d keys after %d resets", len(f.data), len(want), f.resets)
		}
	})
}
