package locks

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// line is a table, and the answers that its waiters have got.
type line struct {
	*Table
	t       *testing.T
	answers chan string
}

func inLine(t *testing.T, test func(*line)) {
	synctest.Test(t, func(t *testing.T) {
		l := &line{newTable(), t, make(chan string, 100)}
		test(l)
	})
}

// writeOf has a key for each letter. It writes those in upper case, and reads the others.
func writeOf(keys string) state.Op {
	txn := &state.Txn{Locking: state.Locking{Shared: true}}
	for _, key := range strings.Split(keys, "") {
		leaf := state.Op{Kind: state.OpPut, Key: []byte(strings.ToLower(key))}
		if string(leaf.Key) == key {
			leaf.Kind = state.OpGet
		}
		txn.Then = append(txn.Then, leaf)
	}
	return state.Op{Kind: state.OpTxn, Txn: txn}
}

func prepareOf(attempt byte, keys string) state.Op {
	op := writeOf(keys)
	op.Kind, op.Step = state.OpStep, &state.Step{Kind: state.StepPrepare, Attempt: state.AttemptID{attempt}}
	op.Request.Number = uint64(attempt)
	return op
}

func reserving(op state.Op, id uint64, d time.Duration) state.Op {
	op.Txn.Locking.Reservation, op.Txn.Locking.ReserveFor = id, uint64(d.Microseconds())
	return op
}

var (
	failed = []state.Result{{Verdict: state.Applied, Detail: &state.Detail{Else: true}}}
	voted  = []state.Result{{Verdict: state.Applied, Detail: &state.Detail{Step: &state.StepResult{Vote: new(state.Vote)}}}}
)

func (l *line) lock(op state.Op) (unlock func()) {
	held := []*state.Intent{{Attempt: op.Step.Attempt, Txn: *op.Txn}}
	l.Update(state.LockChanges{Locked: held}, quiet)
	return func() { l.Update(state.LockChanges{Unlocked: held}, quiet) }
}

func (l *line) wait(name string, op state.Op) *Turn {
	u := l.NewTurn([]state.Op{op})
	l.waitAgain(name, u)
	return u
}

func (l *line) waitAgain(name string, u *Turn) {
	u.Wait(time.Now().Add(time.Hour), func(err error) {
		if err != nil {
			name += ":retry"
		}
		l.answers <- name
	})
}

// want checks the answers since its last call.
func (l *line) want(names string) {
	l.t.Helper()
	synctest.Wait()
	var got []string
	for len(l.answers) > 0 {
		got = append(got, <-l.answers)
	}
	if strings.Join(got, " ") != names {
		l.t.Errorf("answered %q, want %q", got, names)
	}
}

func TestTX9_WaitersAreServedInOrder(t *testing.T) {
	inLine(t, func(l *line) {
		unlock := l.lock(prepareOf(1, "a"))
		writer := l.wait("writer", prepareOf(2, "AB"))
		l.wait("first", prepareOf(3, "a"))
		l.wait("second", prepareOf(4, "b"))
		put := l.wait("put", writeOf("A"))
		l.wait("unrelated", prepareOf(5, "C"))
		l.want("unrelated")
		if ops := []state.Op{prepareOf(6, "a")}; !l.MustQueue(ops) || l.NewTurn(ops).Try() {
			l.t.Error("a parallel prepare overtakes the writer")
		}
		unlock()
		l.want("put writer")
		put.End(nil)

		unlock = l.lock(prepareOf(7, "a")) // it was in the log already
		l.waitAgain("writer", writer)
		l.want("")
		unlock()
		l.want("writer")
		writer.End(nil)
		l.want("first second")
	})
}

func TestTX9_ARetryKeepsItsPlace(t *testing.T) {
	inLine(t, func(l *line) {
		unlock := l.lock(prepareOf(1, "a"))
		writer := l.wait("writer", prepareOf(2, "A"))
		time.Sleep(maxQueueWait)
		l.want("writer:retry")
		writer.End(nil)
		l.wait("sharer", prepareOf(3, "a"))
		l.wait("writer", prepareOf(2, "A"))
		unlock()
		l.want("writer")
	})
}

func TestTX9_AStuckLockBlocksNoOtherKey(t *testing.T) {
	inLine(t, func(l *line) {
		l.lock(prepareOf(1, "A"))
		time.Sleep(stuckAfter)
		l.wait("both", prepareOf(2, "AB"))
		l.wait("healthy", prepareOf(3, "B")).End(nil)
		l.want("healthy")
		time.Sleep(MaxWait)
		l.want("both:retry")
		l.wait("healthy", prepareOf(4, "B"))
		l.want("healthy")
	})
}

func TestTX3_TheQueueCausesNoDeadlockAfterAMergeOrASplit(t *testing.T) {
	inLine(t, func(l *line) {
		l.lock(prepareOf(1, "A"))
		l.wait("both", prepareOf(2, "AB"))
		l.wait("holder", prepareOf(1, "B"))
		l.wait("last", prepareOf(3, "B"))
		l.want("holder")
		l.Replace(new(state.Machine), quiet)
		l.want("both last")
	})
}

func TestASharerThatTheMachineRefusesWaitsForTheOthers(t *testing.T) {
	inLine(t, func(l *line) {
		unlock := l.lock(prepareOf(1, "a"))
		l.waitAgain("again", l.wait("sharer", prepareOf(2, "a")))
		l.want("sharer")
		unlock()
		l.want("again")
	})
}

func TestTX10_AReservationCoversOneTryOnItsOwnKeys(t *testing.T) {
	inLine(t, func(l *line) {
		l.wait("update", reserving(writeOf("aB"), 7, time.Second)).End(failed)
		l.wait("reader", prepareOf(1, "a")).End(nil)
		l.wait("put", writeOf("A"))
		l.wait("stranger", reserving(writeOf("B"), 8, 0))
		l.want("update reader")
		l.wait("commit", reserving(writeOf("aB"), 7, 0)).End(failed)
		l.want("commit put stranger")

		l.wait("c", reserving(writeOf("C"), 1, time.Second)).End(failed)
		l.wait("d", reserving(writeOf("D"), 2, time.Second)).End(failed)
		l.wait("both", reserving(writeOf("CD"), 1, 0))
		l.want("c d")
	})
}

func TestTX10_OnlyAFailedTransactionKeepsItsReservation(t *testing.T) {
	for _, conflict := range []bool{false, true} {
		inLine(t, func(l *line) {
			prepare := reserving(prepareOf(1, "a"), 7, time.Second)
			l.wait("prepare", prepare).End(voted)
			l.Decided(&state.Step{Attempt: prepare.Step.Attempt, Branch: state.Branch{Else: conflict}})
			if got := l.MustQueue([]state.Op{writeOf("A")}); got != conflict {
				l.t.Errorf("conflict: %t, reserved: %t", conflict, got)
			}
		})
	}
}

// getTurn retries like a client.
func (l *line) getTurn(op state.Op) *Turn {
	for {
		u, answer := l.NewTurn([]state.Op{op}), make(chan error, 1)
		u.Wait(time.Now().Add(time.Hour), func(err error) { answer <- err })
		if <-answer == nil {
			return u
		}
		u.End(nil)
	}
}

func TestTX10_AbandonedReservationsLeaveOthersHalfOfTheTime(t *testing.T) {
	const length, work = time.Minute, 10 * time.Millisecond
	for keys, limit := range map[string]time.Duration{"a": time.Second, "aB": time.Second, "A": 4 * time.Second} {
		for _, ordinary := range []state.Op{writeOf("A"), prepareOf(1, "A")} {
			inLine(t, func(l *line) {
				end := time.Now().Add(length)
				var running sync.WaitGroup
				for client := range uint64(8) {
					running.Go(func() {
						for id := client<<32 + 1; time.Now().Before(end); id++ {
							l.getTurn(reserving(writeOf(keys), id, time.Hour)).End(failed)
							time.Sleep(work)
						}
					})
				}
				var served, longest time.Duration
				for ; time.Now().Before(end); served += work {
					began := time.Now()
					u := l.getTurn(ordinary)
					longest = max(longest, time.Since(began))
					time.Sleep(work)
					u.End(nil)
				}
				running.Wait()
				if served < length*45/100 || longest > limit {
					l.t.Errorf("%s, kind %d: served for %v of %v, with waits of up to %v", keys, ordinary.Kind, served, length, longest)
				}
			})
		}
	}
}

func TestTX9_EveryRequestIsServedAndTheQueueEmpties(t *testing.T) {
	for seed := range uint64(10) {
		inLine(t, func(l *line) {
			var running sync.WaitGroup
			var applying sync.Mutex
			for client := range byte(12) {
				rng := rand.New(rand.NewPCG(seed, uint64(client)))
				running.Go(func() {
					for range 20 {
						at := rng.IntN(7)
						op := prepareOf(client, "abCAbcBa"[at:at+2])
						u := l.getTurn(reserving(op, rng.Uint64N(3), time.Duration(rng.IntN(2))*time.Second))
						applying.Lock()
						unlock := l.lock(op)
						applying.Unlock()
						u.End(voted)
						time.Sleep(time.Duration(rng.ExpFloat64() * float64(stuckAfter/4)))
						applying.Lock()
						unlock()
						applying.Unlock()
					}
				})
			}
			running.Wait()
			time.Sleep(placeLifetime + 2*MaxReservation)
			synctest.Wait()
			if left := len(l.queues) + len(l.attempts) + len(l.undecided) + l.places.bytes + l.reservations.bytes; left != 0 || l.queued.Load() {
				l.t.Errorf("seed %d: %+v remains", seed, l.queueState)
			}
		})
	}
}
