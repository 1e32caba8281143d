package stepstream

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

func TestABatchKeepsItsCallerAndDeadlineAndFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		release, answered := make(chan struct{}), make(chan struct{})
		p := connect(t, serving(WithBatches(echo, func(_ context.Context, r *peerv1.ForwardBatchRequest, deadline time.Time) (*peerv1.ForwardBatchResponse, error) {
			if want, _ := ctx.Deadline(); !deadline.Equal(want) {
				t.Errorf("got the deadline %v, want %v", deadline, want)
			}
			value := []byte(r.Caller)
			switch r.Caller {
			case "refused":
				return nil, errors.New("refused")
			case "huge":
				value = make([]byte, maxResponseBytes)
			default:
				<-release
			}
			return &peerv1.ForwardBatchResponse{Answers: []*kvv1.Answer{{Value: value}}}, nil
		})))
		go func() {
			defer close(answered)
			got, err := p.client.ForwardBatch(ctx, "node", &peerv1.ForwardBatchRequest{Caller: "waiting"})
			if err != nil || string(got.Answers[0].Value) != "waiting" {
				t.Errorf("got %v, %v", got, err)
			}
		}()
		synctest.Wait()
		for _, caller := range []string{"refused", "huge"} {
			if _, err := p.client.ForwardBatch(ctx, "node", &peerv1.ForwardBatchRequest{Caller: caller}); !errors.Is(err, kverr.OutcomeUnknown) {
				t.Errorf("%s: got %v", caller, err)
			}
		}
		close(release)
		<-answered
	})
}
