package backup_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/kverr"
)

// spread is a cluster of the present release, whose shards are on several nodes.
type spread struct {
	*memory
	nodes      int
	shardBytes uint64
	fail       func(of *adminv1.CutShard) error

	counting     sync.Mutex
	reading      map[string]int // by node
	total        int
	most, onNode int            // reads at a time
	begun        map[uint32]int // how often each range was read from its beginning
	released     map[uint64]bool
}

func newSpread(nodes, shards int, shardBytes uint64) *spread {
	s := &spread{memory: newMemory(shards), nodes: nodes, shardBytes: shardBytes, fail: func(*adminv1.CutShard) error { return nil }}
	s.fill(rand.New(rand.NewPCG(1, 2)), 200<<10)
	return s
}

func (s *spread) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	time.Sleep(time.Millisecond) // the resolution of backup ids
	cut, err := s.memory.Cut(ctx)
	for i, shard := range cut.GetShards() {
		shard.NodeId, shard.Bytes = fmt.Sprint(i%s.nodes), s.shardBytes
	}
	s.reading, s.begun, s.released = make(map[string]int), make(map[uint32]int), make(map[uint64]bool)
	return cut, err
}

func (s *spread) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	if err := s.count(of, after, 1); err != nil || of.GetShard() == 0 {
		return nil, err
	}
	time.Sleep(time.Second)
	if err := s.count(of, after, -1); err != nil {
		return nil, err
	}
	return s.memory.Read(ctx, cut, of, after)
}

func (s *spread) count(of *adminv1.CutShard, after []byte, delta int) error {
	s.counting.Lock()
	defer s.counting.Unlock()
	if of.GetShard() == 0 {
		return s.fail(of)
	}
	s.total, s.reading[of.GetNodeId()] = s.total+delta, s.reading[of.GetNodeId()]+delta
	s.most, s.onNode = max(s.most, s.total), max(s.onNode, s.reading[of.GetNodeId()])
	switch {
	case s.released[of.GetShard()]:
		return errors.New("the shard was released")
	case delta < 0:
		return s.fail(of)
	case after == nil:
		s.begun[of.GetFrom()]++
	}
	return nil
}

func (s *spread) Release(_ context.Context, _ []byte, of *adminv1.CutShard) {
	s.counting.Lock()
	defer s.counting.Unlock()
	s.released[of.GetShard()] = true
}

func (s *spread) create(t *testing.T, to locations.Storage, o writing.Options) *writing.Created {
	t.Helper()
	made, err := writing.Create(t.Context(), s, to, o)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func TestBK1_RangesAreReadInParallelAndLoseNoKey(t *testing.T) {
	for nodes, want := range map[int]int{1: writing.FewestRanges, 3: 6, 10: 20, 40: writing.RangesPerNode * writing.NodesAtOnce} {
		synctest.Test(t, func(t *testing.T) {
			s, storage := newSpread(nodes, nodes+2, 3*writing.RangeBytes), newObjects()
			made := s.create(t, storage, writing.Options{})
			same(t, restore(t, storage), s.memory)
			if s.most != want || s.onNode != max(writing.RangesPerNode, writing.FewestRanges/nodes) {
				t.Errorf("%d nodes served %d ranges at a time, and one node %d; want %d", nodes, s.most, s.onNode, want)
			}
			if len(s.released) != s.shards || len(s.begun) < 3*s.shards || made.Format != backup.FlatFormat {
				t.Errorf("%d of %d shards were released after %d ranges, in format %d", len(s.released), s.shards, len(s.begun), made.Format)
			}
		})
	}
}

func TestOnlyTheRangeThatFailedIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, storage, failures := newSpread(1, 1, 4*writing.RangeBytes), newObjects(), writing.RangeTries-1
		s.fail = func(of *adminv1.CutShard) error {
			if of.GetFrom() == 4096 && failures > 0 {
				failures--
				return kverr.Unavailable
			}
			return nil
		}
		s.create(t, storage, writing.Options{})
		same(t, restore(t, storage), s.memory)
		if got, want := fmt.Sprint(s.begun), "map[0:1 4096:3 8192:1 12288:1]"; got != want {
			t.Errorf("the ranges were read %s times, want %s", got, want)
		}
	})
}

func TestANodeMayFailOnceItsShardsAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, storage := newSpread(2, 3, 0), newObjects()
		s.fail = func(of *adminv1.CutShard) error {
			if of.GetNodeId() == "1" && s.released[3] {
				return kverr.Unavailable
			}
			return nil
		}
		slow := watchedPuts{storage, func(name string, data []byte) error {
			if strings.HasPrefix(name, locations.ManifestPrefix) {
				time.Sleep(time.Hour)
			}
			return storage.Put(t.Context(), name, data)
		}}
		s.create(t, contextual{slow}, writing.Options{})
	})
}

// contextual is a storage whose Put fails if its context has ended meanwhile.
type contextual struct{ locations.Storage }

func (c contextual) Put(ctx context.Context, name string, data []byte) error {
	return errors.Join(c.Storage.Put(ctx, name, data), context.Cause(ctx))
}
