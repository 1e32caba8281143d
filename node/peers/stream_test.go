package peers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// drainFor returns the batches that an outbox sends within a time, each with its delay.
func drainFor(t *testing.T, out *Outbox[int], d time.Duration) (sent []string) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	began := time.Now()
	err := out.Drain(ctx, func(batch []int) error {
		sent = append(sent, fmt.Sprint(time.Since(began), batch))
		return nil
	})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Drain returned %v", err)
	}
	return sent
}

func TestAnOutboxSendsBatchesAtOnceAndEmptyOnesOnlyOnRequest(t *testing.T) {
	for heartbeats, want := range map[bool][]string{
		false: {"0s [4 6]", "0s [1]", "0s [50]", "0s [2]", "500ms []"},
		true:  {"0s [4 6]", "0s [1]", "0s [50]", "0s [2]", "500ms []", "1s []", "2s []"},
	} {
		synctest.Test(t, func(t *testing.T) {
			out := NewOutbox(Batching[int]{Limit: 10, Size: func(n int) int { return n }, Heartbeats: heartbeats})
			for _, n := range []int{4, 3, 6, 1, 50, 2} {
				out.Push(n)
			}
			if !out.Withdraw(3) {
				t.Error("a queued item could not be withdrawn")
			}
			time.AfterFunc(500*time.Millisecond, out.ForceSend)
			if got := drainFor(t, out, 2500*time.Millisecond); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			if out.Withdraw(2) || out.queuedSize() != 0 {
				t.Errorf("sent items are still queued; the size is %d", out.queuedSize())
			}
		})
	}
}

func TestTX2_AnItemIsEitherWithdrawnOrSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const items = 1000
		var sent, withdrawn [items]int
		var running sync.WaitGroup
		out := NewOutbox(Batching[int]{Limit: 3, Size: func(int) int { return 1 }, Yield: true})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for i := range items {
			running.Go(func() { out.Push(i) })
			running.Go(func() {
				if out.Withdraw(i) {
					withdrawn[i]++
				}
			})
		}
		_ = out.Drain(ctx, func(batch []int) error { // it ends with ctx
			for _, i := range batch {
				sent[i]++
			}
			return nil
		})
		running.Wait()
		for i := range items {
			if sent[i]+withdrawn[i] != 1 {
				t.Fatalf("item %d was sent %d times and withdrawn %d times", i, sent[i], withdrawn[i])
			}
		}
	})
}

func TestReceiveEndsASilentStreamButNotABusyOne(t *testing.T) {
	for messages := range 3 {
		synctest.Test(t, func(t *testing.T) {
			ctx, fail := context.WithCancelCause(t.Context())
			began, received := time.Now(), 0
			recv := func() (int, error) {
				if received == messages {
					<-ctx.Done()
				}
				received++
				return received, ctx.Err()
			}
			Receive(recv, func(int) error { time.Sleep(time.Minute); return nil }, fail)
			want := time.Duration(messages)*time.Minute + 3*time.Second
			if cause := context.Cause(ctx); !errors.Is(cause, errSilent) || time.Since(began) != want {
				t.Errorf("the stream ended after %v, want %v: %v", time.Since(began), want, cause)
			}
		})
	}
}
