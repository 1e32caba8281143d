package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/advisorylock"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// Engine holds what the sessions of a node share. It is safe for concurrent use.
type Engine struct {
	executor *executor.Executor
	env      *command.Env
	queues   queues
	stalled  suspects // they have not answered, so their commands run by themselves
	locked   suspects // they have long-lived locks, so their readers share no group
	lagging  suspects // their replicas on this node are behind, so views read their leaders
	hot      hotKeys  // collections
	busy     hotKeys  // see noteConflict

	Hits, Misses atomic.Int64 // the keys that reading commands have found and not found
}

// New returns an engine. It starts no goroutines.
func New(e *executor.Executor, env *command.Env, locks *advisorylock.Locks) *Engine {
	return &Engine{executor: e, env: env, queues: queues{locks: locks, byID: make(map[queueID]*queue)}}
}

// Client is what a session needs of its connection.
type Client struct {
	Context       func() context.Context // of the current login
	Env           *command.Env
	RequestMemory *clientmem.Account // for the pipeline, and the replies that wait in it
	ReplyMemory   *clientmem.Account // for the values and replies of the running commands
	OrderBySlot   func() bool        // whether only the commands of one slot keep their order (RP2)
	Watch         CloseWatch

	// Locate returns the address of a leader for MOVED, or "" to forward instead. If it is nil, all is forwarded.
	Locate func(shardmap.LeaderHint) string
	// Count is told of each command of the pipeline that has a Tag. Like Locate, it is called concurrently.
	Count func(tag any, reply protocol.Value, began time.Time)

	Write       func(protocol.Value) // gets the replies of the pipeline in order (RP1)
	FlushIfSlow func()               // is called between rounds
	Err         func() error         // stops the pipeline once replies cannot be sent
	Discard     func(protocol.Value) // then gets the remaining results, which jobs may have committed
}

// CloseWatch notices that a client closes its connection between Begin and End, which may be nested (X6).
type CloseWatch interface {
	Begin()
	End()
	Closed() bool
}

// Session runs the commands of one connection. It is not safe for concurrent use.
type Session struct {
	*Engine
	client Client

	pipeline      []Command
	pipelineOps   int
	pipelineBytes int
	jobLimits     jobLimits
	commitDelay   commitDelay

	redirecting executor.Mode                    // for commands that may get MOVED
	addresses   sync.Map                         // from Client.Locate, by node ID
	moved       map[shardmap.Slot]protocol.Value // the redirects that the client has not received yet
}

// NewSession returns a session with an empty pipeline.
func (e *Engine) NewSession(client Client) *Session {
	s := &Session{Engine: e, client: client}
	if client.Locate != nil {
		s.redirecting.Redirect = s.acceptLeader
	}
	return s
}

// do runs operations, and charges the values in their answers until the replies are written.
func (s *Session) do(ops []*kvv1.Operation, mode executor.Mode) []*kvv1.Answer {
	if len(ops) == 0 {
		return nil
	}
	mode.Memory = s.client.ReplyMemory
	writes := ops[0].Kind != kvv1.OperationKind_OPERATION_KIND_GET // they come first
	if writes {
		mode.Abandoned = s.client.Watch.Closed
	}
	if writes || len(s.pipeline) > 1 { // a pop may follow
		s.client.Watch.Begin()
		defer s.client.Watch.End()
	}
	return s.executor.Do(s.client.Context(), ops, mode)
}

// directMode is the mode of commands that need no view. On the cluster port, their client goes to the leader.
func (s *Session) directMode() executor.Mode {
	mode := s.redirecting
	mode.Spread = mode.Redirect == nil
	return mode
}

// forward is do for operations that are served wherever their leaders are.
func (s *Session) forward(ops []*kvv1.Operation) []*kvv1.Answer { return s.do(ops, executor.Mode{}) }

// Read reads keys concurrently, or returns the error reply.
func (s *Session) Read(keys [][]byte, read func([]byte) *kvv1.Operation, mode executor.Mode) ([]*kvv1.Answer, protocol.Value) {
	return s.readWith(keys, read, func(reads []*kvv1.Operation) []*kvv1.Answer { return s.do(reads, mode) })
}

func (s *Session) readWith(keys [][]byte, read func([]byte) *kvv1.Operation, do func([]*kvv1.Operation) []*kvv1.Answer) ([]*kvv1.Answer, protocol.Value) {
	reads := make([]*kvv1.Operation, len(keys))
	for i, key := range keys {
		reads[i] = read(key)
	}
	answers := do(reads)
	if moved := s.redirectFor(reads, answers); moved.IsError() {
		return nil, moved
	}
	return answers, firstRefusal(answers...)
}

// firstRefusal returns the error reply for the first answer that is one, or null.
func firstRefusal(answers ...*kvv1.Answer) protocol.Value {
	if i := slices.IndexFunc(answers, command.Refused); i >= 0 {
		return command.Failure(wire.ErrorFromProto(answers[i].Error))
	}
	return protocol.Null
}
