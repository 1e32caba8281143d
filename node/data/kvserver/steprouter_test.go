package kvserver

import (
	"context"
	"errors"
	"testing"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// stepPeers fails the first step with err or refusal, and applies the others.
type stepPeers struct {
	fakePeers
	err, refusal error
	calls        int
}

func (p *stepPeers) ApplyStep(context.Context, shardmap.NodeID, *peerv1.StepRequest) (*peerv1.StepResponse, error) {
	switch p.calls++; {
	case p.calls > 1:
		return &peerv1.StepResponse{Result: (&state.Result{Verdict: state.Applied}).AppendTo(nil)}, nil
	case p.refusal != nil:
		return &peerv1.StepResponse{Error: wire.ErrorToProto(p.refusal)}, nil
	}
	return nil, p.err
}

func (e *env) commit() error {
	ctx, cancel := context.WithTimeout(e.t.Context(), 3*time.Second)
	defer cancel()
	op := state.Op{Kind: state.OpStep, Step: &state.Step{Kind: state.StepCommit, Home: upper.Arc.From, Answer: state.Result{Verdict: state.Applied}}}
	_, err := stepRouter{e.server}.Apply(ctx, op.StepSlot(), func(shardmap.Arc) state.Op { return op })
	return err
}

// A commit that is repeated may find its record deleted, and would be reported as aborted.
func TestTX2_AStepIsRepeatedOnlyIfItWasNotApplied(t *testing.T) {
	for name, tc := range map[string]struct {
		peers stepPeers
		want  kverr.Kind
		calls int
	}{
		"not sent":         {stepPeers{err: kverr.New(kverr.Unavailable, "no connection")}, kverr.None, 2},
		"not the leader":   {stepPeers{refusal: kverr.New(kverr.NotLeader, "deposed")}, kverr.None, 2},
		"not acknowledged": {stepPeers{refusal: kverr.New(kverr.OutcomeUnknown, "deposed")}, kverr.OutcomeUnknown, 1},
		"not answered":     {stepPeers{err: errors.New("connection reset")}, kverr.OutcomeUnknown, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(o *Options) { o.Peers = &tc.peers }, func(e *env) {
				e.followedBy(2)
				if err := e.commit(); kverr.KindOf(err) != tc.want || tc.peers.calls != tc.calls {
					t.Errorf("%v after %d calls; want %v after %d", err, tc.peers.calls, tc.want, tc.calls)
				}
			})
		})
	}
}

func TestTX2_AStepThatItsGroupStillHasIsInDoubt(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		e.upper.set(func() { e.upper.onWrite = func(*replica.Write) {} })
		if err := e.commit(); kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
}
