package backup

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// meanwhile is a storage in which something happens right after the first list of a prefix.
type meanwhile struct {
	Storage
	prefix string
	do     func()
}

func (m *meanwhile) List(ctx context.Context, prefix string) ([]Object, error) {
	found, err := m.Storage.List(ctx, prefix)
	if do := m.do; do != nil && prefix == m.prefix {
		m.do = nil
		do()
	}
	return found, err
}

// While nothing changes, each segment takes the place of the one before.
func TestReadingBesideAnIdleFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, storage := newLive(t), newObjects()
		end := l.follow(storage, FollowOptions{})
		l.write(20)
		time.Sleep(time.Minute)
		busy := &meanwhile{storage, segmentPrefix, func() { time.Sleep(5 * time.Second) }}
		if err := l.past(busy, nil, time.Now().Add(-10*time.Second)); err != nil {
			t.Error(err)
		}
		l.must(end())
	})
}

func TestReadingBesideAPrune(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage, m := newObjects(), newMemory(1)
		m.fill(rand.New(rand.NewPCG(1, 2)), 10<<10)
		create(t, m, storage)
		time.Sleep(time.Second)
		create(t, m, storage)
		same(t, restore(t, &meanwhile{storage, manifestPrefix, func() {
			if done, err := Prune(t.Context(), storage, Keep{}, false); err != nil || len(done.Backups) != 1 {
				t.Errorf("%+v, %v", done, err)
			}
		}}), m)
	})
}
