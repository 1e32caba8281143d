package client

import (
	"errors"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestHN3_SlowResponsesCauseFewPings(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 1)
		n := m.w.nodes[0]
		serve := n.serve
		n.script(func(s *fakeSession, op *kvv1.Operation) *kvv1.Answer {
			s.send(&kvv1.ServerFrame{Health: new(kvv1.NodeHealth)})
			time.Sleep(200 * time.Millisecond)
			return serve(s, op)
		})
		c := m.w.open("n1:7400")
		for range 100 {
			if _, err := c.Get(t.Context(), "a"); !errors.Is(err, ErrNotFound) {
				t.Fatal(err)
			}
		}
		pings := 0
		for _, frame := range n.received() {
			if frame.Ping {
				pings++
			}
		}
		if pings == 0 || pings > 5 {
			t.Errorf("100 gets caused %d pings, want some only for the first", pings)
		}
	})
}
