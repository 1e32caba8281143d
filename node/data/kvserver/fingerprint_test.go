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

func TestOnlyChosenIDsHaveFingerprints(t *testing.T) {
	inBubble(t, func(*Options) {}, func(e *env) {
		var got state.Fingerprint
		e.upper.onWrite = func(w *replica.Write) {
			got = w.Ops[0].Request.Fingerprint
			e.upper.apply(w)
		}
		stream, id := e.open(), make([]byte, 16)
		streamed := func(op *kvv1.Operation) *kvv1.Answer { return stream.do(op)[op.Id] }
		unary := func(op *kvv1.Operation) *kvv1.Answer { return e.server.ServeOperation(context.Background(), op) }
		port := func(op *kvv1.Operation) *kvv1.Answer {
			return e.server.ServeBatch(context.Background(), []*kvv1.Operation{op}, time.Now().Add(time.Second))[0]
		}
		for _, tc := range []struct {
			name         string
			send         func(*kvv1.Operation) *kvv1.Answer
			client       []byte
			number, hash uint64
			chosen       bool
		}{
			{"the stream's client ID", streamed, nil, 1, 0, false},
			{"a later client ID", streamed, id, 2, 0, false},
			{"WithRequestID", streamed, id, 1, 0, true},
			{"a unary call", unary, id, 2, 0, true},
			{"a port", port, id, 1, 0, false},
			{"an idempotency key", port, id, 2, 7, true},
		} {
			op := put(1, "foo", "v")
			op.ClientId, op.Number, op.NotAfterUs, op.IdempotencyKeyHash = tc.client, tc.number, 1, tc.hash
			wantKind(t, tc.send(op), kverr.None, "")
			if (got != state.NoFingerprint) != tc.chosen {
				t.Errorf("%s has the fingerprint %x", tc.name, got)
			}
		}
	})
}
