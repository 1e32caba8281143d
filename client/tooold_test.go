package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/shardmap"
)

func (w *world) setLevel(level int) {
	w.level = level
	w.setMap(w.theMap().Epoch()+1, w.theMap().Records()...)
}

func (w *world) wantTooOld(err, kind error) {
	w.t.Helper()
	checkError(w.t, err, kind, false)
	if !errors.Is(err, feature.ErrClusterTooOld) || strings.Count(err.Error(), feature.WaysForward) != 1 {
		w.t.Errorf("the error does not name the ways forward once: %v", err)
	}
	for _, n := range w.nodes {
		if ops := n.operations(); len(ops) > 0 {
			w.t.Errorf("%s was sent %v", n.addr, ops)
		}
	}
}

func TestAClusterThatIsTooOldGetsNoRequest(t *testing.T) {
	for timeout, kind := range map[time.Duration]error{time.Second: ErrTimeout, time.Minute: ErrUnavailable} {
		bubble(t, func(t *testing.T) {
			w := newWorld(t, 3)
			w.setLevel(shardmap.OldestLevel - 1)
			w.nodes[2].down()
			_, err := w.open("n1:7400,n2:7400,n3:7400").Put(within(t, timeout), "a", nil)
			w.wantTooOld(err, kind)
		})
	}
}

func TestANodeThatJoinsAClusterThatIsTooOldGetsNoRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.setLevel(shardmap.OldestLevel - 1)
		n := w.nodes[0]
		n.first = func() *kvv1.ServerFrame {
			hello := n.helloFrame()
			if len(n.received()) == 0 {
				hello.Map = nil
			}
			return hello
		}
		c := w.open("n1:7400", WithBlock())
		n.push(&kvv1.ServerFrame{Map: n.helloFrame().Map})
		synctest.Wait()
		_, err := c.Put(context.Background(), "a", nil)
		w.wantTooOld(err, ErrUnavailable)
	})
}

func TestACallWaitsForAMigration(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.setLevel(shardmap.OldestLevel - 1)
		time.AfterFunc(time.Second, func() { w.setLevel(shardmap.OldestLevel) })
		if _, err := w.open("n1:7400").Put(context.Background(), "a", nil); err != nil {
			t.Error(err)
		}
	})
}
