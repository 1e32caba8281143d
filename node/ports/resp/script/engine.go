package script

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"runtime"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// Script is a compiled script. It is immutable, and stays valid after it has left the cache.
type Script struct {
	sha      string
	readOnly bool
	proto    *lua.FunctionProto
	size     int // the memory that it holds
}

// SHA returns the SHA-1 digest of the source in lowercase hexadecimal.
func (s *Script) SHA() string { return s.sha }

// ReadOnly reports whether the script's first line declares the flag no-writes. It is for the caller
// to refuse the writes of such a script.
func (s *Script) ReadOnly() bool { return s.readOnly }

// Call is the input of one run.
type Call struct {
	Keys, Args [][]byte
	// Seed determines the results of math.random. Consecutive seeds give unrelated results.
	Seed uint64
	// Command executes a redis.call. It may block only in Handle.Wait. It owns args, which is never empty. The
	// arguments and the reply count as the script's memory; whatever else Command keeps does not.
	Command func(args [][]byte) protocol.Value
	// Handle, if set, is bound to the run.
	Handle *Handle
	// Share, if set, is the caller's share of the engine's pool. Callers with different shares take turns.
	Share *clientmem.Pool
}

// Engine compiles, caches and runs scripts. It is safe for concurrent use.
type Engine struct {
	cache     cache
	compilers chan struct{}
	lanes     *lanes
	machines  sync.Pool
}

// NewEngine returns an engine with an empty cache, whose runs are charged to a pool. It starts no goroutines.
func NewEngine(memory *clientmem.Pool) *Engine {
	// Heavy runs leave at least half of the processors to the rest of the node.
	heavyRuns := min(max(runtime.GOMAXPROCS(0)/2, 1), maxHeavyRuns)
	return &Engine{
		compilers: make(chan struct{}, maxCompilers),
		lanes:     newLanes(heavyRuns, memory),
		machines:  sync.Pool{New: func() any { return newMachine() }},
	}
}

// Load compiles and caches a script, unless it is cached already. The error is a *CompileError.
func (e *Engine) Load(source []byte) (*Script, error) {
	if len(source) > maxSourceBytes {
		return nil, compileErrorf("script exceeds the size limit of %d KiB", maxSourceBytes>>10)
	}
	sha := sha1Hex(source)
	if s, ok := e.cache.get(sha); ok {
		return s, nil
	}
	e.compilers <- struct{}{}
	defer func() { <-e.compilers }()
	s, err := compile(source, sha)
	if err != nil {
		return nil, err
	}
	return e.cache.add(s), nil
}

// Lookup returns the cached script with a digest, which may be in either case.
func (e *Engine) Lookup(sha string) (*Script, bool) {
	if len(sha) != 2*sha1.Size {
		return nil, false
	}
	return e.cache.get(strings.ToLower(sha))
}

// Flush empties the cache.
func (e *Engine) Flush() { e.cache.clear() }

// Cached returns the number of cached scripts.
func (e *Engine) Cached() int { return e.cache.len() }

// Run runs a script on the calling goroutine, after waiting for its turn if many are running.
//
// A Lua error is returned as an error reply, and the writes made before it stand, as in Redis. If a
// limit or ctx stops the script, the error is a *StoppedError and the caller must discard the writes.
func (e *Engine) Run(ctx context.Context, s *Script, c Call) (protocol.Value, error) {
	ctx, stop := timelimit.Start(ctx)
	defer stop()
	t, err := e.lanes.enter(ctx, c.Share)
	if err != nil {
		return protocol.Value{}, err
	}
	defer t.leave()

	m := e.machines.Get().(*machine)
	if c.Handle != nil {
		c.Handle.machine = m
	}
	reply, err := m.execute(ctx, t, s, c)
	// A stopped machine may be inconsistent, and the old stack frames of a heavy run may refer to
	// much memory.
	if err == nil && !t.heavy() {
		e.machines.Put(m)
	}
	return reply, err
}

func sha1Hex(data []byte) string {
	sum := sha1.Sum(data)
	return hex.EncodeToString(sum[:])
}
