package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// commandSteps is the cost of a redis.call, apart from its arguments and its reply.
const commandSteps = 100

var redisConstants = constants{
	"LOG_DEBUG": lua.LNumber(0), "LOG_VERBOSE": lua.LNumber(1), "LOG_NOTICE": lua.LNumber(2), "LOG_WARNING": lua.LNumber(3),

	"REPL_NONE": lua.LNumber(0), "REPL_AOF": lua.LNumber(1), "REPL_SLAVE": lua.LNumber(2), "REPL_REPLICA": lua.LNumber(2),
	"REPL_ALL": lua.LNumber(replicateAll),

	"REDIS_VERSION": lua.LString("7.0.0"), "REDIS_VERSION_NUM": lua.LNumber(0x070000),
}

const replicateAll = 3

var redisLibrary = library{
	"call": func(f frame) int {
		reply, failed := runCommand(f)
		if failed {
			f.throw(reply)
		}
		return f.ret(reply)
	},
	"pcall": func(f frame) int {
		reply, _ := runCommand(f)
		return f.ret(reply)
	},
	"error_reply": func(f frame) int {
		s, ok := f.arg(1).(lua.LString)
		if !ok || f.argc() != 1 {
			return f.ret(f.redisError("wrong number or type of arguments"))
		}
		f.work(len(s))
		text := strings.TrimPrefix(string(s), "-")
		if !strings.Contains(text, " ") { // the first of several words is taken for the code
			return f.ret(f.redisError(text))
		}
		return f.ret(f.tagged("err", lua.LString(strings.TrimRight(text, "\r\n"))))
	},
	"status_reply": func(f frame) int {
		if f.argc() != 1 || f.arg(1).Type() != lua.LTString {
			return f.ret(f.redisError("wrong number or type of arguments"))
		}
		return f.ret(f.tagged("ok", f.arg(1)))
	},
	"sha1hex": func(f frame) int {
		f.require(f.argc() == 1, "wrong number of arguments")
		s, _ := f.toString(f.arg(1))
		f.step(conversionSteps + len(s)/ticksPerStep)
		f.alloc(4 * valueSize)
		return f.retString(sha1Hex(f.newBytes(s)))
	},
	"log": func(f frame) int {
		f.require(f.argc() >= 2, "redis.log() requires two arguments or more.")
		level, ok := f.toNumber(f.arg(1))
		f.require(ok, "First argument must be a number (log level).")
		f.require(0 <= level && level < 4, "Invalid debug level.")
		return 0
	},
	"replicate_commands": func(f frame) int { return f.ret(lua.LTrue) },
	"set_repl": func(f frame) int {
		if f.arg(1) != lua.LNumber(replicateAll) {
			f.refuse("Ringfort replicates every write: only REPL_ALL is supported.")
		}
		return 0
	},
	"setresp": func(f frame) int {
		f.require(f.argc() == 1, "redis.setresp() requires one argument.")
		version, _ := f.toNumber(f.arg(1))
		if version == 3 {
			f.refuse("RESP3 is not supported inside scripts by Ringfort.")
		}
		f.require(version == 2, "RESP version must be 2 or 3.")
		return 0
	},
}

// discardingVariants maps redis.call and redis.pcall to variants for statements. A discarded reply is not
// validated at the commit, so isolation requires that no script sees it. The variants return nothing,
// which ensures that however they are called.
func (m *machine) discardingVariants(redis *lua.LTable) map[*lua.LFunction]*lua.LFunction {
	variants := make(map[*lua.LFunction]*lua.LFunction)
	for _, name := range []string{"call", "pcall"} {
		original, call := redis.RawGetString(name).(*lua.LFunction), redisLibrary[name]
		variants[original] = m.bind(name, func(f frame) int {
			f.noResults = true
			call(f)
			return 0
		})
	}
	return variants
}

func (m *machine) redisError(message string) lua.LValue {
	m.alloc(len(message) + 2*valueSize)
	return m.tagged("err", lua.LString("ERR "+message))
}

// require raises an error in the form of a reply, as the functions of the redis library do.
func (m *machine) require(ok bool, message string) {
	if !ok {
		m.throw(m.redisError(message))
	}
}

// refuse raises the error for something that Redis has and Ringfort does not.
func (m *machine) refuse(message string) {
	m.throw(m.tagged("err", m.newString([]byte("UNSUPPORTED "+message))))
}

func runCommand(f frame) (reply lua.LValue, failed bool) {
	if f.argc() == 0 {
		return f.redisError("Please specify at least one argument for this redis lib call"), true
	}
	f.step(commandSteps + f.argc())
	args := make([][]byte, f.argc())
	for i := range args {
		switch v := f.arg(i + 1).(type) {
		case lua.LString:
			args[i] = f.newBytes(string(v))
		case lua.LNumber:
			args[i] = f.newBytes(formatNumber(float64(v), commandDigits))
		default:
			return f.redisError("Lua redis lib command arguments must be strings or integers"), true
		}
	}
	f.discards = f.noResults
	v := f.command(args)
	return f.fromReply(v), v.IsError()
}
