package cleanup

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

var trimmedKey = []byte("trimmed")

// storeTrimmed writes the head and the marker of a sorted set with three stale members and some others.
// It returns the function that reports the marker.
func (s *testShard) storeTrimmed(members int) (report func()) {
	c := collection.Open(collection.Head{}, nil)
	run := func(name, first, second string) {
		cmd := collection.NewCommand(name, []byte(first), []byte(second))
		cmd.Rules = collection.Rules5
		if _, _, err := c.Run(cmd, 1, new(collection.Cost)); err != nil {
			s.t.Fatal(err)
		}
	}
	for i := range 3 {
		run("zadd", "0", fmt.Sprintf("%900000d", i))
	}
	for i := range members {
		run("zadd", "1", fmt.Sprint(i))
	}
	run("zremrangebyscore", "0", "0")
	head, slot := c.Head(), shardmap.SlotOf(trimmedKey)
	head.ID = collection.NewID(1, 0)
	value := state.Value{Version: 1, Collection: true, Data: head.Encode()}
	marker, _ := state.MarkerSpan(slot, 0)
	err := errors.Join(
		s.Set(state.DataKey(nil, slot, trimmedKey), value.AppendTo(nil), pebble.NoSync),
		s.Set(append(marker, head.ID[:]...), append([]byte{byte(len(trimmedKey))}, trimmedKey...), pebble.NoSync))
	if err != nil {
		s.t.Fatal(err)
	}
	return func() { s.Applied(nil, nil, []state.Garbage{{Key: trimmedKey}}) }
}

func TestAPurgeWithLittleToGainTakesOneStepPerInterval(t *testing.T) {
	for _, row := range []struct {
		members int
		urgent  bool
		want    int
	}{{10, false, 30}, {100, false, 3}, {100, true, 30}} {
		s, steps := newTestShard(t), 0
		report := s.storeTrimmed(row.members)
		report()
		for i := range 30 {
			now := 1 + uint64(i)*uint64(Interval.Microseconds())/10
			if ops, _ := s.garbage.next(Shard{Slots: shardmap.Arc{To: shardmap.Slots}, Time: now, Urgent: row.urgent}); len(ops) > 0 {
				steps++
				report()
			}
		}
		if steps != row.want {
			t.Errorf("%+v: %d steps", row, steps)
		}
	}
}

func TestTX9_ThePurgeOfALockedKeyGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestShard(t)
		s.env.Locks = locks.NewMonitor(func() time.Duration { return 0 }, func(shardmap.Slot) shardmap.ShardID { return 2 }).NewTable(nil)
		held := []*state.Intent{{Txn: state.Txn{Then: []state.Op{{Kind: state.OpDelete, Key: trimmedKey}}}}}
		s.env.Locks.Update(state.LockChanges{Locked: held}, func() {})
		s.storeTrimmed(1)()
		s.reclaim()
		whileLocked := s.reclaimed.Load()
		s.env.Locks.Update(state.LockChanges{Unlocked: held}, func() {})
		synctest.Wait()
		if total := s.reclaimed.Load(); whileLocked != 0 || total != 1 {
			t.Errorf("%d steps were proposed under the lock, and %d in total", whileLocked, total)
		}
	})
}
