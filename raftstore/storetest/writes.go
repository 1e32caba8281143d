package storetest

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// Del proposes a delete without waiting.
func Del(g *group.Group, key string) <-chan error {
	ch := make(chan error, 1)
	g.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpDelete, Key: []byte(key)}}, Deadline: time.Now().Add(time.Minute),
		Done: func(_ []state.Result, _ uint64, err error) { ch <- err },
	})
	return ch
}

// Put writes a key and waits for the result.
func Put(g *group.Group, key, value string) (state.Result, error) {
	type answer struct {
		results []state.Result
		err     error
	}
	ch := make(chan answer, 1)
	g.Propose(&replica.Write{
		Ops:      []state.Op{{Kind: state.OpPut, Key: []byte(key), Value: []byte(value)}},
		Deadline: time.Now().Add(5 * time.Second),
		Done:     func(r []state.Result, _ uint64, err error) { ch <- answer{r, err} },
	})
	a := <-ch
	if a.err != nil {
		return state.Result{}, a.err
	}
	return a.results[0], nil
}

// MustPut writes a key and returns its version.
func MustPut(t *testing.T, g *group.Group, key, value string) uint64 {
	t.Helper()
	r, err := Put(g, key, value)
	if err != nil || r.Verdict != state.Applied {
		t.Fatalf("put %s=%s: %v, %v", key, value, r.Verdict, err)
	}
	return r.Version
}

// Propose puts without waiting; the channel gets the error, nil for applied.
func Propose(g *group.Group, key, value string) <-chan error {
	ch := make(chan error, 1)
	g.Propose(&replica.Write{
		Ops:      []state.Op{{Kind: state.OpPut, Key: []byte(key), Value: []byte(value)}},
		Deadline: time.Now().Add(time.Minute),
		Done:     func(_ []state.Result, _ uint64, err error) { ch <- err },
	})
	return ch
}

// Do proposes an operation and waits for the result.
func Do(g *group.Group, op state.Op) (state.Result, error) {
	type answer struct {
		results []state.Result
		err     error
	}
	got := make(chan answer, 1)
	g.Propose(&replica.Write{Ops: []state.Op{op}, Deadline: time.Now().Add(10 * time.Second),
		Done: func(results []state.Result, _ uint64, err error) { got <- answer{results, err} }})
	a := <-got
	if a.err != nil {
		return state.Result{}, a.err
	}
	return a.results[0], nil
}

// PutTTL returns a put of a key that expires.
func PutTTL(key string, ttl time.Duration) state.Op {
	return state.Op{Kind: state.OpPut, Key: []byte(key), Value: []byte("v"), Expiry: state.ExpireAfter, TTL: uint64(ttl.Microseconds())}
}

const (
	TestBudget = 32 << 10
	PacedValue = 4 << 10
)

// Submit proposes one operation and does not wait for it.
func Submit(g *group.Group, op state.Op, timeout time.Duration) <-chan error {
	done := make(chan error, 1)
	g.Propose(&replica.Write{Ops: []state.Op{op}, Deadline: time.Now().Add(timeout),
		Done: func(_ []state.Result, _ uint64, err error) { done <- err }})
	return done
}

// SubmitPuts proposes the keys k0, k1 and so on.
func SubmitPuts(g *group.Group, count int, timeout time.Duration) (all []<-chan error) {
	for i := range count {
		all = append(all, Submit(g, state.Op{Kind: state.OpPut, Key: fmt.Append(nil, "k", i), Value: make([]byte, PacedValue)}, timeout))
	}
	return all
}

// Unanswered counts the calls that still wait once the bubble is idle.
func Unanswered(calls []<-chan error) int {
	synctest.Wait()
	return len(slices.DeleteFunc(slices.Clone(calls), func(c <-chan error) bool { return len(c) > 0 }))
}

// JobsKey is the key of a collection.
var JobsKey = []byte("jobs")

// OnJobs returns a command on that collection.
func OnJobs(name string, args ...[]byte) state.Op {
	return state.Op{Kind: state.OpCollection, Key: JobsKey, Value: collection.NewCommand(name, args...).Encode()}
}

// Prepare locks the key of a leaf, and returns the step that applies it.
func Prepare(t *testing.T, g *group.Group, attempt byte, leaf state.Op) (resolve state.Op) {
	t.Helper()
	id := state.AttemptID{attempt}
	res, err := Do(g, state.Op{Kind: state.OpStep, Key: leaf.Key, Txn: &state.Txn{Then: []state.Op{leaf}}, Step: &state.Step{Kind: state.StepPrepare, Attempt: id}})
	if err != nil || res.Verdict != state.Applied {
		t.Fatalf("prepare: %v, %v", res.Verdict, err)
	}
	return state.Op{Kind: state.OpStep, Step: &state.Step{
		Kind: state.StepResolve, Attempt: id, Parts: []state.Part{{Slot: shardmap.SlotOf(leaf.Key), Version: res.Version}}, Branch: state.Branch{Written: 2},
	}}
}

// PutOp returns a put.
func PutOp(key, value string) state.Op {
	return state.Op{Kind: state.OpPut, Key: []byte(key), Value: []byte(value)}
}

// MustDo fails the test unless an operation has the verdict.
func MustDo(t *testing.T, g *group.Group, op state.Op, want state.Verdict) {
	t.Helper()
	if res, err := Do(g, op); err != nil || res.Verdict != want {
		t.Fatalf("operation %d: %v, %v; want %v", op.Kind, res.Verdict, err, want)
	}
}

// ProposeOne proposes a write whose caller waits for a minute.
func ProposeOne(g *group.Group, key string) <-chan error { return ProposeKind(g, state.OpPut, key) }

// ProposeKind is ProposeOne for any kind of operation.
func ProposeKind(g *group.Group, kind state.OpKind, key string) <-chan error {
	done := make(chan error, 1)
	op := state.Op{Kind: kind, Key: []byte(key)}
	if kind == state.OpPut {
		op.Value = []byte("v")
	}
	g.Propose(&replica.Write{
		Ops:      []state.Op{op},
		Deadline: time.Now().Add(time.Minute),
		Done:     func(_ []state.Result, _ uint64, err error) { done <- err },
	})
	return done
}
