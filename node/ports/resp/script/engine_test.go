package script

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

func TestCache(t *testing.T) {
	e := newEngine()
	s := load(t, e, "return 1")
	if want := "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"; s.SHA() != want {
		t.Errorf("got the digest %s, want %s", s.SHA(), want)
	}
	if found, _ := e.Lookup(strings.ToUpper(s.SHA())); found != s || load(t, e, "return 1") != s {
		t.Error("the script is not cached")
	}
	if _, err := e.Load([]byte("return (")); err == nil || e.Cached() != 1 {
		t.Errorf("got %v and %d scripts, want an error and 1", err, e.Cached())
	}
	e.Flush()
	if _, ok := e.Lookup(s.SHA()); ok || e.Cached() != 0 {
		t.Error("the script survived a flush")
	}
	if v, err := e.Run(t.Context(), s, Call{}); err != nil || v.Int != 1 {
		t.Errorf("a flushed script got %v, %v", v, err)
	}
}

func TestCacheEvictsTheLeastRecentlyUsed(t *testing.T) {
	e := newEngine()
	used, unused := load(t, e, "return 1"), load(t, e, "return 2")
	const size = 60000
	for i := range maxCacheBytes/size + 10 {
		load(t, e, fmt.Sprintf("return %d, '%s'", i, strings.Repeat("x", size)))
		if _, ok := e.Lookup(used.SHA()); !ok {
			t.Fatal("a script in use was evicted")
		}
	}
	if _, ok := e.Lookup(unused.SHA()); ok || e.Cached() > maxCacheBytes/size {
		t.Errorf("%d scripts are cached; the unused one: %t", e.Cached(), ok)
	}
}

func TestReadOnlyFlag(t *testing.T) {
	for source, want := range map[string]bool{
		"return 1":                          false,
		"#!lua flags=allow-oom\n":           false,
		"#!lua flags=allow-oom,no-writes\n": true,
	} {
		if got := load(t, newEngine(), source).ReadOnly(); got != want {
			t.Errorf("%q: got %t, want %t", source, got, want)
		}
	}
}

func TestDifferencesFromRedis(t *testing.T) {
	const at = " script: SHA, on @user_script:1."
	checkExamples(t, []example{
		{`return coroutine.wrap(1)`, "-UNSUPPORTED user_script:1: 'coroutine' is not supported by Ringfort" + at},
		{`return loadstring("")`, "-UNSUPPORTED user_script:1: 'loadstring' is not supported by Ringfort" + at},
		{`redis.setresp(3)`, "-UNSUPPORTED RESP3 is not supported inside scripts by Ringfort." + at},
		{`redis.set_repl(redis.REPL_NONE)`, "-UNSUPPORTED Ringfort replicates every write: only REPL_ALL is supported." + at},
		{`local t = {} return {tostring(t), tostring(type), tostring(t)}`, `["table: 0x00000001", "function: 0x00000002", "table: 0x00000001"]`},
		{`return #{[3] = 1}`, "3"},
		{`return {cmsgpack.unpack("\129\192\1")}`, "-ERR user_script:1: table index is nil" + at}, // Redis omits the position
		{`return cjson.encode({b = 1, a = 2, c = 3})`, `"{\"b\":1,\"a\":2,\"c\":3}"`},
	})
}

func TestAStringCanBeBuiltByAppending(t *testing.T) {
	checkExamples(t, []example{
		{`local s = "" for i = 1, 4000 do s = s .. "0123456789" end return #s`, "40000"},
		{`local s = "" for i = 1, 20000 do local line = i .. "\n" s = s .. "line " .. line end return #s`, "208894"},
		// Strings that share a buffer stay as they were.
		{`local a = ("x"):rep(5000) .. "1" local b = a .. "2" local c = b .. "3" local d = b .. "4" local e = c .. "5"
		  return {a:sub(5000), b:sub(5000), c:sub(5000), d:sub(5000), e:sub(5000)}`, `["x1", "x12", "x123", "x124", "x1235"]`},
	})
}

func TestLongExpressions(t *testing.T) {
	checkExamples(t, []example{
		{"return #{" + strings.Repeat("1,", 3000) + "}", "3000"},
		{"local x = 1 return x" + strings.Repeat(" + x", 149), "150"},
		{"local x = 1 return #(x" + strings.Repeat(" .. x", 149) + ")", "150"},
	})
}

// The script tries every way to modify every table that it can reach, apart from KEYS and ARGV.
func TestSharedTablesAreReadOnly(t *testing.T) {
	checkExamples(t, []example{{`
		local seen, count, modified = {[KEYS] = true, [ARGV] = true}, 0, 0
		local attempts = {
			function(t) t.x = 1 end,
			function(t) t[next(t)] = nil end,
			function(t) rawset(t, "x", 1) end,
			function(t) table.insert(t, 1) end,
			function(t) setmetatable(t, {}) end,
			function(t) next(t) setmetatable({}, {__newindex = t}).x = 1 end,
		}
		local function visit(v)
			if seen[v] then return end
			seen[v] = true
			if getmetatable(v) then visit(getmetatable(v)) end
			for _, attempt in ipairs(attempts) do
				if pcall(attempt, v) then modified = modified + 1 end
			end
			if type(v) == "table" then
				count = count + 1
				for _, inner in pairs(v) do visit(inner) end
			end
		end
		visit(_G)
		return {count, modified}`, "[11, 0]"}})
}

func TestRunsAreIndependent(t *testing.T) {
	const source = `
		local before = {math.random(1e9), tostring({}), KEYS[1], #ARGV, getmetatable(ARGV) == nil}
		math.randomseed(7)
		KEYS[1], ARGV[1] = "changed", "added"
		setmetatable(ARGV, {})
		return before`
	e := newEngine()
	want := eval(e, source, newStore().call())
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 50 {
				eval(e, `pcall(error) error("failed")`, newStore().call("secret"))
				if got := eval(e, source, newStore().call()); got != want {
					t.Errorf("got %s, want %s", got, want)
					return
				}
			}
		})
	}
	wg.Wait()
}

func newEngine() *Engine {
	return NewEngine(clientmem.NewPool(512<<20, func() error { return kverr.New(kverr.Overloaded, "no memory") }))
}

// crowd runs many copies of a script. The command "hold" blocks until the crowd is dismissed.
type crowd struct {
	engine  *Engine
	holding atomic.Int32
	gate    chan struct{}
	results chan error
}

func newCrowd(t *testing.T, source string, n int) *crowd {
	c := &crowd{engine: newEngine(), gate: make(chan struct{}), results: make(chan error, n)}
	s := load(t, c.engine, source)
	for range n {
		go func() {
			_, err := c.engine.Run(context.Background(), s, Call{Command: c.command})
			c.results <- err
		}()
	}
	synctest.Wait()
	return c
}

func (c *crowd) command(args [][]byte) protocol.Value {
	if string(args[0]) == "slow" {
		<-time.After(2 * lightDuration)
	} else {
		c.holding.Add(1)
		<-c.gate
	}
	return protocol.OK
}

// dismiss lets the scripts finish, and counts them by the reason for which they were stopped.
func (c *crowd) dismiss() map[Reason]int {
	close(c.gate)
	reasons := map[Reason]int{}
	for range cap(c.results) {
		reasons[reasonOf(<-c.results)]++
	}
	return reasons
}

func TestHeavyRunsDoNotStarveLightOnes(t *testing.T) {
	for name, source := range map[string]string{
		"steps":  fmt.Sprintf(`for i = 1, %d do end redis.call("hold")`, 2*lightSteps),
		"memory": fmt.Sprintf(`string.rep("x", %d) redis.call("hold")`, lightMemory),
		"time":   `redis.call("slow") for i = 1, 1000 do end redis.call("hold")`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const n = maxQueuedRuns + 10
				c := newCrowd(t, source, n)
				<-time.After(time.Second)
				heavy := c.engine.lanes.heavy.places
				if got := int(c.holding.Load()); got != heavy {
					t.Errorf("%d heavy scripts are running, want %d", got, heavy)
				}
				if got := eval(c.engine, `return 1`, Call{}); got != "1" {
					t.Errorf("a light script got %s", got)
				}
				if got := c.dismiss(); got[0] != heavy+maxQueuedRuns || got[0]+got[QueueLimit] != n {
					t.Errorf("got the reasons %v, want %d to finish and the others refused", got, heavy+maxQueuedRuns)
				}
			})
		})
	}
}

func TestLightRunsWaitForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 3 * maxLightRuns
		c := newCrowd(t, `redis.call("hold")`, n)
		if got := c.holding.Load(); got != maxLightRuns {
			t.Errorf("%d scripts are running, want %d", got, maxLightRuns)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.engine.Run(ctx, load(t, c.engine, `return 1`), Call{}); reasonOf(err) != Canceled {
			t.Errorf("a waiting script got %v, want cancellation", err)
		}
		if got := c.dismiss(); got[0] != n {
			t.Errorf("got the reasons %v, want all to finish", got)
		}
	})
}

const releaseLock = `
	if redis.call("get", KEYS[1]) == ARGV[1] then
		return redis.call("del", KEYS[1])
	end
	return 0`

// These scripts use the idioms of the common lock and rate-limit libraries.
func TestLocksAndRateLimits(t *testing.T) {
	const fixedWindow = `
		redis.call("set", KEYS[1], 0, "EX", ARGV[2], "NX")
		return {redis.call("incrby", KEYS[1], ARGV[1]), redis.call("pttl", KEYS[1])}`
	const extend = `return redis.call("pexpire", KEYS[1], ARGV[1] + redis.call("pttl", KEYS[1]))`
	const cellRate = `
		redis.replicate_commands()
		local clock, interval = redis.call("TIME"), ARGV[1] / ARGV[2]
		local now = clock[1] - 1600000000 + clock[2] / 1e6
		local due = math.max(tonumber(redis.call("GET", KEYS[1]) or now), now) + interval
		if due - now > 2 * interval then return {0, tostring(due - now - 2 * interval)} end
		redis.call("SET", KEYS[1], due, "EX", math.ceil(due - now))
		return {1, redis.call("GET", KEYS[1])}`
	e, db := newEngine(), newStore()
	for i, step := range []struct{ source, args, want string }{
		{fixedWindow, "2 60", "[2, 60000]"},
		{extend, "1700000000000", "1"},
		{fixedWindow, "3 60", "[5, 1700000060000]"},
		{releaseLock, "4", "0"},
		{releaseLock, "5", "1"},
		{cellRate, "1 4", `[1, "100000000.5"]`},
		{cellRate, "1 4", `[1, "100000000.75"]`},
		{cellRate, "1 4", `[0, "0.25"]`},
	} {
		if got := eval(e, step.source, db.call(strings.Fields(step.args)...)); got != step.want {
			t.Errorf("step %d: got %s, want %s", i, got, step.want)
		}
	}
}

func BenchmarkReleaseLock(b *testing.B) {
	e, token := newEngine(), protocol.Bulk("0123456789abcdef")
	sha := load(b, e, releaseLock).SHA()
	c := newStore().call(string(token.Text))
	c.Command = func([][]byte) protocol.Value { return token }
	b.ReportAllocs()
	for b.Loop() {
		s, _ := e.Lookup(sha)
		if v, err := e.Run(b.Context(), s, c); err != nil || v.Kind != protocol.KindBulk {
			b.Fatal(v, err)
		}
	}
}
