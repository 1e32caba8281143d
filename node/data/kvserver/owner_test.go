package kvserver

import (
	"context"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func TestEveryPathRecordsTheOwnerOfARequest(t *testing.T) {
	inBubble(t, func(o *Options) { o.User = func(context.Context) string { return "billing" } }, func(e *env) {
		var got state.Owner
		e.upper.onWrite = func(w *replica.Write) {
			got = w.Ops[0].Request.Owner
			e.upper.apply(w)
		}
		stream := e.open()
		paths := map[string]func(*kvv1.Operation) *kvv1.Answer{
			"stream": func(op *kvv1.Operation) *kvv1.Answer { return stream.do(op)[op.Id] },
			"unary":  func(op *kvv1.Operation) *kvv1.Answer { return e.server.ServeOperation(context.Background(), op) },
			"port": func(op *kvv1.Operation) *kvv1.Answer {
				return e.server.ServeBatch(context.Background(), []*kvv1.Operation{op}, time.Now().Add(time.Second))[0]
			},
		}
		want := state.OwnerOf("billing")
		for name, send := range paths {
			op := put(1, "foo", "v")
			op.ClientId, op.Number, op.NotAfterUs, got = make([]byte, 16), 1, 1, ^want
			if wantKind(t, send(op), kverr.None, ""); got != want {
				t.Errorf("%s: the owner is %x, want %x", name, got, want)
			}
		}
	})
}
