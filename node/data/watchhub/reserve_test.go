package watchhub

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// A backup that pauses for longer than the usual history must not have to copy everything again.
func TestOnlyAWatchOfAllDataUsesTheReserve(t *testing.T) {
	const writes, ample, scarce = 500, 1 << 20, 1 << 10
	everything := []Range{{}}
	var databaseZero []Range
	for _, r := range database.Number(0).StoreRange(database.Range{}) {
		databaseZero = append(databaseZero, Range(r))
	}
	for name, row := range map[string]struct {
		filter  Filter
		reserve int64
		want    error
	}{
		"all data":           {Filter{Ranges: everything}, ample, nil},
		"database 0":         {Filter{Ranges: databaseZero}, ample, nil},
		"beyond the reserve": {Filter{Ranges: everything}, scarce, kverr.Compacted},
		"keys only":          {Filter{Ranges: everything, KeysOnly: true}, ample, kverr.Compacted},
		"a prefix":           {prefixRequest(1, "a").Filter, ample, kverr.Compacted},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowWatch(t, row.filter, row.reserve, writes, func(t *testing.T, n *testNode, s *Stream) {
				if got, err := readChanges(t, s, writes); !errors.Is(err, row.want) {
					t.Errorf("after %d of %d changes: %v, want %v", got, writes, err, row.want)
				}
				n.wantReserve(t, row.reserve)
			})
		})
	}
	t.Run("closed while behind", func(t *testing.T) {
		withSlowWatch(t, Filter{Ranges: everything}, ample, writes, func(t *testing.T, n *testNode, s *Stream) {
			if n.reserve.Load() == ample {
				t.Error("the watch does not use the reserve")
			}
			s.Close()
			n.wantReserve(t, ample)
		})
	})
}

func TestSetsThatExceedTheClientMemoryAreSentOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pool := newTestNode(1, 1<<10), clientmem.NewPool(1<<20, nil)
		defer n.hub.Close()
		n.hub.opts.Memory = pool
		watch := func() *Stream {
			s := n.hub.NewStream(Heartbeat, nil)
			n.create(t, s, Request{Filter: Filter{Ranges: []Range{{}}}, Arcs: []Arc{{Slots: allSlots}}})
			synctest.Wait()
			return s
		}
		want := func(s *Stream, end error) {
			t.Helper()
			if _, err := readChanges(t, s, 3); !errors.Is(err, end) {
				t.Errorf("got %v, want %v", err, end)
			}
		}
		live := watch()
		n.write(state.ChangePut, "a", "b", strings.Repeat("k", 2<<20))
		want(live, nil)
		second := watch()
		want(second, kverr.Overloaded)
		second.Close()
		live.Close()
		retried := watch()
		want(retried, nil)
		retried.Close()
		if held := pool.InUse(); held != 0 {
			t.Errorf("%d bytes remain charged", held)
		}
	})
}

// withSlowWatch runs a test on a stream that has read none of the writes.
func withSlowWatch(t *testing.T, filter Filter, reserve int64, writes int, test func(*testing.T, *testNode, *Stream)) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(1, 1<<10)
		defer n.hub.Close()
		n.share.Store(4 << 10)
		n.reserve.Store(reserve)
		s := n.hub.NewStream(Heartbeat, nil)
		defer s.Close()
		n.create(t, s, Request{Filter: filter, Arcs: []Arc{{Slots: allSlots}}})
		for range writes {
			n.write(state.ChangePut, "a/key")
			synctest.Wait()
		}
		test(t, n, s)
	})
}

// readChanges reads until the stream has sent the wanted number of changes, or an end.
func readChanges(t *testing.T, s *Stream, want int) (got int, end error) {
	for range want {
		batch, err := s.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range batch.Events {
			if got += e.Deliveries; e.Err != nil || got == want {
				return got, e.Err
			}
		}
	}
	return got, errors.New("the other changes never arrive")
}

// wantReserve checks what is free once a write has let the buffer drop what nobody retains.
func (n *testNode) wantReserve(t *testing.T, want int64) {
	t.Helper()
	n.write(state.ChangePut, "a/key")
	synctest.Wait()
	if free := n.reserve.Load(); free != want {
		t.Errorf("%d of the reserve's %d bytes are free", free, want)
	}
}
