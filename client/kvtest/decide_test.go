package kvtest

import (
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
)

// During an upgrade, a coordinator of 0.4.0 asks this node to decide.
func TestTX6_APauseHoldsBackDecisionsAndDoesNotWaitForBlockedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := steppedServer(t)
		decide := func(key string) <-chan string {
			txn := &state.Txn{Then: []state.Op{{Kind: state.OpPut, Key: []byte(key)}}}
			step := state.EncodeStep(&state.Op{Kind: state.OpStep, Key: []byte(key), Txn: txn, Step: &state.Step{
				Kind: state.StepDecide, Attempt: state.AttemptID{key[0]}, Home: txn.Slots()[0], Parts: []state.Part{{}}, Places: []int{0},
				Answer: state.Result{Verdict: state.Applied, Detail: &state.Detail{Leaves: make([]state.Leaf, 1)}},
			}})
			return begun(func() string {
				return s.node.ServeStep(t.Context(), &peerv1.StepRequest{Step: step, TimeLeftUs: 1e6}).GetError().GetMessage()
			})
		}
		finish := s.holdTxn(t, failpoint.TxnPrepared, s.Client().Txn().Then(client.OpPut(first, nil), client.OpPut(second, nil)))
		blocked := decide(second)
		if err := s.node.Coordinator().PauseCommits(t.Context(), [16]byte{}, 100*time.Millisecond); err != nil {
			t.Error(err)
		}
		paused := decide(third)
		want(t, "decisions during the pause", len(blocked)+len(paused), 0)
		finish()
		want(t, "errors", <-blocked+<-paused, "")
	})
}
