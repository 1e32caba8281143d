package storetest

import (
	"errors"
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/views/verify"
	"github.com/ringfort/ringfort/shardmap"
)

// MarkVerify proposes a verification and waits until it is applied.
func MarkVerify(t *testing.T, g *group.Group, id state.VerifyID) {
	t.Helper()
	ch := make(chan error, 1)
	g.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpVerify, Key: id[:]}}, Deadline: time.Now().Add(5 * time.Second),
		Done: func(r []state.Result, _ uint64, err error) {
			if err == nil && r[0].Verdict != state.Applied {
				err = errors.New(r[0].Verdict.String())
			}
			ch <- err
		},
	})
	if err := Received(t, ch); err != nil {
		t.Fatal(err)
	}
}

// Expect begins to wait for a verification, until the test ends.
func ExpectVerify(t *testing.T, n *Node, shard shardmap.ShardID, id state.VerifyID) *verify.Verification {
	t.Helper()
	w, err := n.Store.Verifier().Expect(shard, id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

// Received receives in time, or fails the test.
func Received[T any](t *testing.T, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(10 * time.Second):
		t.Fatal("nothing came in 10 s")
		panic("unreachable")
	}
}
