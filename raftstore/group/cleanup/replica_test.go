package cleanup

import (
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/collection"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// testShard is a leader at shard time 100. It counts proposals, and applies none to its database.
type testShard struct {
	*Replica
	*pebble.DB
	t                *testing.T
	afterRead        func()       // runs when an iterator has been opened
	ignored          state.OpKind // proposals of this kind get no answer
	swept, reclaimed atomic.Int32
}

func newTestShard(t *testing.T) *testShard {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	s := &testShard{DB: db, t: t, afterRead: func() {}}
	s.Replica = New(Env{
		ID: 2, DB: s, Deadlines: statedb.Read(s),
		Locks: locks.NewMonitor(nil, nil).NewTable(nil), Propose: s.count, Stop: t.Context().Done(),
		Shard: func() Shard {
			return Shard{Serving: t.Context().Err() == nil, Slots: shardmap.Arc{To: shardmap.Slots}, Time: 100}
		},
		ReadFailed: func(message string, err error) { t.Error(message, err) },
	})
	return s
}

func (s *testShard) NewIter(o *pebble.IterOptions) (*pebble.Iterator, error) {
	defer s.afterRead()
	return s.DB.NewIter(o)
}

func (s *testShard) count(w *replica.Write) {
	kind := w.Ops[0].Kind
	if kind == state.OpSweep {
		s.swept.Add(1)
	} else {
		s.reclaimed.Add(1)
	}
	if kind != s.ignored {
		w.Done(nil, 0, nil)
	}
}

// store writes an expired key and a garbage marker, and returns the function that reports them.
func (s *testShard) store(name string) (report func()) {
	key, id := []byte(name), collection.NewID(1, 0)
	index, _ := state.DeadlineSpan(shardmap.SlotOf(key))
	marker, _ := state.MarkerSpan(shardmap.SlotOf(key), 1)
	err := errors.Join(
		s.Set(append(binary.BigEndian.AppendUint64(index, 1), key...), nil, pebble.NoSync),
		s.Set(append(marker, id[:]...), append([]byte{byte(len(key))}, key...), pebble.NoSync))
	if err != nil {
		s.t.Error(err)
	}
	return func() {
		s.Applied([]changes.Entry{{Changes: []state.Change{{Key: key, Expires: 1}}}}, nil, []state.Garbage{{Key: key, Due: 1}})
	}
}

func TestP11_AHungJobHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads, sweeps, reclaims, healthy := newTestShard(t), newTestShard(t), newTestShard(t), newTestShard(t)
		reads.afterRead = func() { <-t.Context().Done() }
		sweeps.ignored, reclaims.ignored = state.OpSweep, state.OpReclaim
		shards := []*testShard{reads, sweeps, reclaims, healthy}
		var jobs sync.WaitGroup
		t.Cleanup(jobs.Wait)
		jobs.Go(func() {
			for _, key := range []string{"a", "b", "c"} {
				for _, s := range shards {
					s.store(key)()
					s.Tick(&jobs)
				}
				time.Sleep(Interval)
			}
		})
		time.Sleep(3 * Interval)
		for i, want := range [][2]int32{{0, 0}, {1, 3}, {3, 1}, {3, 3}} {
			if got := [2]int32{shards[i].swept.Load(), shards[i].reclaimed.Load()}; got != want {
				t.Errorf("shard %d proposed %v sweeps and reclamations, want %v", i, got, want)
			}
		}
	})
}

// A state that is replaced while its index is read has another index, which is read too, but only once.
func TestDeadlinesOfAReplacedStateAreReadAgain(t *testing.T) {
	s := newTestShard(t)
	s.afterRead = sync.OnceFunc(func() {
		s.store("a")
		s.Replaced()
	})
	for i, want := range []int{0, 1, 0} {
		if ops, _, err := s.collect(); err != nil || len(ops) != want {
			t.Errorf("sweep %d found %d keys, want %d (%v)", i, len(ops), want, err)
		}
	}
}
