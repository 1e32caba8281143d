package kvserver

import (
	"context"
	"errors"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func numberedPut() *kvv1.Operation {
	op := put(1, "foo", "")
	op.Number, op.NotAfterUs = 7, uint64(time.Now().Add(time.Minute).UnixMicro())
	return op
}

func TestHN4_ARelayedWriteKeepsItsIDAndItsChecks(t *testing.T) {
	for name, tc := range map[string]struct {
		denial, failure error
		want            kverr.Kind
	}{
		"applied":      {},
		"denied":       {denial: kverr.New(kverr.Denied, "no permission"), want: kverr.Denied},
		"not sent":     {failure: kverr.New(kverr.Unavailable, "no connection"), want: kverr.NotLeader},
		"not answered": {failure: errors.New("connection reset"), want: kverr.OutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			leader := func(_ context.Context, node shardmap.NodeID, op *kvv1.Operation) (*kvv1.Answer, error) {
				if tc.denial != nil || node != nodeID(2) || len(op.ClientId) != 16 || op.Number != 7 || op.LowestOpen != 5 {
					t.Errorf("node %s got %v", node, op)
				}
				return &kvv1.Answer{Id: op.Id}, tc.failure
			}
			authorize := func(context.Context, Verb, []byte) error { return tc.denial }
			inBubble(t, func(o *Options) { o.Peers, o.Authorize = fakePeers(leader), authorize }, func(e *env) {
				e.followedBy(2)
				c, op := e.dial(), numberedPut()
				op.Relay = true
				c.send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: Format, ClientId: []byte("sixteen bytes id")}})
				c.send(&kvv1.ClientFrame{Operations: []*kvv1.Operation{op}, LowestOpen: 5})
				wantKind(t, c.answers(1)[1], tc.want, "")
			})
		})
	}
}

func TestHN4_RelaysAreBounded(t *testing.T) {
	slow := func(_ context.Context, _ shardmap.NodeID, op *kvv1.Operation) (*kvv1.Answer, error) {
		time.Sleep(time.Second)
		return &kvv1.Answer{Id: op.Id}, nil
	}
	inBubble(t, func(o *Options) { o.Peers = fakePeers(slow) }, func(e *env) {
		e.followedBy(2)
		gets := make([]*kvv1.Operation, maxStreamRelays+1)
		for i := range gets {
			gets[i] = get(uint64(i), "foo")
			gets[i].Relay = true
		}
		answers := e.open().do(gets...)
		wantKind(e.t, answers[maxStreamRelays-1], kverr.None, "")
		wantKind(e.t, answers[maxStreamRelays], kverr.NotLeader, "")
	})
}

func TestHN2_AUnaryWriteStaysInDoubtUntilItsRetryIsDecided(t *testing.T) {
	for retry, want := range map[kverr.Kind]kverr.Kind{
		kverr.None: kverr.None, kverr.CondFailed: kverr.CondFailed, kverr.Overloaded: kverr.OutcomeUnknown, kverr.Unavailable: kverr.OutcomeUnknown,
	} {
		to := func(ctx context.Context, node shardmap.NodeID, _ *kvv1.Operation) (*kvv1.Answer, error) {
			if node == nodeID(2) {
				<-ctx.Done()
				return nil, kverr.OutcomeUnknown
			}
			if retry == kverr.None {
				return &kvv1.Answer{}, nil
			}
			return &kvv1.Answer{Error: &kvv1.Error{Kind: kvv1.ErrorKind(retry)}}, nil
		}
		inBubble(t, func(o *Options) { o.Peers = fakePeers(to) }, func(e *env) {
			e.followedBy(2)
			time.AfterFunc(time.Second, func() { e.server.PushLeader(shardmap.LeaderHint{Shard: 3, Term: 9, Node: nodeID(3)}) })
			ctx, cancel := context.WithTimeout(e.t.Context(), 8*time.Second)
			defer cancel()
			op := numberedPut()
			op.ClientId = []byte("sixteen bytes id")
			wantKind(e.t, e.server.serveOrForward(ctx, op), want, "")
		})
	}
}
