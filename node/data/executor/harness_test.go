package executor

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func nodeID(n int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", n)) }

// The executor runs on node 1. Both shards are on nodes 1 to 3, and node 2 is their last known leader.
// Keys with the hash tag {bar} are on the lower shard, and those with {foo} on the upper one.
var (
	self  = nodeID(1)
	lower = recordOf(2, shardmap.Arc{To: 8192})
	upper = recordOf(3, shardmap.Arc{From: 8192, To: shardmap.Slots})
)

func recordOf(shard shardmap.ShardID, arc shardmap.Arc) shardmap.Record {
	record := shardmap.Record{Shard: shard, Arc: arc, ArcEpoch: 1, MemberEpoch: 1}
	for n := 1; n <= 3; n++ {
		record.Replicas = append(record.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(10*int(shard) + n), Node: nodeID(n), Role: shardmap.Voter})
	}
	return record
}

// attempt is one batch that reached a node.
type attempt struct {
	node shardmap.NodeID
	ops  []*kvv1.Operation
}

func (a attempt) String() string {
	var keys []string
	for _, op := range a.ops {
		keys = append(keys, string(op.Key))
	}
	return strings.TrimLeft(string(a.node), "0") + ":" + strings.Join(keys, ",")
}

// world is an executor whose nodes answer as a test says.
type world struct {
	leaders  *leadersearch.Tracker
	Guard    // for the methods that no test reaches
	t        *testing.T
	executor *Executor
	ctx      context.Context
	batchLen int
	memory   *clientmem.Pool
	// serve answers a batch. An error is that of the connection to another node.
	serve func(attempt) ([]*kvv1.Answer, error)

	mu          sync.Mutex
	attempts    []attempt
	refusedScan error
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		spec := shardmap.MapSpec{Epoch: 1, ClusterID: "c1", ReplicationFactor: 3, Level: shardmap.OldestLevel, Records: []shardmap.Record{lower, upper}}
		for n := 1; n <= 3; n++ {
			spec.Nodes = append(spec.Nodes, shardmap.Node{ID: nodeID(n), Address: fmt.Sprintf("n%d.test:7400", n), Name: fmt.Sprint("n", n)})
		}
		m, err := shardmap.NewMap(spec)
		if err != nil {
			t.Fatal(err)
		}
		w := &world{t: t, batchLen: 1024, memory: clientmem.NewPool(1<<30, func() error { return kverr.New(kverr.Overloaded, "no memory") })}
		w.leaders = leadersearch.NewTracker(leadersearch.Options{})
		defer w.leaders.Close()
		for _, record := range spec.Records {
			w.leaders.Learn(shardmap.LeaderHint{Shard: record.Shard, Term: 1, Node: nodeID(2)})
		}
		w.executor, err = New(Options{
			Self: self, Map: func() *shardmap.Map { return m }, Local: w, Peers: w, Guard: w, Clock: clock.NewVirtual(), Random: rand.NewChaCha8([32]byte{}),
		})
		if err == nil {
			w.ctx, err = w.executor.Authenticate(t.Context(), Credentials{})
		}
		if err != nil {
			t.Fatal(err)
		}
		test(t, w)
	})
}

func (w *world) Authenticate(ctx context.Context, _ Credentials) (context.Context, error) {
	return ctx, nil
}

func (*world) Flush(context.Context, state.Databases, []shardmap.Arc) error {
	return errors.ErrUnsupported
}

func (w *world) BatchLen(ops []*kvv1.Operation) int { return min(len(ops), w.batchLen) }
func (w *world) Leaders() *leadersearch.Tracker     { return w.leaders }
func (w *world) Limits() kvserver.Limits            { return kvserver.Limits{MaxValueBytes: 1 << 20} }

func (w *world) Memory() *clientmem.Pool          { return w.memory }
func (w *world) NoteRefusedScan(err error) error  { w.refusedScan = err; return err }
func (w *world) NoteRefusedWatch(err error) error { return err }

func (w *world) Dial(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }

func (w *world) ServeBatch(_ context.Context, ops []*kvv1.Operation, _ time.Time) []*kvv1.Answer {
	answers, _ := w.serve(w.note(self, ops))
	return answers
}

func (w *world) ForwardBatch(_ context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	answers, err := w.serve(w.note(node, ops))
	return answers, nil, err
}

func (w *world) ForwardAlone(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	return w.ForwardBatch(ctx, node, ops)
}

func (w *world) note(node shardmap.NodeID, ops []*kvv1.Operation) attempt {
	a := attempt{node: node}
	for _, op := range ops {
		a.ops = append(a.ops, proto.CloneOf(op))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attempts = append(w.attempts, a)
	return a
}

// script answers each attempt with the next list of kinds, and all later ones with the last list. The
// last kind of a list applies to all remaining operations.
func (w *world) script(steps ...[]kverr.Kind) {
	w.attempts = nil
	w.serve = func(a attempt) ([]*kvv1.Answer, error) {
		return a.answer(steps[min(len(w.attempts), len(steps))-1]...), nil
	}
}

func kinds(k ...kverr.Kind) []kverr.Kind { return k }

func (a attempt) answer(kinds ...kverr.Kind) (answers []*kvv1.Answer) {
	for i := range a.ops {
		answer := &kvv1.Answer{}
		if kind := kinds[min(i, len(kinds)-1)]; kind != kverr.None {
			answer = failure(kverr.New(kind, "scripted"))
		}
		if isNotLeader(answer) {
			answer.Record, answer.Leader = wire.RecordToProto(lower), wire.HintToProto(shardmap.LeaderHint{Shard: lower.Shard, Term: 1, Node: nodeID(2)})
		}
		answers = append(answers, answer)
	}
	return answers
}

func puts(keys ...string) []*kvv1.Operation {
	return operations(kvv1.OperationKind_OPERATION_KIND_PUT, keys)
}

func gets(keys ...string) []*kvv1.Operation {
	return operations(kvv1.OperationKind_OPERATION_KIND_GET, keys)
}

func operations(kind kvv1.OperationKind, keys []string) (ops []*kvv1.Operation) {
	for _, key := range keys {
		ops = append(ops, &kvv1.Operation{Kind: kind, Key: []byte(key)})
	}
	return ops
}

func (w *world) want(ops []*kvv1.Operation, mode Mode, want ...kverr.Kind) {
	w.t.Helper()
	var got []kverr.Kind
	for _, a := range w.executor.Do(w.ctx, ops, mode) {
		got = append(got, kindOf(a))
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("the outcomes are %v, want %v; attempts: %.200s", got, want, fmt.Sprint(w.attempts))
	}
}

func (w *world) wantAttempts(want string) {
	w.t.Helper()
	if got := fmt.Sprint(w.attempts); got != "["+want+"]" {
		w.t.Errorf("the attempts are %.200s, want [%s]", got, want)
	}
}

func (w *world) Unchanged(context.Context, []*kvv1.KeyRange) (bool, error) { return true, nil }

func (w *world) HoldRanges(context.Context, *kvv1.HoldRequest, func() error) error { return nil }
