package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestUnreachableClusterSaysSo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.nodes[0].down()
		w.nodes[1].down()
		c := w.open("n1:7400,n2:7400")
		took := func(began time.Time, least time.Duration) {
			t.Helper()
			if took := time.Since(began); took < least || took > least+callBackoff.Longest {
				t.Errorf("took %v; want %v", took, least)
			}
		}
		began := time.Now()
		_, err := c.Put(within(t, 3*time.Second), "a", nil)
		if !errors.Is(err, ErrTimeout) || errors.Is(err, ErrInDoubt) || !strings.Contains(err.Error(), "connection refused") {
			t.Error(err)
		}
		took(began, 3*time.Second)
		unavailable := func(err error) {
			t.Helper()
			if !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrInDoubt) || errors.Is(err, context.DeadlineExceeded) ||
				!strings.Contains(err.Error(), "n1:7400: ") || !strings.Contains(err.Error(), "n2:7400: ") ||
				!strings.Contains(err.Error(), "connection refused") {
				t.Error(err)
			}
			took(began, DefaultUnreachableTimeout)
		}
		for name, call := range map[string]func(context.Context) error{
			"put":  func(ctx context.Context) error { _, err := c.Put(ctx, "a", nil); return err },
			"scan": func(ctx context.Context) (err error) { _, err = c.Count(ctx, All()); return err },
			"session": func(ctx context.Context) error {
				_, err := c.Get(ctx, "a", InSession(NewSession()))
				return err
			},
		} {
			t.Log(name)
			began = time.Now()
			unavailable(call(context.Background()))
			began = time.Now()
			unavailable(call(within(t, time.Hour)))
		}
		began = time.Now()
		_, err = w.tryOpen(within(t, time.Minute), "n1:7400,n2:7400", WithBlock())
		unavailable(err)
		patient := w.open("n1:7400,n2:7400", WithUnreachableTimeout(time.Minute))
		began = time.Now()
		if _, err = patient.Get(within(t, 10*time.Second), "a"); !errors.Is(err, ErrTimeout) {
			t.Error(err)
		}
		took(began, 10*time.Second)
		if _, err := w.tryOpen(context.Background(), "n1:7400", WithUnreachableTimeout(0)); !errors.Is(err, ErrInvalid) {
			t.Error(err)
		}
	})
}

// Calls wait for the end of an outage that is shorter than DefaultUnreachableTimeout, and
// as long as some node may be reached.
func TestOutagesAreWaitedOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 2, 1)
		c := m.w.open("n1:7400,n2:7400")
		if _, err := c.Put(within(t, time.Minute), "a", nil); err != nil {
			t.Fatal(err)
		}
		for gap := 500 * time.Millisecond; gap < DefaultUnreachableTimeout-time.Second; gap += 500 * time.Millisecond {
			for _, n := range m.w.nodes {
				n.down()
			}
			up := time.AfterFunc(gap, func() {
				for _, n := range m.w.nodes {
					n.up()
				}
			})
			if _, err := c.Put(within(t, time.Minute), "a", nil); err != nil {
				t.Errorf("%v: %v", gap, err)
			}
			if up.Stop() {
				t.Error("too quiet: nobody was away")
			}
		}
		// Time without nodes counts only while it lasts.
		for _, n := range m.w.nodes {
			n.down()
		}
		n := m.w.nodes[0]
		n.script(func(s *fakeSession, op *kvv1.Operation) *kvv1.Answer {
			return &kvv1.Answer{Error: &kvv1.Error{Kind: kvv1.ErrorKind_ERROR_KIND_UNAVAILABLE, Message: "no quorum"}}
		})
		time.AfterFunc(time.Second, func() { n.up() })
		time.AfterFunc(8*time.Second, n.down)
		time.AfterFunc(11*time.Second, func() {
			n.script(func(s *fakeSession, op *kvv1.Operation) *kvv1.Answer { return m.serve(s, op) })
			n.up()
		})
		began := time.Now()
		if _, err := c.Get(within(t, 30*time.Second), "a"); err != nil || time.Since(began) < 11*time.Second {
			t.Error(err, time.Since(began))
		}
	})
}

// A node that says that it is going away is there until it has gone.
func TestALeavingNodeIsNoOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 1)
		c := m.w.open("n1:7400")
		if _, err := c.Put(within(t, time.Minute), "a", nil); err != nil {
			t.Fatal(err)
		}
		n := m.w.nodes[0]
		n.push(&kvv1.ServerFrame{GoingAway: true})
		synctest.Wait()
		time.AfterFunc(2*DefaultUnreachableTimeout, func() {
			n.down()
			n.up()
		})
		began := time.Now()
		if _, err := c.Get(within(t, time.Minute), "a"); err != nil || time.Since(began) < 2*DefaultUnreachableTimeout {
			t.Error(err, time.Since(began))
		}
	})
}

// A write in doubt is not left in doubt because no node is there for a while.
func TestP4_OutageDoesNotEndADoubt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 1)
		c := m.w.open("n1:7400")
		n := m.w.nodes[0]
		n.script(func(s *fakeSession, op *kvv1.Operation) *kvv1.Answer {
			n.script(func(s *fakeSession, op *kvv1.Operation) *kvv1.Answer { return m.serve(s, op) })
			m.serve(s, op)
			go n.down()
			return nil
		})
		time.AfterFunc(3*DefaultUnreachableTimeout, func() { n.up() })
		sum, err := c.Add(within(t, time.Minute), "a", 1)
		if err != nil || sum.Value != 1 {
			t.Fatal(sum, err)
		}
	})
}
