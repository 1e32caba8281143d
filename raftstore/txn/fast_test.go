package txn

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// These tests cover parallel attempts, and the attempts of 0.4.0.

type delivery = func() (state.Result, error)

func inFastWorld(t *testing.T, test func(*testing.T, *world)) {
	inWorld(t, func(t *testing.T, w *world) {
		w.parallel = true
		test(t, w)
	})
}

// on intercepts the steps of one kind.
func (w *world) on(kind state.StepKind, f func(delivery) (state.Result, error)) {
	w.setIntercept(func(op state.Op, deliver delivery) (state.Result, error) {
		if op.Step.Kind == kind {
			return f(deliver)
		}
		return deliver()
	})
}

// recoverElsewhere runs the recovery of another node, which does not know the running attempts.
func (w *world) recoverElsewhere(d time.Duration) {
	other, err := New(w.opts)
	w.must(err)
	(&world{t: w.t, Coordinator: other}).recoverFor(d)
}

func (w *world) wantFallbacks(n uint64) {
	w.t.Helper()
	if got := w.Stats().Fallbacks; got != n {
		w.t.Errorf("%d attempts fell back, want %d", got, n)
	}
}

func TestTheStepsOfEachProtocol(t *testing.T) {
	type steps = []state.StepKind
	failsAt := func(i int, orElse ...state.Op) *state.Txn {
		return &state.Txn{Compares: []state.Compare{{Kind: state.ComparePresent, Key: spread[i]}}, Then: addOne(2).Then, Else: orElse}
	}
	for name, row := range map[string]struct {
		parallel bool
		txn      *state.Txn
		want     steps
	}{
		"ordered":        {false, failsAt(2), steps{state.StepBegin, state.StepPrepare, state.StepPrepare, state.StepCommit, state.StepResolve, state.StepResolve}},
		"three shards":   {true, failsAt(2), steps{state.StepBegin, state.StepTryPrepare, state.StepTryPrepare, state.StepCommit, state.StepResolve, state.StepResolve}},
		"two shards":     {true, addOne(2), steps{state.StepBegin, state.StepPrepare, state.StepCommit, state.StepResolve, state.StepForget}},
		"the home fails": {true, failsAt(0), steps{state.StepBegin, state.StepCommit}},
		"else writes":    {true, failsAt(1, put(spread[0], "v")), steps{state.StepBegin, state.StepPrepare, state.StepCommit, state.StepResolve}},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			var mu sync.Mutex
			var got steps
			w.parallel = row.parallel
			w.setIntercept(func(op state.Op, deliver delivery) (state.Result, error) {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, op.Step.Kind)
				return deliver()
			})
			out, err := w.run(row.txn, 1)
			if err != nil || out.VersionsLost || !slices.Equal(got, row.want) {
				t.Errorf("%s: %+v, %v after the steps %v, want %v", name, out, err, got, row.want)
			}
			w.wantNoLocks()
		})
	}
}

func TestTX3_AConflictFallsBackAndOutlastsLateReleases(t *testing.T) {
	for busy := 1; busy < 3; busy++ {
		inFastWorld(t, func(t *testing.T, w *world) {
			rival := state.AttemptID{1}
			w.apply(state.Op{Kind: state.OpStep, Key: spread[busy], Txn: &state.Txn{Then: []state.Op{put(spread[busy], "v")}},
				Step: &state.Step{Kind: state.StepPrepare, Attempt: rival}})
			releases := make(chan delivery, 10)
			w.setIntercept(func(op state.Op, deliver delivery) (state.Result, error) {
				switch op.Step.Kind {
				case state.StepResolve:
					releases <- deliver
				case state.StepBegin:
					if w.Stats().Fallbacks == 0 {
						break
					}
					w.unlock(t.Context(), rival, []state.Part{{Slot: slotOf(busy)}}, shardmap.Arc{})
					w.wantNoLocks()
				case state.StepCommit:
					for len(releases) > 0 {
						_, _ = (<-releases)()
					}
				}
				return deliver()
			})
			w.wantError(addOne(3), 1, kverr.None)
			w.want("1", "1", "1")
			w.wantFallbacks(1)
		})
	}
}

func TestTX7_AnAttemptThatLostAnEarlyIntentCannotCommit(t *testing.T) {
	for name, change := range map[string]func(*world, shardmap.Slot){
		"restart": func(w *world, _ shardmap.Slot) { w.restart() },
		"split":   (*world).split,
		"merge":   (*world).merge,
	} {
		for kind, shards := range map[state.StepKind]int{state.StepDecide: 2, state.StepTryBegin: 3} {
			t.Run(fmt.Sprint(name, shards), func(t *testing.T) {
				inMixedWorld(t, func(t *testing.T, w *world) {
					w.at(kind, func() {
						w.recoverElsewhere(2 * inquireAfter)
						change(w, slotOf(3-shards)) // the slot that keeps the record
					})
					w.wantError(addOne(shards), 1, kverr.None)
					w.want("1", "1")
					w.wantError(addOne(shards), 2, kverr.None)
					w.wantFallbacks(1)
				})
			})
		}
	}
}

func TestTX2_AnUnacknowledgedDecision(t *testing.T) {
	t.Run("is revoked if it has not arrived", func(t *testing.T) {
		inMixedWorld(t, func(t *testing.T, w *world) {
			var late delivery
			w.on(state.StepDecide, func(deliver delivery) (state.Result, error) { late = deliver; return state.Result{}, errLost })
			w.wantError(addOne(2), 0, kverr.Unavailable)
			_, _ = late()
			w.want("", "")
			w.wantNoLocks()
		})
	})
	for _, recovery := range []time.Duration{0, 2 * inquireAfter} {
		t.Run(fmt.Sprint("stays in doubt after ", recovery), func(t *testing.T) {
			inMixedWorld(t, func(t *testing.T, w *world) {
				w.on(state.StepDecide, func(deliver delivery) (state.Result, error) {
					_, _ = deliver()
					w.recoverElsewhere(recovery)
					return state.Result{}, errLost
				})
				w.wantError(addOne(2), 0, kverr.OutcomeUnknown)
				w.recoverFor(2 * inquireAfter)
				w.want("1", "1")
			})
		})
	}
}

func TestTX8_RecoveryRecordsTheAnswerOfADelegatedDecision(t *testing.T) {
	inMixedWorld(t, func(t *testing.T, w *world) {
		w.apply(put(spread[1], "6"))
		run := func() (out Outcome, err error) {
			op := state.Op{Txn: addOne(2), Request: state.RequestID{Client: state.IdempotencyClient(0), Number: 1, NotAfter: w.now + 10}}
			w.Run(t.Context(), home{w, slotOf(0)}, op, time.Now().Add(time.Minute), func(o Outcome, e error) { out, err = o, e })
			return out, err
		}
		w.failAll(state.StepComplete)
		for _, want := range []kverr.Kind{kverr.OutcomeUnknown, kverr.Overloaded} {
			if _, err := run(); kverr.KindOf(err) != want {
				t.Errorf("%v, want %v", err, want)
			}
		}
		w.now += 20 // the first attempt has expired, but its idempotency key has not
		w.restart()
		w.setIntercept(nil)
		w.recoverFor(2 * inquireAfter)
		if out, err := run(); err != nil || !out.Repeated || out.Detail.Leaves[0].Number != 1 || out.Detail.Leaves[1].Number != 7 {
			t.Errorf("the retry got %+v, %v", out, err)
		}
		w.want("1", "7")
	})
}

func TestTX8_AFullRequestTableStillRecordsADecision(t *testing.T) {
	inMixedWorld(t, func(t *testing.T, w *world) {
		w.at(state.StepComplete, func() {
			fill := slices.Repeat([]state.Op{put(fmt.Appendf(nil, "{%s}other", spread[0]), "")}, 1024)
			for number, full := uint64(1), false; !full; full = w.entry(slotOf(0), fill...)[0].Verdict == state.TableFull {
				for i := range fill {
					number++
					fill[i].Request = w.request(number)
				}
			}
		})
		w.wantError(addOne(2), 1, kverr.None)
		w.restart()
		if out, err := w.run(addOne(2), 1); err != nil || !out.Repeated {
			t.Errorf("the retry got %+v, %v", out, err)
		}
	})
}

func TestTX8_AnAnswerThatWasNotRecordedIsNotGiven(t *testing.T) {
	inMixedWorld(t, func(t *testing.T, w *world) {
		w.at(state.StepComplete, func() { w.recoverElsewhere(2 * inquireAfter) })
		w.wantError(&state.Txn{Compares: []state.Compare{{Kind: state.ComparePresent, Key: spread[1]}}, Then: addOne(2).Then}, 1, kverr.Unavailable)
	})
}

func TestTX4_TheHomeSlotIsCompletedLast(t *testing.T) {
	inMixedWorld(t, func(t *testing.T, w *world) {
		w.merge(slotOf(1))
		w.at(state.StepDecide, func() {
			w.split(slotOf(1))
			w.failAll(state.StepResolve)
		})
		w.wantError(addOne(3), 1, kverr.OutcomeUnknown)
		w.want("", "", "1")
		w.setIntercept(nil)
		w.recoverFor(2 * inquireAfter)
		w.want("1", "1", "1")
	})
}

func TestTX5_ADecisionRespectsLocks(t *testing.T) {
	inMixedWorld(t, func(t *testing.T, w *world) {
		w.at(state.StepDecide, func() { w.wantError(addOne(2), 2, kverr.Overloaded) })
		w.wantError(&state.Txn{Then: addOne(3).Then[1:]}, 1, kverr.None)
		w.want("", "1", "1")
		w.wantNoLocks()
	})
}

func TestAnExpiredRequestIsNotDecided(t *testing.T) {
	inMixedWorld(t, func(t *testing.T, w *world) {
		w.at(state.StepDecide, func() { w.now = w.request(1).NotAfter + 1 })
		if out, err := w.run(addOne(2), 1); err != nil || out.Verdict != state.Expired {
			t.Errorf("%+v, %v", out, err)
		}
		w.want("", "")
	})
}

func TestRecoveryLeavesAFreshDecisionToItsCoordinator(t *testing.T) {
	inMixedWorld(t, func(t *testing.T, w *world) {
		w.at(state.StepComplete, func() { w.recoverElsewhere(inquireAfter / 2) })
		if out, err := w.run(addOne(2), 1); err != nil || out.VersionsLost {
			t.Errorf("%+v, %v", out, err)
		}
	})
}

func TestLargeVotesFallBack(t *testing.T) {
	for shards := 2; shards <= 3; shards++ {
		inFastWorld(t, func(t *testing.T, w *world) {
			w.released = shards == 2
			txn := addOne(shards)
			for i := range 4 {
				key := fmt.Appendf(nil, "{%s}%d", spread[i%2], i)
				w.apply(state.Op{Kind: state.OpPut, Key: key, Value: bytes.Repeat([]byte("x"), state.MaxTxnRead/3)})
				txn.Compares = append(txn.Compares, state.Compare{Kind: state.ComparePresent, Key: key})
			}
			if out, err := w.run(txn, 1); err != nil || out.Verdict != state.TxnTooLarge {
				t.Errorf("%d shards: %v, %v", shards, out.Verdict, err)
			}
			w.want("", "", "")
			w.wantFallbacks(1)
		})
	}
}
