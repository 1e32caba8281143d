package executor

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	a, b, c = "{bar}a", "{bar}b", "{bar}c"
	applied = kverr.None
)

var redirectAll = Mode{Redirect: func(shardmap.LeaderHint) bool { return true }}

func TestX1_OnlyWhatThisNodeHasAuthorizedIsForwarded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.script(kinds(kverr.Denied, kverr.NotLeader), kinds(applied))
		w.want(puts(a, b), Mode{}, kverr.Denied, applied)
		w.wantAttempts("1:{bar}a,{bar}b 2:{bar}b")

		// A node that cannot check a permission yet answers Unavailable.
		w.script(kinds(kverr.NotLeader, kverr.Unavailable))
		w.want(puts(a, b), Mode{}, kverr.Unavailable, kverr.Unavailable)
		if slices.ContainsFunc(w.attempts, func(a attempt) bool { return a.node != self }) {
			t.Errorf("the attempts are %v", w.attempts)
		}

		w.script(kinds(applied))
		w.ctx = t.Context()
		w.want(puts(a), Mode{}, kverr.Unauthenticated)
		w.wantAttempts("")
	})
}

func TestX2_ABatchWaitsForTheOneBeforeIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.batchLen = 2
		w.script(kinds(kverr.WrongShard), kinds(applied))
		w.want(puts(a, b, c), Mode{}, applied, applied, applied)
		w.wantAttempts("1:{bar}a,{bar}b 1:{bar}a,{bar}b 1:{bar}c")

		w.script(kinds(kverr.OutcomeUnknown))
		w.want(puts(a, b, c), Mode{}, kverr.OutcomeUnknown, kverr.OutcomeUnknown, kverr.Deadline)
	})
}

func TestX2_AWriteIsNotRetriedBehindALaterOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, refusal := range kinds(kverr.Overloaded, kverr.Unavailable) {
			w.script(kinds(refusal, applied), kinds(applied))
			w.want(puts(a, a), Mode{}, refusal, applied)
		}
		// A split refuses whole slots, so their order is kept.
		w.script(kinds(kverr.WrongShard, applied, kverr.WrongShard), kinds(applied))
		w.want(puts(a, "{b}", c), Mode{}, applied, applied, applied)
		w.wantAttempts("1:{bar}a,{b},{bar}c 1:{bar}a,{bar}c")
	})
}

// A leader that is short of space looks a refused write up beside the entry of the later ones.
func TestX2_AWriteIsNotRetriedBehindOneInDoubt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.script(kinds(kverr.Unavailable, kverr.OutcomeUnknown), kinds(applied))
		w.want(puts(a, a), Mode{}, kverr.Unavailable, applied)
	})
}

// After a split, a batch can span two shards, of which one refuses it because a key is locked.
func TestABusyShardDoesNotMakeAReadTooLarge(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.script(kinds(kverr.Overloaded, applied), kinds(applied))
		w.want(gets(a, "{b}"), Mode{}, applied, applied)
		w.wantAttempts("1:{bar}a,{b} 1:{bar}a")

		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			answers := at.answer(applied, kverr.Overloaded)
			for _, answer := range answers {
				answer.ShardVersion = 1 // the shard has read both keys, and omitted a value
			}
			return answers, nil
		}
		w.want(gets(a, "{b}"), Mode{}, applied, kverr.TooLarge)
	})
}

// One half of a split shard refuses its part of a batch, and the other half uses up its budget.
func TestARefusalDoesNotMakeAnOmittedCommandTooLarge(t *testing.T) {
	for _, refusal := range []kverr.Kind{kverr.Overloaded, kverr.Unavailable} {
		inWorld(t, func(t *testing.T, w *world) {
			ops := gets(a, "{b}1", "{b}2")
			for _, op := range ops {
				op.Value = collection.NewCommand("hgetall").Encode()
			}
			w.serve = func(at attempt) ([]*kvv1.Answer, error) {
				answers := at.answer(refusal, applied, kverr.Overloaded)
				answers[1].ShardVersion, answers[2].ShardVersion = 1, 1
				w.script(kinds(applied), kinds(applied))
				return answers, nil
			}
			w.want(ops, Mode{}, applied, applied, applied)
			w.wantAttempts("1:{bar}a 1:{b}2") // after the first
		})
	}
}

func TestX2_NothingOvertakesARedirect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.batchLen = 1
		w.script(kinds(kverr.NotLeader), kinds(applied))
		w.want(puts(a, b), redirectAll, kverr.NotLeader, kverr.NotLeader)
		w.wantAttempts("1:{bar}a")
	})
}

func TestARedirectNamesOnlyALeaderThatWasAccepted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			if at.node != self {
				return at.answer(applied), nil
			}
			answers := at.answer(kverr.NotLeader)
			answers[1].Leader.NodeId = string(nodeID(3)) // an election has ended between the two answers
			return answers, nil
		}
		accepted := make(map[string]bool)
		mode := Mode{Redirect: func(h shardmap.LeaderHint) bool { accepted[string(h.Node)] = true; return true }}
		for _, answer := range w.executor.Do(w.ctx, puts(a, b), mode) {
			if isNotLeader(answer) && !accepted[answer.Leader.NodeId] {
				t.Errorf("the caller was not asked about %v", answer.Leader)
			}
		}
	})
}

func TestX3_AllAttemptsCarryOneRequestID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			switch at.node {
			case self:
				return at.answer(kverr.NotLeader), nil
			case nodeID(2):
				time.Sleep(time.Second)
				return nil, kverr.New(kverr.OutcomeUnknown, "the connection broke")
			}
			return at.answer(applied), nil
		}
		w.want(puts(a, b), Mode{}, applied, applied)
		first := w.attempts[0].ops
		if first[0].Number == 0 || first[0].Number == first[1].Number || first[1].LowestOpen > first[0].Number {
			t.Fatalf("the request ids are %v", first)
		}
		for _, at := range w.attempts {
			if !slices.EqualFunc(at.ops, first, func(x, y *kvv1.Operation) bool {
				return bytes.Equal(x.ClientId, y.ClientId) && x.Number == y.Number && x.NotAfterUs == y.NotAfterUs
			}) {
				t.Errorf("%v differs from the first attempt, %v", at.ops, first)
			}
		}
	})
}

func TestX3_AnExpiredIDIsRenewedOnlyIfItWasNeverApplied(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for earlier, want := range map[kverr.Kind]kverr.Kind{kverr.Unavailable: applied, kverr.OutcomeUnknown: kverr.OutcomeUnknown} {
			shardTime := uint64(time.Now().Add(time.Hour).UnixMicro())
			w.attempts = nil
			w.serve = func(at attempt) ([]*kvv1.Answer, error) {
				switch {
				case len(w.attempts) == 1:
					return at.answer(earlier), nil
				case at.ops[0].NotAfterUs > shardTime:
					return at.answer(applied), nil
				}
				answers := at.answer(kverr.Expired)
				answers[0].ShardTimeUs = shardTime
				return answers, nil
			}
			w.want(puts(a), Mode{}, want)
		}
	})
}

func TestX3_NoCallClosesTheNumbersOfAnother(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			if string(at.ops[0].Key) == a {
				w.want(puts(b), Mode{}, applied)
				w.want(puts(b), Mode{}, applied)
			}
			return at.answer(applied), nil
		}
		w.want(puts(a), Mode{}, applied)
		w.want(puts(c), Mode{}, applied)
		open, during, after := w.attempts[0].ops[0], w.attempts[2].ops[0], w.attempts[3].ops[0]
		if during.LowestOpen > open.Number || after.LowestOpen != after.Number {
			t.Errorf("the request ids are %v, then %v and %v", open, during, after)
		}
	})
}

// A shard keeps each result until a later write of the same client id closes it, and refuses all
// clients when it has too many.
func TestAShardWithoutQuorumDoesNotFillTheRequestTableOfAnother(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		open := make(map[string]map[uint64]bool)
		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			first := at.ops[0]
			if strings.HasPrefix(string(first.Key), "{foo}") {
				return at.answer(kverr.Unavailable), nil
			}
			id := string(first.ClientId)
			if open[id] == nil {
				open[id] = make(map[uint64]bool)
			}
			maps.DeleteFunc(open[id], func(number uint64, _ bool) bool { return number < first.LowestOpen })
			open[id][first.Number] = true
			return at.answer(applied), nil
		}
		var stuck sync.WaitGroup
		for range 64 {
			stuck.Go(func() { w.executor.Do(w.ctx, puts("{foo}"), Mode{}) })
			synctest.Wait()
			w.executor.Do(w.ctx, puts(slices.Repeat([]string{a}, 1000)...), Mode{})
		}
		stuck.Wait()
		batches := 0
		for _, numbers := range open {
			batches += len(numbers)
		}
		if batches > 32 {
			t.Errorf("the healthy shard still keeps the results of %d of 64 batches, under %d client ids", batches, len(open))
		}
	})
}

func TestX4_ARefusalDoesNotHideAnEarlierDoubt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, later := range kinds(
			kverr.NotLeader, kverr.WrongShard, kverr.Unavailable, kverr.Overloaded, kverr.Deadline, kverr.Closed,
			kverr.Denied, kverr.NoSpace, kverr.Expired, kverr.StaleDuplicate,
		) {
			w.script(kinds(kverr.OutcomeUnknown), kinds(later))
			w.want(puts(a), redirectAll, kverr.OutcomeUnknown)
		}
		for _, decision := range kinds(applied, kverr.CondFailed, kverr.NotANumber, kverr.Overflow) {
			w.script(kinds(kverr.OutcomeUnknown), kinds(decision))
			w.want(puts(a), redirectAll, decision)
		}
	})
}

func TestX4_AFailedForwardIsInDoubtUnlessItWasNotSent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, tc := range []struct {
			err   error
			write kverr.Kind
		}{
			{kverr.New(kverr.Unavailable, "no connection"), kverr.Unavailable},
			{kverr.New(kverr.OutcomeUnknown, "%w", kverr.New(kverr.Unavailable, "the connection broke")), kverr.OutcomeUnknown},
			{errors.New("no kind"), kverr.OutcomeUnknown},
			{nil, kverr.OutcomeUnknown}, // and no answers
		} {
			w.serve = func(at attempt) ([]*kvv1.Answer, error) {
				if at.node == self {
					return at.answer(kverr.NotLeader), nil
				}
				return nil, tc.err
			}
			start := time.Now()
			w.want(puts(a), Mode{}, tc.write)
			w.want(gets(a), Mode{}, kverr.Unavailable)
			if took := time.Since(start); took > 2*Timeout {
				t.Errorf("two calls took %v", took)
			}
		}
	})
}

func TestValuesThatFindNoMemoryRefuseReadsButNotWrites(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		value := make([]byte, 1<<20)
		w.batchLen = 1
		w.memory = clientmem.NewPool(20<<20, func() error { return kverr.New(kverr.Overloaded, "no memory") }) // two values are a share
		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			if isWrite(at.ops[0]) {
				return []*kvv1.Answer{{Previous: &kvv1.Previous{Found: true, Value: value}}}, nil
			}
			return []*kvv1.Answer{{Value: value}}, nil
		}
		mode := Mode{Memory: w.memory.NewAccount()}
		w.want(gets(a, a, b, c), mode, applied, applied, kverr.Overloaded, kverr.Overloaded)
		w.wantAttempts("1:{bar}a 1:{bar}a 1:{bar}b")
		w.want(puts(a), mode, applied)
		if used := w.memory.InUse(); used != 3*len(value) {
			t.Errorf("%d bytes are charged for three values", used)
		}

		// Without room for any result, only the writes that return nothing are sent.
		mode.Memory.Adjust(13 << 20)
		swap := puts(a)
		swap[0].WantPrevious = true
		w.want(swap, mode, kverr.Overloaded)
		w.want(puts(b), mode, applied)
		w.wantAttempts("1:{bar}a 1:{bar}a 1:{bar}b 1:{bar}a 1:{bar}b")
	})
}
