package script

import (
	"testing"

	"github.com/ringfort/ringfort/node/resp/protocol"
)

func TestOnlyAStatementDiscardsItsReply(t *testing.T) {
	for source, want := range map[string]bool{
		"redis.call('x')": true, "local call = redis.pcall call('x') return 1": true,
		"return redis.call('x')": false, "local n = redis.call('x')": false, "if redis.call('x') then end": false,
		"local t = {redis.call('x')}": false, "local ok, n = pcall(redis.call, 'x')": false,
		"local function f() return redis.call('x') end local n = f()": false,
		"pcall(function() local n = redis.call('x') end)":             false, "string.gsub('x', 'x', redis.call)": false,
	} {
		e, h, got := newEngine(), new(Handle), !want
		s, err := e.Load([]byte(source))
		if err != nil {
			t.Fatal(err)
		}
		_, err = e.Run(t.Context(), s, Call{Handle: h, Command: func([][]byte) protocol.Value {
			h.Wait("", func() {
				if len(e.lanes.light) > 0 {
					t.Error("a waiting script holds its lane")
				}
			})
			got = h.Discards()
			return protocol.Int(1)
		}})
		if err != nil || got != want {
			t.Errorf("%s: Discards is %v, and the error %v", source, got, err)
		}
	}
}

func TestP8_SilentShardsLeaveRoomForTheScriptsOfOthers(t *testing.T) {
	room := waitingRoom{capacity: 1000, byShards: make(map[string]int)}
	// fill counts the runs that can wait for each of some shards in turn, and leaves them waiting for the last.
	fill := func(shards ...string) (runs int) {
		for ; runs < room.capacity; runs++ {
			var s seat
			for _, shard := range shards {
				if !room.take(&s, shard, 1) {
					return runs
				}
			}
		}
		return runs
	}
	if first, second, healthy := fill("healthy", "a"), fill("healthy", "b"), fill("healthy"); first != 500 || second != 250 || healthy < 80 {
		t.Errorf("two silent shards have %d and %d runs, and leave room for %d", first, second, healthy)
	}
}
