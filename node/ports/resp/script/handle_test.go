package script

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// Exactly the commands named "drop" must count as discarded.
func TestOnlyAStatementDiscardsItsReply(t *testing.T) {
	e := newEngine()
	for _, source := range []string{
		"redis.call('drop')",
		"return redis.call('keep')",
		"local n = redis.call('keep')",
		"if redis.call('keep') then end",
		"local t = {redis.call('keep')}",
		"for _ in redis.call, 'keep', 0 do break end",
		"redis.call('drop') assert(redis.call('keep')) redis.pcall('drop') assert(redis.pcall('keep'))",

		// Aliases and impostors.
		"local call = redis.pcall call('drop') return 1",
		"local t = {redis.call} t[1]('drop') assert(t[1] == redis.call)",
		"local function f() return redis.call, error end f()('drop')",
		"local function f(...) (...)('drop') end f(redis.call, error)",
		"local call = redis.call local redis = {call = function(c) assert(call(c)) end} redis.call('keep')",
		"local t = {call = function(_, c) assert(redis.call(c)) end} t:call('keep')",

		// Calls inside a statement.
		"redis.call(redis.call('keep') and 'drop')",
		"assert(redis.call('keep'))",
		"redis[redis.call('keep') and 'call']('drop')",
		"local function f() redis.call('drop') return 'keep' end assert(redis.call(f()))",
		"local t = setmetatable({}, {__index = function() return redis.call('keep') and 'drop' end}) redis.call(t.x)",
		"string.gsub('keep', '.+', redis.call)",

		// Tail calls.
		"local function f() return redis.call('keep') end local n = f()",
		"local function f() return redis.call('keep') end f()",

		// Protected calls, and statements that an error interrupts.
		"local ok, n = pcall(redis.call, 'keep')",
		"pcall(redis.call, 'keep')",
		"pcall(function() local n = redis.call('keep') end)",
		"assert(not pcall(function() redis.call('drop', 'fail') end)) return redis.call('keep')",
		"pcall(function() redis.call(error()) end) return redis.call('keep')",
		"redis.pcall('drop', 'fail') redis.pcall({}) return redis.call('keep')",
		"xpcall(function() error('keep', 0) end, redis.call)",

		// Coroutines would need cases here if scripts had them.
		"assert(not pcall(function() return coroutine end)) redis.call('drop')",
	} {
		h, commands := new(Handle), 0
		s, err := e.Load([]byte(source))
		if err != nil {
			t.Fatal(err)
		}
		reply, err := e.Run(t.Context(), s, Call{Handle: h, Command: func(args [][]byte) protocol.Value {
			h.Wait("", func() {
				if e.lanes.light.running > 0 {
					t.Error("a waiting script holds its lane")
				}
			})
			commands++
			if want := string(args[0]) == "drop"; h.Discards() != want {
				t.Errorf("%s: Discards is %v for command %d", source, !want, commands)
			}
			if string(args[len(args)-1]) == "fail" {
				return protocol.Errorf("ERR failed")
			}
			return protocol.Int(1)
		}})
		want := strings.Count(source, "'drop'") + strings.Count(source, "'keep'")
		if err != nil || reply.IsError() || commands != want {
			t.Errorf("%s: ran %d of %d commands, and returned %v, %v", source, commands, want, reply, err)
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

func TestAStatementCostsNoMoreThanACallWhoseResultIsKept(t *testing.T) {
	ticksOf := func(call string) (ticks int) {
		e, h := newEngine(), new(Handle)
		s := load(t, e, "local function f() end for i = 1, 100 do "+call+" end return redis.call('ping')")
		_, err := e.Run(t.Context(), s, Call{Handle: h, Command: func([][]byte) protocol.Value {
			ticks = h.machine.ticks
			return protocol.Null
		}})
		if err != nil {
			t.Fatal(err)
		}
		return ticks
	}
	if discarded, kept := ticksOf("f(1)"), ticksOf("local x = f(1)"); discarded != kept || kept == 0 {
		t.Errorf("the statements cost %d ticks, and the assignments %d", discarded, kept)
	}
}
