package txn

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// inWorld runs a test on four shards, and checks that recovery leaves nothing behind.
func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		test(t, w)
		w.setIntercept(nil)
		w.recoverFor(2 * inquireAfter)
		w.wantNoLocks()
	})
}

func (w *world) wantError(t *state.Txn, number uint64, kind kverr.Kind) {
	w.t.Helper()
	if out, err := w.run(t, number); kverr.KindOf(err) != kind {
		w.t.Errorf("the attempt ended with %v, %v; want %v", out.Verdict, err, kind)
	}
}

func (w *world) wantVerdict(op state.Op, verdict state.Verdict) {
	w.t.Helper()
	if got := w.apply(op).Verdict; got != verdict {
		w.t.Errorf("operation %d on %s: %v, want %v", op.Kind, op.Key, got, verdict)
	}
}

func TestARunThatSucceedsLeavesNothingToRecover(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		out, err := w.run(addOne(4), 1)
		if err != nil || out.Version != 0 || out.VersionsLost || len(out.Versions) != 4 {
			t.Errorf("%+v, %v", out, err)
		}
		w.want("1", "1", "1", "1")
		w.wantNoLocks()
	})
}

func TestTX5_EveryKeyIsLocked(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.apply(put(spread[1], "0"))
		txn := &state.Txn{
			Compares: []state.Compare{{Kind: state.CompareAbsent, Key: spread[0]}},
			Then:     []state.Op{{Kind: state.OpGet, Key: spread[1]}, put(spread[2], "then")},
			Else:     []state.Op{put(spread[3], "else")},
		}
		numbered := put(spread[2], "later")
		numbered.Request = w.request(2)
		w.at(state.StepCommit, func() {
			w.restart()
			for _, key := range spread {
				w.wantVerdict(put(key, "intruder"), state.Locked)
			}
			w.wantVerdict(numbered, state.Locked)
			w.wantVerdict(put(fmt.Appendf(nil, "{%s}neighbour", spread[2]), "free"), state.Applied)
			w.wantError(addOne(2), 3, kverr.Overloaded)
		})
		w.wantError(txn, 1, kverr.None)
		w.want("", "0", "then", "")
		w.wantVerdict(numbered, state.Applied) // the refusal was not recorded
		w.want("", "0", "later", "")
	})
}

func TestAChainIsLockedAsAWhole(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		free := put(fmt.Appendf(nil, "{%s}free", spread[0]), "1")
		locked, after := put(spread[0], "2"), free
		locked.Chained, after.Chained = true, true
		w.at(state.StepCommit, func() {
			var got []state.Verdict
			for _, r := range w.entry(slotOf(0), free, locked, after, free, after) {
				got = append(got, r.Verdict)
			}
			if want := []state.Verdict{state.Locked, state.Locked, state.Locked, state.Applied, state.Applied}; fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("the verdicts are %q, want %q", got, want)
			}
		})
		w.wantError(addOne(2), 1, kverr.None)
	})
}

func TestALockedKeyExpiresLate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		op := put(spread[1], "5")
		op.Expiry, op.TTL = state.ExpireAfter, 10
		w.apply(op)
		sweep := state.Op{Kind: state.OpSweep, Key: spread[1], Deadline: w.now + 10}
		w.at(state.StepCommit, func() {
			w.now += 20
			w.wantVerdict(sweep, state.Locked)
		})
		w.wantError(addOne(2), 1, kverr.None)
		w.want("1", "6")
		w.wantVerdict(sweep, state.Applied)
		w.want("1", "")
	})
}

func TestTX1_ACommittedTransactionOutlastsAnyOutage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failAll(state.StepResolve)
		w.wantError(addOne(3), 1, kverr.OutcomeUnknown)
		w.recoverFor(10 * time.Second)
		w.wantError(addOne(3), 1, kverr.OutcomeUnknown) // TX4

		// Only the participants get through: first without an answer from the home, then with one.
		for _, homeAnswers := range []bool{false, true} {
			w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
				if op.Step.Written > 0 || op.Step.Kind == state.StepInquire && !homeAnswers {
					return state.Result{}, errDown
				}
				return deliver()
			})
			other, err := New(w.opts) // a node of its own, which the home's recovery does not hold up
			w.must(err)
			for _, table := range w.monitor.Busy() {
				for _, intents := range oldIntents(table) {
					other.releaseOrphans(t.Context(), intents)
				}
			}
		}
		w.want("1", "", "")

		w.setIntercept(nil)
		w.recoverFor(time.Second)
		w.want("1", "1", "1")
		if out, err := w.run(addOne(3), 1); err != nil || !out.Repeated || !out.VersionsLost || out.Detail.Leaves[2].Number != 1 {
			t.Errorf("the retry got %+v, %v", out, err)
		}
		w.want("1", "1", "1")
	})
}

func TestTX2_AnAbortedAttemptCannotCommit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.at(state.StepCommit, func() {
			newLeader, err := New(w.opts)
			w.must(err)
			for _, table := range w.monitor.Busy() {
				for _, r := range table.Records() {
					newLeader.finish(t.Context(), r)
				}
			}
		})
		w.wantError(addOne(3), 1, kverr.Unavailable)
		w.want("", "", "")
		w.wantNoLocks()
	})
}

func TestTX2_ALateAbortLeavesACommitAlone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var pending *state.TxnRecord
		w.at(state.StepCommit, func() {
			pending = w.shards[0].table.Records()[0]
			w.at(state.StepResolve, func() { w.finish(t.Context(), pending) })
		})
		w.wantError(addOne(2), 1, kverr.None)
		w.want("1", "1")
	})
}

func TestTX2_AClosedRequestDoesNotCommit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.at(state.StepCommit, func() {
			next := put(fmt.Appendf(nil, "{%s}next", spread[0]), "1")
			next.Request = w.request(2)
			next.Request.LowestOpen = 2
			w.apply(next)
			next.Request.Number, next.Request.LowestOpen = 3, 2
			w.apply(next)
		})
		w.wantError(addOne(2), 1, kverr.Unavailable)
		w.want("", "")
	})
}

func TestIntentsFollowTheirSlots(t *testing.T) {
	for _, before := range []state.StepKind{state.StepPrepare, state.StepCommit, state.StepResolve, state.StepForget} {
		inWorld(t, func(t *testing.T, w *world) {
			w.merge(slotOf(2))
			w.merge(slotOf(3))
			w.at(before, func() {
				w.split(slotOf(0))
				w.split(slotOf(3))
				w.merge(slotOf(1))
				w.restart()
			})
			w.wantError(addOne(4), 1, kverr.None)
			w.want("1", "1", "1", "1")
			w.wantNoLocks()
		})
	}
}

func TestAResolveIsRefusedOutsideTheArc(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		op := state.Op{Kind: state.OpStep, Step: &state.Step{Kind: state.StepResolve, Parts: []state.Part{{Slot: slotOf(0)}, {Slot: slotOf(1)}}}}
		if got := w.entry(slotOf(0), op)[0].Verdict; got != state.WrongShard {
			t.Errorf("the verdict is %v", got)
		}
	})
}

func TestADelayedPrepareIsNotAppliedAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var copies []func() (state.Result, error)
		w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
			if op.Step.Kind == state.StepPrepare || op.Step.Kind == state.StepResolve {
				copies = append(copies, deliver)
			}
			return deliver()
		})
		w.wantError(addOne(2), 1, kverr.None)
		for _, deliver := range copies {
			_, err := deliver()
			w.must(err)
		}
		w.want("1", "1")
	})
}

func TestAnUnansweredPrepareIsNotAnUnknownOutcome(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var late func() (state.Result, error)
		w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
			if op.Step.Kind != state.StepPrepare {
				return deliver()
			}
			late = deliver
			return state.Result{}, errLost
		})
		w.wantError(addOne(2), 0, kverr.Unavailable)
		_, _ = late()
		w.wantVerdict(put(spread[1], "x"), state.Locked)
		w.recoverFor(2 * inquireAfter)
		w.want("", "")
		if got := w.Stats(); got != (Stats{Failed: 1, Recovered: 1}) {
			t.Errorf("%+v", got)
		}
	})
}

func TestAFailedCompareSparesTheLaterShards(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		txn := addOne(4)
		txn.Compares = []state.Compare{{Kind: state.ComparePresent, Key: spread[0]}, {Kind: state.ComparePresent, Key: spread[1]}}
		w.failAll(state.StepPrepare)
		if out, err := w.run(txn, 1); err != nil || !out.Detail.Else || out.Detail.Part != 1 {
			t.Errorf("%+v, %v", out, err)
		}
		w.wantNoLocks()
	})
}

func TestLimits(t *testing.T) {
	t.Run("bytes read in all shards", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			txn := addOne(1)
			for _, key := range spread[1:] {
				w.apply(state.Op{Kind: state.OpPut, Key: key, Value: bytes.Repeat([]byte("x"), state.MaxTxnRead/2)})
				txn.Compares = append(txn.Compares, state.Compare{Kind: state.ComparePresent, Key: key})
			}
			for _, repeated := range []bool{false, true} {
				if out, err := w.run(txn, 1); err != nil || out.Verdict != state.TxnTooLarge || out.Repeated != repeated {
					t.Errorf("%v, repeated %t, %v", out.Verdict, out.Repeated, err)
				}
			}
			w.want("")
		})
	})
	t.Run("shards", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, txn := newWorld(t, MaxShards+1), new(state.Txn)
			for i, used := 0, map[shardmap.Arc]bool{}; len(used) <= MaxShards; i++ {
				key := fmt.Append(nil, i)
				if arc := w.ArcOf(shardmap.SlotOf(key)); !used[arc] {
					used[arc], txn.Then = true, append(txn.Then, put(key, "v"))
				}
			}
			w.at(state.StepBegin, func() { t.Error("it has taken a lock") })
			w.wantError(txn, 1, kverr.TooLarge)
			w.setIntercept(nil)
			txn.Then = txn.Then[1:]
			w.wantError(txn, 2, kverr.None)
		})
	})
	t.Run("locks in one shard", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.failAll(state.StepCommit, state.StepAbort, state.StepResolve)
			for n := 0; n <= state.MaxLocks/(txnsize.SmallParts-1); n++ {
				txn := &state.Txn{Then: []state.Op{put(fmt.Appendf(nil, "{%s}%d", spread[0], n), "v")}}
				for i := 1; i < txnsize.SmallParts; i++ {
					txn.Then = append(txn.Then, put(fmt.Appendf(nil, "{%s}%d/%d", spread[1], n, i), "v"))
				}
				if n < state.MaxLocks/(txnsize.SmallParts-1) {
					w.wantError(txn, 0, kverr.Unavailable)
				} else {
					w.wantError(txn, 0, kverr.Overloaded)
				}
			}
		})
	})
}

func TestAPauseWaitsForCommittedTransactionsAndHoldsBackOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var id [16]byte
		w.failAll(state.StepResolve)
		w.wantError(addOne(2), 1, kverr.OutcomeUnknown)
		if err := w.PauseCommits(t.Context(), id, time.Second); err == nil {
			t.Error("the pause began with half a transaction")
		}
		w.setIntercept(nil)
		w.recoverFor(time.Second)
		w.must(w.PauseCommits(t.Context(), id, time.Second))
		go w.wantError(addOne(2), 2, kverr.None)
		synctest.Wait()
		w.want("1", "1")
		w.ResumeCommits(id)
		synctest.Wait()
		w.want("2", "2")

		w.must(w.PauseCommits(t.Context(), id, time.Second)) // and nobody ends it
		w.wantError(addOne(2), 3, kverr.None)
	})
}

func TestAnUnavailableShardDoesNotKeepOtherShardsLocked(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failAll(state.StepResolve)
		for i := range 2 * maxRecoveries {
			stuck := &state.Txn{Then: []state.Op{put(fmt.Appendf(nil, "{%s}%d", spread[0], i), "v"), put(fmt.Appendf(nil, "{%s}%d", spread[1], i), "v")}}
			w.wantError(stuck, 0, kverr.OutcomeUnknown)
		}
		// A late prepare leaves an intent without a record in the last shard.
		var late func() (state.Result, error)
		w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
			if op.Step.Kind != state.StepPrepare {
				return deliver()
			}
			late = deliver
			return state.Result{}, errLost
		})
		w.wantError(&state.Txn{Then: []state.Op{put(spread[2], "v"), put(spread[3], "v")}}, 0, kverr.Unavailable)
		_, _ = late()
		w.wantVerdict(put(spread[3], "x"), state.Locked)

		w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
			if op.StepSlot() == slotOf(1) {
				time.Sleep(3 * time.Second)
				return state.Result{}, errDown
			}
			return deliver()
		})
		w.recoverFor(10 * time.Second)
		w.wantVerdict(put(spread[3], "x"), state.Applied)
	})
}
