package client

import (
	"context"
	"errors"
	"net"
	"syscall"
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

func TestRG7_ARefusalCountsOnlyAtAnAddressThatHasWorked(t *testing.T) {
	n := &conn{client: &Client{started: time.Now()}, seed: true}
	var result error
	dial := n.noteRefusals(func(context.Context, string) (net.Conn, error) { return nil, result })
	_, _ = dial(t.Context(), "published:1") // the results are those set here
	result = syscall.ECONNREFUSED
	for _, address := range []string{"internal:1", "published:1"} {
		_, _ = dial(t.Context(), address)
		if stopped := n.refusedSince(0); stopped != (address == "published:1") {
			t.Errorf("after %v at %s, stopped is %t", result, address, stopped)
		}
	}
}
