package client_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

type traced struct{}

// ends is a tracer that keeps what it is told in the end, in tests with one caller.
type ends struct {
	t      *testing.T
	begun  client.CallInfo
	all    []client.CallInfo
	nested bool
}

func (e *ends) TraceStart(ctx context.Context, call client.CallInfo) context.Context {
	if ctx.Value(traced{}) != "caller" || e.nested {
		e.t.Errorf("%s begins with the context of %v, within another call: %t", call.Op, ctx.Value(traced{}), e.nested)
	}
	e.begun, e.nested = call, true
	return context.WithValue(ctx, traced{}, "tracer")
}

func (e *ends) TraceEnd(ctx context.Context, call client.CallInfo) {
	if ctx.Value(traced{}) != "tracer" || call.Op != e.begun.Op || call.Duration <= 0 {
		e.t.Errorf("%+v began as %+v and ends with the context of %v", call, e.begun, ctx.Value(traced{}))
	}
	e.nested = false
	e.all = append(e.all, call)
}

func TestTracerSeesEveryCall(t *testing.T) {
	s := kvtest.NewServer(t)
	seen := &ends{t: t}
	c := s.Client(client.WithTracer(seen), client.WithCache(1<<20))
	ctx := context.WithValue(context.Background(), traced{}, "caller")
	pairs := []client.KV{{Key: "{a}1", Value: []byte("1")}, {Key: "{a}2", Value: []byte("2")}}
	keys := []string{"{a}1", "{a}2"}
	all := client.Prefix("{a}")

	covered := map[string]bool{}
	for _, row := range []struct {
		method string
		do     func() error
		want   client.CallInfo // its Err is the kind, and Shard 1 stands for any
	}{
		{"PutMany", func() error { _, err := c.PutMany(ctx, pairs); return err }, client.CallInfo{Op: "put", Keys: 2, Attempts: 1}},
		{"GetMany", func() error { _, err := c.GetMany(ctx, keys); return err }, client.CallInfo{Op: "get", Keys: 2, Attempts: 1}},
		{"Get", func() error { _, err := c.Get(ctx, "{a}1", client.WithoutCache()); return err }, client.CallInfo{Op: "get", Keys: 1, Attempts: 1, Shard: 1}},
		{"Get", func() error { _, err := c.Get(ctx, "{a}1", client.Any()); return err }, client.CallInfo{Op: "get", Keys: 1, Cached: 1}},
		{"Get", func() error { _, err := c.Get(ctx, "{a}none"); return err }, client.CallInfo{Op: "get", Keys: 1, Attempts: 1, Shard: 1, Err: client.ErrNotFound}},
		{"GetMany", func() error { _, err := c.GetMany(ctx, keys, client.Any()); return err }, client.CallInfo{Op: "get", Keys: 2, Cached: 2}},
		{"Put", func() error { _, err := c.Put(ctx, "n", []byte("1")); return err }, client.CallInfo{Op: "put", Keys: 1, Attempts: 1, Shard: 1}},
		{"Put", func() error { _, err := c.Put(ctx, "", nil); return err }, client.CallInfo{Op: "put", Keys: 1, Err: client.ErrInvalid}},
		{"Add", func() error {
			s.DropReply(kvtest.Match{Kind: kvtest.Add})
			_, err := c.Add(ctx, "n", 1)
			return err
		}, client.CallInfo{Op: "add", Keys: 1, Attempts: 2, Shard: 1}},
		{"Add", func() error {
			s.DropReply(kvtest.Match{Kind: kvtest.Add})
			_, err := c.Add(ctx, "n", 1, client.WithoutRequestID())
			return err
		}, client.CallInfo{Op: "add", Keys: 1, Attempts: 1, Shard: 1, Err: client.ErrInDoubt}},
		{"Expire", func() error { _, err := c.Expire(ctx, "n", time.Hour); return err }, client.CallInfo{Op: "expire", Keys: 1, Attempts: 1, Shard: 1}},
		{"TTL", func() error { _, err := c.TTL(ctx, "n"); return err }, client.CallInfo{Op: "ttl", Keys: 1, Attempts: 1, Shard: 1}},
		{"Persist", func() error { _, err := c.Persist(ctx, "n"); return err }, client.CallInfo{Op: "persist", Keys: 1, Attempts: 1, Shard: 1}},
		{"Delete", func() error { _, err := c.Delete(ctx, "n"); return err }, client.CallInfo{Op: "delete", Keys: 1, Attempts: 1, Shard: 1}},
		{"Batch", func() error { _, err := c.Batch(ctx, client.OpPut("{a}3", nil)); return err }, client.CallInfo{Op: "batch", Keys: 1, Attempts: 1, Shard: 1}},
		{"Commit", func() error {
			_, err := c.Txn().If(client.KeyPresent("{a}3")).Then(client.OpGet("{a}1")).Commit(ctx)
			return err
		}, client.CallInfo{Op: "txn", Keys: 2, Attempts: 1, Shard: 1}},
		{"GetAtomic", func() error { _, err := c.GetAtomic(ctx, keys); return err }, client.CallInfo{Op: "get", Keys: 2, Attempts: 1}},
		{"View", func() error {
			return c.View(ctx, func(tx *client.Tx) error { _, err := tx.Get("{a}1"); return err })
		}, client.CallInfo{Op: "view", Keys: 1, Attempts: 1}},
		{"Update", func() error {
			return c.Update(ctx, func(tx *client.Tx) error {
				item, err := tx.Get("{a}1")
				tx.Put("{a}3", item.Value)
				return err
			})
		}, client.CallInfo{Op: "update", Keys: 2, Attempts: 1}},
		{"Begin", func() error {
			tx, err := c.Begin(ctx)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			tx.Put("{a}3", nil)
			return tx.Commit()
		}, client.CallInfo{Op: "transaction", Keys: 1, Attempts: 1}},
		{"Snapshot", func() error { _, err := c.Snapshot(ctx, all); return err }, client.CallInfo{Op: "snapshot", Keys: 1}},
		{"ResumeSnapshot", func() error { _, err := c.ResumeSnapshot(ctx, ""); return err }, client.CallInfo{Op: "snapshot", Err: client.ErrBadToken}},
		{"Scan", func() error {
			for _, err := range c.Scan(ctx, all) {
				if err != nil {
					return err
				}
			}
			return nil
		}, client.CallInfo{Op: "scan", Keys: 3}},
		{"Scan", func() error {
			for range c.Scan(ctx, all) {
				break
			}
			return nil
		}, client.CallInfo{Op: "scan", Keys: 1}},
		{"Scan", func() (last error) {
			for _, last = range c.Scan(ctx, all, client.Limit(0)) {
			}
			return last
		}, client.CallInfo{Op: "scan", Err: client.ErrInvalid}},
		{"Watch", func() error {
			for range c.Watch(ctx, all, client.FromNow()) {
				break
			}
			return nil
		}, client.CallInfo{Op: "watch"}},
		{"WatchMany", func() error {
			for range c.WatchMany(ctx, []client.Keys{all, client.Key("n")}) {
				break
			}
			return nil
		}, client.CallInfo{Op: "watch"}},
		{"List", func() (last error) {
			for _, last = range c.List(ctx, "{a}", "/") {
			}
			return last
		}, client.CallInfo{Op: "list", Keys: 3}},
		{"Count", func() error { _, err := c.Count(ctx, all); return err }, client.CallInfo{Op: "count", Keys: 3}},
		{"DeleteMany", func() error { _, err := c.DeleteMany(ctx, keys); return err }, client.CallInfo{Op: "delete", Keys: 2, Attempts: 1}},
		{"DeleteRange", func() error { _, err := c.DeleteRange(ctx, all, nil); return err }, client.CallInfo{Op: "delete range", Keys: 1}},
		{"Register", func() error {
			r, err := c.Register(ctx, "service", nil, time.Hour)
			if err == nil {
				t.Cleanup(func() { _ = r.Close(ctx) }) // the client's Close would delete it without the caller's context
			}
			return err
		}, client.CallInfo{Op: "put", Keys: 1, Attempts: 1, Shard: 1}},
	} {
		covered[row.method] = true
		seen.all = nil
		err := row.do()
		if len(seen.all) != 1 {
			t.Errorf("%s: ended %d times: %+v", row.method, len(seen.all), seen.all)
			continue
		}
		got := seen.all[0]
		if !errors.Is(got.Err, row.want.Err) || got.Err != err {
			t.Errorf("%s: the tracer got the error %v, the caller %v, want %v", row.method, got.Err, err, row.want.Err)
		}
		if got.Shard != 0 != (row.want.Shard != 0) || got.Node != "" != (row.want.Shard != 0) {
			t.Errorf("%s: by shard %d, node %q", row.method, got.Shard, got.Node)
		}
		row.want.Shard, row.want.Node, row.want.Err, row.want.Duration = got.Shard, got.Node, got.Err, got.Duration
		if got != row.want {
			t.Errorf("%s: %+v, want %+v", row.method, got, row.want)
		}
	}
	for _, of := range []reflect.Type{reflect.TypeFor[*client.Client](), reflect.TypeFor[*client.Txn]()} {
		for m := range of.Methods() {
			if m.Type.NumIn() > 1 && m.Type.In(1) == reflect.TypeFor[context.Context]() && !covered[m.Name] {
				t.Errorf("nothing shows that a tracer sees %s", m.Name)
			}
		}
	}
}

// secondOnly keeps the end of the call whose context says so.
type secondOnly struct{ got client.CallInfo }

func (*secondOnly) TraceStart(ctx context.Context, _ client.CallInfo) context.Context { return ctx }

func (s *secondOnly) TraceEnd(ctx context.Context, call client.CallInfo) {
	if ctx.Value(traced{}) == "second" {
		s.got = call
	}
}

// A read that waits for another one's answer, and gets none, had nothing from the cache.
func TestWaitingIsNotCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		var seen secondOnly
		c := s.Client(client.WithTracer(&seen), client.WithCache(1<<20))
		held := s.Delay(kvtest.Match{Kind: kvtest.Get}, time.Hour)
		first := make(chan error)
		go func() {
			_, err := c.Get(context.Background(), "k", client.Any())
			first <- err
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), traced{}, "second"), time.Second)
		defer cancel()
		if _, err := c.Get(ctx, "k", client.Any()); !errors.Is(err, client.ErrTimeout) {
			t.Errorf("the second read: %v", err)
		}
		if seen.got.Duration != time.Second || seen.got.Attempts != 0 || seen.got.Cached != 0 {
			t.Errorf("the tracer was told %+v", seen.got)
		}
		held.Lift()
		if err := <-first; !errors.Is(err, client.ErrNotFound) {
			t.Errorf("the first read: %v", err)
		}
	})
}

type silent struct{}

func (silent) TraceStart(ctx context.Context, _ client.CallInfo) context.Context { return ctx }
func (silent) TraceEnd(context.Context, client.CallInfo)                         {}

// A read from the cache is the fastest call that there is.
func TestTracingAllocatesNothing(t *testing.T) {
	ctx := context.Background()
	var allocated []float64
	for _, opts := range [][]client.Option{nil, {client.WithTracer(silent{})}} {
		c := kvtest.NewServer(t).Client(append(opts, client.WithCache(1<<20))...)
		if _, err := c.Put(ctx, "k", []byte("v")); err != nil {
			t.Fatal(err)
		}
		// Under the race detector, pools drop objects at random, which makes an average vary.
		runs := make([]float64, 100)
		for i := range runs {
			runs[i] = testing.AllocsPerRun(1, func() {
				if _, err := c.Get(ctx, "k", client.Any()); err != nil {
					t.Fatal(err)
				}
			})
		}
		allocated = append(allocated, slices.Min(runs))
	}
	if allocated[1] > allocated[0] {
		t.Errorf("%v allocations with a tracer, %v without", allocated[1], allocated[0])
	}
}
