package script

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// allocated returns the number of bytes that f allocates, garbage included.
func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// The clock stands still in a bubble, so the time limit cannot strike first on a busy machine.
func TestRunawayScripts(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	const (
		big    = `local s = ("x"):rep(2^20) `
		keep   = `local all = {} for i = 1, 1e9 do all[i] = `
		chain  = `local t for i = 1, 1e9 do `
		shared = `local t = {("x"):rep(100)} for i = 1, 60 do t = {t, t} end `
	)
	tests := []struct {
		name, source string
		want         Reason
	}{
		{"loop", `while true do end`, StepLimit},
		{"commands", `while true do redis.call("get", "none") end`, StepLimit},
		{"backtracking", `return ("a"):rep(40):find(("a*"):rep(40) .. "b")`, StepLimit},
		{"long set", big + `return s:find("[" .. ("y"):rep(1e5) .. "]")`, StepLimit},
		{"balance", `return ("("):rep(1e6):find("%b()")`, StepLimit},
		{"plain search", big + `return (s .. s):find(s .. "y", 1, true)`, StepLimit},
		{"empty captures", big + `return s:gsub("(y?)", ("%1"):rep(1e5))`, StepLimit},
		{"insert far before", `table.insert({}, -2^31, 1)`, StepLimit},
		{"long keys", big + `local t = {} for i = 1, 1e9 do t[s:sub(i)] = 1 end`, StepLimit},
		{"numeric string", `local s = ("0"):rep(2^20) while true do local n = s + 1 end`, StepLimit},
		{"struct format", big + `while true do struct.size(s) end`, StepLimit},
		{"struct terminator", big + `s = s .. "\0" while true do struct.unpack("s", s) end`, StepLimit},

		{"doubling", `local s = "x" while true do s = s .. s end`, MemoryLimit},
		{"wide concatenation", big + `return s` + strings.Repeat(" .. s", 150), MemoryLimit},
		{"rep", `return ("x"):rep(1e12)`, MemoryLimit},
		{"format", big + `local t = {} for i = 1, 500 do t[i] = s end return ("%s"):rep(500):format(unpack(t))`, MemoryLimit},
		{"gsub", big + `return ("y"):rep(500):gsub(".", function() return s end)`, MemoryLimit},
		{"upper", big + keep + `s:upper() end`, MemoryLimit},
		{"table.concat", big + `local t = {} for i = 1, 500 do t[i] = i end return table.concat(t, s)`, MemoryLimit},
		{"table.insert", `local t = {} while true do table.insert(t, 1) end`, MemoryLimit},
		{"arrays", chain + `t = {t} for j = 2, 5000 do t[j] = true end end`, MemoryLimit},
		{"sparse arrays", keep + `{[250000] = 1} end`, MemoryLimit},
		{"rawset", keep + `rawset({}, 250000, 1) end`, MemoryLimit},
		{"fields", `local t = {} for i = 1, 1e9 do t["k" .. i] = i end`, MemoryLimit},
		{"empty tables", keep + `{{}, {}, {}} end`, MemoryLimit},
		{"small tables", chain + `t = {next = t} end`, MemoryLimit},
		{"mixed tables", chain + `t = {next = t, [true] = 1} end`, MemoryLimit},
		{"spread", chain + `t = {t, ("x"):rep(5000):byte(1, -1)} end`, MemoryLimit},
		{"closures", chain + `local previous = t t = function() return previous end end`, MemoryLimit},
		{"local functions", chain + `local previous = t local function f() return previous end t = f end`, MemoryLimit},
		{"iterators", keep + `("a"):gmatch("a") end`, MemoryLimit},
		{"large replies", `while true do redis.call("get", "big") end`, MemoryLimit},
		{"large arguments", big + `while true do redis.call("set", "k", s) end`, MemoryLimit},
		{"error messages", big + `while true do pcall(function() error(s) end) end`, MemoryLimit},
		{"shared result", shared + `return t`, MemoryLimit},
		{"shared JSON", shared + `return cjson.encode(t)`, MemoryLimit},
		{"shared MessagePack", big + `local t = {s} t[2], t[3] = t, t return cmsgpack.pack(t)`, MemoryLimit},
		{"MessagePack maps", `return cmsgpack.unpack("\221\255\255\255\255" .. ("\129\161a\1"):rep(1e6))`, MemoryLimit},
		{"JSON objects", `return cjson.decode("[" .. ('{"a":1},'):rep(1e6) .. "1]")`, MemoryLimit},
		{"struct.pack", big + keep + `struct.pack("c0s", s, s) end`, MemoryLimit},

		{"recursion", `local function f() return 1 + f() end return f()`, StackLimit},
		{"tail recursion", `local function f() return f() end return f()`, StackLimit},
		{"metamethods", `return setmetatable({}, {__index = function(t, k) return t[k] end}).x`, StackLimit},
		{"callbacks", `local function f() ("a"):gsub("a", f) end f()`, StackLimit},
		{"nested pcall", `local function f() pcall(f) end f()`, StackLimit},
		{"arguments", `local function f(...) f(1, ...) end f(unpack({}, 1, 7000))`, StackLimit},
		{"deep pattern", big + `return s:find(("x?"):rep(1e5))`, StackLimit},
		{"deep MessagePack", `return cmsgpack.unpack(("\145"):rep(1e6))`, StackLimit},
		{"cyclic result", `local t = {} t[1] = t return t`, StackLimit},

		{"pcall", `pcall(string.rep, "x", 1e12) return redis.call("set", "after", 1)`, MemoryLimit},
		{"pcall of recursion", `local function f() f() end pcall(f) return redis.call("set", "after", 1)`, StackLimit},
		{"xpcall", `xpcall(function() while true do end end, function() redis.call("set", "after", 1) end)`, StepLimit},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, db := newEngine(), newStore()
				db.values["big"] = make([]byte, 1<<20)
				s := load(t, e, tt.source)
				var err error
				bytes := allocated(func() { _, err = e.Run(t.Context(), s, db.call()) })
				if reasonOf(err) != tt.want {
					t.Fatalf("got %v, want %v", err, &StoppedError{Reason: tt.want})
				}
				// The meter ignores short-lived garbage, such as the numbers of a loop.
				if limit := maxMemory + maxMemory/8; bytes > limit {
					t.Errorf("allocated %d MiB, want at most %d", bytes>>20, limit>>20)
				}
				if _, ok := db.values["after"]; ok {
					t.Error("the script went on after it was stopped")
				}
				if got := eval(e, `return 1`, db.call()); got != "1" {
					t.Errorf("the next script got %s", got)
				}
			})
		})
	}
}

// These scripts finish. The virtual machine would allocate far more for them than the meter sees.
func TestHiddenAllocations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, source := range map[string]string{
			"key in an error": `local s = ("x"):rep(2^20) for i = 1, 100 do pcall(function() return (nil)[s] end) end`,
			"table arg":       `local function f(...) end local function g(...) for i = 1, 1000 do f(...) end end g(unpack({}, 1, 2000))`,
			"large index":     `local t = {} t[5e6] = 1`,
		} {
			e := newEngine()
			s := load(t, e, source)
			var err error
			if bytes := allocated(func() { _, err = e.Run(t.Context(), s, Call{}) }); err != nil || bytes > 4<<20 {
				t.Errorf("%s: allocated %d KiB, error %v", name, bytes>>10, err)
			}
		}
	})
}

func TestStoredNumbersDoNotKeepTheirBlocksAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live := func() int {
			var stats runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&stats)
			return int(stats.HeapAlloc)
		}
		const n = 20000
		source := fmt.Sprintf(`local t = {} for i = 1, %d do for j = 200, 232 do t[i] = j end end redis.call("x") return #t`, n)
		before, during := live(), 0
		eval(newEngine(), source, Call{Command: func([][]byte) protocol.Value { during = live(); return protocol.OK }})
		if during == 0 || during-before > n*elementSize {
			t.Errorf("%d numbers hold %d bytes, but are charged %d", n, during-before, n*elementSize)
		}
	})
}

func TestLargeValuesFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		value := strings.Repeat("x", 1<<20)
		got := eval(newEngine(), `
			local n = 0
			for i = 1, 4 do
				redis.call("set", KEYS[1], cjson.encode({v = ARGV[i]:upper()}))
				n = n + #(cjson.decode(redis.call("get", KEYS[1])).v:gsub("%s+$", "") .. "!")
			end
			return n`, newStore().call(value, value, value, value))
		if want := fmt.Sprint(4 * (len(value) + 1)); got != want {
			t.Errorf("got %.200s, want %s", got, want)
		}
	})
}

func TestErrorRepliesAreShort(t *testing.T) {
	for _, source := range []string{`error(("x"):rep(1e6))`, `return {err = ("x"):rep(1e6)}`, `"` + strings.Repeat("x", 60000)} {
		if got := eval(newEngine(), source, Call{}); got[0] != '-' || len(got) > maxErrorBytes+100 {
			t.Errorf("%.30s: got %d bytes: %.50s", source, len(got), got)
		}
	}
}

func TestTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, calls := newEngine(), 0
		s := load(t, e, `while true do pcall(redis.call, "slow") end`)
		_, err := e.Run(t.Context(), s, Call{Command: func([][]byte) protocol.Value {
			calls++
			<-time.After(timelimit.Running/3 + time.Second/10)
			return protocol.OK
		}})
		if reasonOf(err) != TimeLimit || calls != 3 {
			t.Errorf("got %v after %d commands, want the time limit after 3", err, calls)
		}
	})
}

func TestCancellation(t *testing.T) {
	e, calls := newEngine(), 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := load(t, e, `while true do pcall(redis.call, "cancel") end`)
	_, err := e.Run(ctx, s, Call{Command: func([][]byte) protocol.Value { calls++; cancel(); return protocol.OK }})
	if reasonOf(err) != Canceled || !errors.Is(err, context.Canceled) || calls != 1 {
		t.Errorf("got %v after %d commands, want cancellation after 1", err, calls)
	}
}

func TestPanicStopsTheScript(t *testing.T) {
	got := eval(newEngine(), `pcall(redis.call, "x") return 1`, Call{Command: func([][]byte) protocol.Value { panic("a\nbug") }})
	if want := "stopped: ERR script hit an internal error (a bug); nothing was written"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHostileSources(t *testing.T) {
	var constants strings.Builder
	for i := range 8000 {
		fmt.Fprintf(&constants, "f(%d)", i)
	}
	tests := []struct{ name, source, want string }{
		{"huge", strings.Repeat(" ", maxSourceBytes+1), "size limit"},
		{"nested operators", "return " + strings.Repeat("#", 60000) + "x", "too many syntax levels"},
		{"nested tables", "return " + strings.Repeat("{", 30000) + strings.Repeat("}", 30000), "too many syntax levels"},
		{"nested blocks", strings.Repeat("do ", 9000) + strings.Repeat("end ", 9000), "too many syntax levels"},
		{"long chain", "return x" + strings.Repeat(".x", 30000), "too many syntax levels"},
		{"long concatenation", "return x" + strings.Repeat("..x", 20000), "register overflow"},
		{"many functions", strings.Repeat("f(function()end)", 4000), "too many functions"},
		{"long jump", "for i = 1, 2 do " + strings.Repeat("x=-x*x/x-x ", 5900) + " end", "function is too large"},
		{"many assignments", strings.Repeat("x.x={}", 10900), ""},
		{"many constants", constants.String(), ""},
		{"goto", "::a:: goto a", "not part of Lua 5.1"},
		{"bytecode", "\x1bLua", "Error compiling script (new function): user_script:1: "},
		{"unfinished", "if true then\nreturn", "user_script:2: syntax error near '<eof>'"},
	}
	for _, tt := range tests {
		var err error
		bytes := allocated(func() { _, err = newEngine().Load([]byte(tt.source)) })
		if _, typed := errors.AsType[*CompileError](err); typed != (tt.want != "") || !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %.200v, want %q", tt.name, err, tt.want)
		}
		if bytes > 48<<20 {
			t.Errorf("%s: allocated %d MiB", tt.name, bytes>>20)
		}
	}
}

func TestOnlyTheResultMayExceedTheMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEngine()
		for result, want := range map[string]Reason{"{s, s}": 0, "{s, s, s}": MemoryLimit, "{#s:upper(), #s:lower()}": MemoryLimit} {
			_, err := e.Run(t.Context(), load(t, e, `local s = ("x"):rep(2^20):rep(25) return `+result), Call{})
			if reasonOf(err) != want {
				t.Errorf("%s: got %v", result, err)
			}
		}
	})
}
