package client_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestTX14_CallsOfOneClientTakeTurnsUntilItIsTooLate(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		sent := s.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, 30*time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var calls sync.WaitGroup
		var committed atomic.Int64
		for range 100 {
			calls.Go(func() {
				err := s.caller.Update(ctx, func(tx *client.Tx) error { add(tx, x, 1); tx.Put(y, nil); return nil })
				if err == nil {
					committed.Add(1)
				} else if !errors.Is(err, client.ErrTimeout) || !errors.Is(err, client.ErrConflict) || ctx.Err() == nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if n := int(committed.Load()); n < 30 || sent.Hits() != n {
			t.Errorf("%d of %d commits have succeeded", n, sent.Hits())
		}
	})
}

func TestTX14_StuckCallsDelayTheirQueueOnlyBriefly(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, 10*time.Millisecond)
		ctx, cancel := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		defer calls.Wait()
		defer cancel()
		for range 100 {
			calls.Go(func() {
				runs := 0
				_ = s.caller.Update(ctx, func(tx *client.Tx) error {
					if runs++; runs > 1 { // it has the turn
						<-ctx.Done()
					}
					add(tx, x, 1)
					return nil
				})
			})
		}
		time.Sleep(time.Millisecond)
		began := time.Now()
		s.update(func(tx *client.Tx, _ int) { add(tx, x, 1) })
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the last call took %v", took)
		}
	})
}

func TestTX14_AQueueGetsItsTurnsAmongPlainWrites(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.Delay(kvtest.Match{Times: kvtest.Forever}, 3*time.Millisecond)
		var stop atomic.Bool
		var writer, calls sync.WaitGroup
		writer.Go(func() {
			for !stop.Load() {
				s.set(x, "0")
			}
		})
		for range 40 {
			calls.Go(func() { s.update(func(tx *client.Tx, _ int) { add(tx, x, 1); time.Sleep(5 * time.Millisecond) }) })
		}
		calls.Wait()
		stop.Store(true)
		writer.Wait()
	})
}
