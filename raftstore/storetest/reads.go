package storetest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// Get reads a key linearizably.
func Get(g *group.Group, key string) (replica.Value, error) {
	type answer struct {
		value replica.Value
		err   error
	}
	ch := make(chan answer, 1)
	g.Get(&replica.Read{Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(5 * time.Second),
		Done: func(v []replica.Value, _ uint64, err error) {
			if err != nil {
				ch <- answer{err: err}
				return
			}
			ch <- answer{value: v[0]}
		}})
	a := <-ch
	return a.value, a.err
}

// MustGet fails the test unless a key has the value.
func MustGet(t *testing.T, g *group.Group, key, want string) {
	t.Helper()
	v, err := Get(g, key)
	if err != nil || !v.Found || string(v.Data) != want {
		t.Fatalf("get %s = %q (found %t), %v; want %q", key, v.Data, v.Found, err, want)
	}
}

// WantWaiting gives a read time to be answered, which is less than it waits for a lock.
func WantWaiting(t *testing.T, read <-chan Answer) {
	t.Helper()
	select {
	case a := <-read:
		t.Fatalf("the read did not wait: %s, %v", ValuesOf(a), a.Err)
	case <-time.After(150 * time.Millisecond):
	}
}

// WantValue fails the test unless a read returns the value.
func WantValue(t *testing.T, read <-chan Answer, want string) {
	t.Helper()
	if a := <-read; a.Err != nil || ValuesOf(a) != want {
		t.Errorf("the read got %q, %v; want %q", ValuesOf(a), a.Err, want)
	}
}

// Answer is what a Read came to.
type Answer struct {
	Values  []replica.Value
	Version uint64
	Served  replica.ServedBy
	Age     time.Duration
	Err     error
}

// Ask reads one key at a level and returns where the answer will come.
func Ask(g *group.Group, spec replica.ReadSpec, key string, limit time.Duration) <-chan Answer {
	ch := make(chan Answer, 1)
	r := &replica.Read{ReadSpec: spec, Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(limit)}
	r.Done = func(v []replica.Value, version uint64, err error) { ch <- Answer{v, version, r.Served, r.Age, err} }
	g.Get(r)
	return ch
}

// ValuesOf formats the value of an answer.
func ValuesOf(a Answer) string {
	if len(a.Values) == 0 {
		return "nothing"
	}
	return string(a.Values[0].Data)
}

// List is all keys and values of a view.
func List(v *group.View, order scan.Order) (string, error) {
	out := ""
	err := v.Use(func(at scan.Cursor) error {
		s := scan.New(scan.Spec{Shard: v.Record.Shard, Slots: v.Record.Arc, Order: order, Now: v.ShardTime}, at)
		for {
			p, err := s.Page(scan.Bounds{Items: 1000, Bytes: 1 << 20, Steps: 1 << 20})
			if err != nil {
				return err
			}
			for _, i := range p.Items {
				out += fmt.Sprintf("%s=%s ", i.Key, i.Value)
			}
			if p.Done {
				return nil
			}
		}
	})
	return out, err
}

// MustList fails the test unless List returns want.
func MustList(t *testing.T, v *group.View, want string) {
	t.Helper()
	if got, err := List(v, scan.ByKey); err != nil || got != want {
		t.Errorf("the view shows %q, %v; want %q", got, err, want)
	}
}

// MustView opens a view until the test ends.
func MustView(t *testing.T, g *group.Group, spec replica.ReadSpec) *group.View {
	t.Helper()
	v, err := g.View(context.Background(), spec)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Close)
	return v
}

// MustWatch starts a watch.
func MustWatch(t *testing.T, g *group.Group, after uint64, now bool) *group.Watch {
	t.Helper()
	w, err := g.Watch(context.Background(), after, now)
	if err != nil {
		t.Fatal(err)
	}
	return w
}
