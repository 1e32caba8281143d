package engine

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is an engine with a real executor, whose two shards are a map of strings. Keys with the hash tag {bar}
// are on one shard, and those with {foo} on the other. Each batch takes a millisecond of virtual time.
type world struct {
	executor.Local // for the methods that no test reaches
	executor.Guard
	t      *testing.T
	engine *Engine
	memory *clientmem.Pool

	mu      sync.Mutex
	stored  map[string]*kvv1.LeafAnswer
	version uint64
	locked  bool // every read says that a key was locked meanwhile
	txns    int  // including refused ones
	// before, if set, sees each operation under mu. It may call put, or return a refusal.
	before func(*kvv1.Operation) kverr.Kind
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		self := shardmap.NodeID(strings.Repeat("1", 40))
		spec := shardmap.MapSpec{Epoch: 1, ClusterID: "c1", ReplicationFactor: 1, Level: shardmap.NewestLevel}
		spec.Nodes = []shardmap.Node{{ID: self, Address: "n1.test:7400", Name: "n1"}}
		for i, arc := range []shardmap.Arc{{To: 8192}, {From: 8192, To: shardmap.Slots}} {
			spec.Records = append(spec.Records, shardmap.Record{
				Shard: shardmap.ShardID(2 + i), Arc: arc, ArcEpoch: 1, MemberEpoch: 1,
				Replicas: []shardmap.Replica{{ID: shardmap.ReplicaID(2 + i), Node: self, Role: shardmap.Voter}},
			})
		}
		m, err := shardmap.NewMap(spec)
		if err != nil {
			t.Fatal(err)
		}
		w := &world{t: t, stored: make(map[string]*kvv1.LeafAnswer)}
		w.memory = clientmem.NewPool(1<<30, func() error { return kverr.New(kverr.Overloaded, "no memory") })
		e, err := executor.New(executor.Options{
			Self: self, Map: func() *shardmap.Map { return m }, Local: w, Guard: w, Clock: clock.NewVirtual(), Random: rand.NewChaCha8([32]byte{}),
		})
		if err != nil {
			t.Fatal(err)
		}
		env := &command.Env{Now: time.Now, ShardTime: time.Now, Random: func() uint64 { return 1 }, MaxValueBytes: func() int { return 1 << 20 }}
		w.engine = New(e, env, nil)
		test(t, w)
		if held := w.memory.InUse(); held != 0 {
			t.Errorf("%d bytes are still charged", held)
		}
	})
}

func (w *world) Authenticate(ctx context.Context, _ executor.Credentials) (context.Context, error) {
	return ctx, nil
}

func (w *world) Grants(context.Context, access.Right, []byte) bool { return true }
func (w *world) BatchLen(ops []*kvv1.Operation) int                { return len(ops) }
func (w *world) Leaders() *leadersearch.Tracker {
	return leadersearch.NewTracker(leadersearch.Options{})
}
func (w *world) Limits() kvserver.Limits { return kvserver.Limits{MaxValueBytes: 1 << 20} }
func (w *world) Memory() *clientmem.Pool { return w.memory }

func (w *world) ServeBatch(_ context.Context, ops []*kvv1.Operation, _ time.Time) (answers []*kvv1.Answer) {
	time.Sleep(time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, op := range ops {
		answers = append(answers, w.serve(op))
	}
	return answers
}

func (w *world) serve(op *kvv1.Operation) *kvv1.Answer {
	if op.Txn != nil {
		w.txns++
	}
	if w.before != nil {
		if kind := w.before(op); kind != kverr.None {
			return &kvv1.Answer{Error: wire.ErrorToProto(kverr.New(kind, "scripted"))}
		}
	}
	if op.Txn == nil {
		l := w.apply(&kvv1.Leaf{Kind: op.Kind, Key: op.Key, Value: op.Value})
		return &kvv1.Answer{Found: l.Found, Value: l.Value, Version: l.Version, ShardVersion: w.version, LockedMeanwhile: w.locked}
	}
	a, branch := &kvv1.Answer{}, op.Txn.Then
	for _, c := range op.Txn.Compares {
		if w.stored[string(c.Key)].GetVersion() != c.Version {
			a.Otherwise, branch = true, op.Txn.Otherwise
		}
	}
	for _, l := range branch {
		a.Leaves = append(a.Leaves, w.apply(l))
	}
	return a
}

// apply knows only gets and puts.
func (w *world) apply(l *kvv1.Leaf) *kvv1.LeafAnswer {
	if l.Kind == kvv1.OperationKind_OPERATION_KIND_PUT {
		w.put(string(l.Key), string(l.Value))
		return &kvv1.LeafAnswer{}
	}
	return cmp.Or(w.stored[string(l.Key)], &kvv1.LeafAnswer{})
}

func (w *world) put(key, value string) {
	w.version++
	w.stored[key] = &kvv1.LeafAnswer{Found: true, Value: []byte(value), Version: w.version}
}

// compile returns a request, or a transaction on a view if there are several with " & " between them.
func (w *world) compile(requests string) (c Command) {
	var plans []command.Plan
	for request := range strings.SplitSeq(requests, " & ") {
		args := bytes.Fields([]byte(request))
		spec := command.All[slices.IndexFunc(command.All, func(c *command.Command) bool { return command.Is(args[0], c.Name) })]
		plans, c.Keys = append(plans, spec.Plan(w.engine.env, args)), append(c.Keys, spec.Keys(args)...)
		c.Writes = c.Writes || spec.Flags&command.Writes != 0
	}
	c.Plan, c.CrossSlot = plans[0], !command.OneSlot(c.Keys)
	if len(plans) > 1 {
		c.Plan = command.Plan{Apply: func(v *command.View) protocol.Value { return v.RunAll(w.t.Context(), plans) }}
	}
	return c
}

type neverClosed struct{}

func (neverClosed) Begin()       {}
func (neverClosed) End()         {}
func (neverClosed) Closed() bool { return false }

// run returns the replies to a pipeline in a new session.
func (w *world) run(pipeline ...string) string {
	ctx, err := w.engine.executor.Authenticate(w.t.Context(), executor.Credentials{})
	if err != nil {
		return err.Error()
	}
	var replies []protocol.Value
	s := w.engine.NewSession(Client{
		Context:       func() context.Context { return ctx },
		Env:           w.engine.env,
		RequestMemory: w.memory.NewRequestAccount(),
		ReplyMemory:   w.memory.NewRequestAccount(),
		OrderBySlot:   func() bool { return false },
		Watch:         neverClosed{},
		Write:         func(reply protocol.Value) { replies = append(replies, reply) },
		FlushIfSlow:   func() {},
		Err:           ctx.Err,
	})
	for _, request := range pipeline {
		s.Enqueue(w.compile(request))
	}
	s.Drain()
	return describe(replies)
}

// describe flattens arrays, and shows only the code of an error.
func describe(replies []protocol.Value) string {
	words := make([]string, len(replies))
	for i, reply := range replies {
		switch reply.Kind {
		case protocol.KindInt:
			words[i] = fmt.Sprint(reply.Int)
		case protocol.KindArray:
			words[i] = describe(reply.Items)
		default:
			words[i], _, _ = strings.Cut(string(reply.Text), " ")
		}
	}
	return strings.Join(words, " ")
}
