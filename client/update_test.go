package client_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// update runs an Update that must succeed, and returns the number of runs.
func (s *stage) update(fn func(tx *client.Tx, run int), opts ...client.WriteOption) (runs int) {
	s.t.Helper()
	if err := s.caller.Update(s.t.Context(), func(tx *client.Tx) error { runs++; fn(tx, runs); return nil }, opts...); err != nil {
		s.t.Fatal(err)
	}
	return runs
}

func number(tx *client.Tx, key string) int {
	item, _ := tx.Get(key) // an error keeps the run from committing
	n, _ := strconv.Atoi(string(item.Value))
	return n
}

func add(tx *client.Tx, key string, delta int) {
	tx.Put(key, []byte(strconv.Itoa(number(tx, key)+delta)))
}

func TestUpdateRunsAgainIfAKeyThatItReadChanged(t *testing.T) {
	for _, tc := range []struct{ name, before, after string }{
		{"overwritten", "1", "2"}, {"rewritten", "1", "1"}, {"deleted", "1", none}, {"created", none, "2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onStage(t, func(t *testing.T, s *stage) {
				s.set(x, tc.before)
				runs := s.update(func(tx *client.Tx, run int) {
					tx.Put(y, []byte(shown(tx.GetMany(x))))
					if run == 1 {
						tx.Put(z, []byte("from a run that failed"))
						s.set(x, tc.after)
						if again := shown(tx.GetMany(x)); again != tc.before {
							t.Errorf("the second read got %q", again)
						}
					}
				})
				if runs != 2 {
					t.Errorf("%d runs", runs)
				}
				s.want(tc.after+" "+none, y, z)
			})
		})
	}
}

func TestUpdateHasNoConflictOnWhatItDidNotRead(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		runs := s.update(func(tx *client.Tx, _ int) {
			add(tx, x, 1)
			tx.Put(y, []byte("mine"))
			number(tx, y) // its own write
			s.set(y, "theirs", "{"+x+"}neighbor", "")
		})
		if runs != 1 {
			t.Errorf("%d runs", runs)
		}
		s.want("1 mine", x, y)
	})
}

func TestUpdateReturnsOnlyAnErrorThatRestsOnConsistentReads(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.set(x, "1", y, "1")
		errEqual, runs := errors.New("they are equal"), 0
		err := s.caller.Update(t.Context(), func(tx *client.Tx) error {
			first := number(tx, x)
			if runs++; runs == 1 {
				s.set(x, "2", y, "2")
			}
			tx.Delete(x)
			if first != number(tx, y) {
				return errors.New("they differ")
			}
			return errEqual
		})
		if err != errEqual || runs != 2 {
			t.Errorf("%v after %d runs", err, runs)
		}
		s.want("2 2", x, y)
	})
}

// The second run gets x and y from an atomic read, and z later. The snapshots of the third lack the shard of y.
func TestUpdateValidatesASnapshotAgainstLaterReads(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		var seen [3]int
		runs := s.update(func(tx *client.Tx, run int) {
			seen[0] = number(tx, x)
			if run == 1 {
				s.set(x, "1", y, "1", z, "1")
				number(tx, y)
				return
			}
			if run == 2 {
				s.set(x, "2", y, "2", z, "2")
			}
			seen[2] = number(tx, z)
			seen[1] = number(tx, y)
		})
		if seen != [3]int{2, 2, 2} || runs != 4 {
			t.Errorf("saw %v after %d runs", seen, runs)
		}
	})
}

func TestUpdateThatReadsOneKeySendsOneRequest(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		requests := s.count(kvtest.AnyKind)
		err := s.caller.Update(t.Context(), func(tx *client.Tx) error { _, err := tx.Get(x); return err })
		if !errors.Is(err, client.ErrNotFound) || requests.Hits() != 1 {
			t.Errorf("%v after %d requests", err, requests.Hits())
		}
	})
}

func TestUpdateReadsItsOwnWrites(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.set(x, "old", y, "old", z, "old")
		s.update(func(tx *client.Tx, _ int) {
			value := []byte("new")
			tx.Put(x, value)
			value[0] = '!'
			tx.Delete(y)
			for range 2 {
				results, err := tx.GetMany(x, y, z)
				if got := shown(results, err); got != "new (none) old" {
					t.Fatalf("read %q", got)
				}
				results[0].Item.Value[0], results[2].Item.Value[0] = '!', '!'
			}
		})
		s.want("new (none) old", x, y, z)
	})
}

func TestUpdateKeepsTheTTLThatItsEarlierWriteLeft(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.update(func(tx *client.Tx, _ int) {
			tx.Put(x, nil, client.WithTTL(time.Hour))
			tx.Put(y, nil, client.WithTTL(time.Hour))
		})
		s.update(func(tx *client.Tx, _ int) {
			tx.Delete(y)
			tx.Put(z, nil, client.WithTTL(time.Hour))
			for _, key := range []string{x, y, z} {
				tx.Put(key, nil, client.KeepTTL())
			}
		})
		for key, limited := range map[string]bool{x: true, y: false, z: true} {
			if r, err := s.other.TTL(t.Context(), key); err != nil || r.Limited != limited {
				t.Errorf("%s: %+v, %v", key, r, err)
			}
		}
	})
}

func TestUpdateBypassesTheCacheAndKeepsItCurrent(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.caller = s.Client(client.WithCache(1<<20), client.WithLeases(x, y))
		s.set(x, "1", y, "1")
		for _, want := range []string{"1 1", "2 2", "3 3"} {
			for _, level := range []client.ReadOption{client.Any(), client.Linearizable()} {
				if got := shown(s.caller.GetMany(t.Context(), []string{x, y}, level)); got != want {
					t.Errorf("read %q, want %q", got, want)
				}
			}
			gets := s.count(kvtest.Get)
			if s.update(func(tx *client.Tx, _ int) { add(tx, x, 1); add(tx, y, 1) }); gets.Hits() != 2 {
				t.Errorf("%d gets reached the server", gets.Hits())
			}
			gets.Lift()
		}
	})
}

func TestUpdateIsAppliedOnceWhenItsAnswerIsLost(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.DropReply(kvtest.Match{Kind: kvtest.Txn, Times: 2})
		if runs := s.update(func(tx *client.Tx, _ int) { add(tx, x, 1); add(tx, y, 1) }); runs != 1 {
			t.Errorf("%d runs", runs)
		}
		s.want("1 1", x, y)
	})
}

func TestUpdateNeverRunsAgainAfterAnUnknownOutcome(t *testing.T) {
	for name, opts := range map[string][]client.WriteOption{"with ids": nil, "without": {client.WithoutRequestID()}} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(t *testing.T, s *stage) {
				runs := 0
				err := s.caller.Update(t.Context(), func(tx *client.Tx) error {
					add(tx, x, 1)
					add(tx, y, 1)
					if runs++; runs == 1 {
						s.set(x, "10")
					} else {
						s.DropReply(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever})
					}
					return nil
				}, opts...)
				if !errors.Is(err, client.ErrInDoubt) || errors.Is(err, client.ErrConflict) || runs != 2 ||
					!strings.Contains(err.Error(), `most recently at "`+x+`"`) {
					t.Errorf("%v after %d runs", err, runs)
				}
				s.want("11 1", x, y)
			})
		})
	}
}

func TestUpdateSaysThatConflictsUsedUpItsTime(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		conflicting := func(tx *client.Tx) error {
			add(tx, y, number(tx, x))
			s.set(x, "1")
			return nil
		}
		err := s.Client(client.WithTimeout(20*time.Millisecond)).Update(t.Context(), conflicting)
		if !errors.Is(err, client.ErrTimeout) || !errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrInDoubt) ||
			!strings.Contains(err.Error(), `most recently at "`+x+`"`) {
			t.Errorf("after the client's timeout: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(20*time.Millisecond, cancel).Stop()
		if err := s.caller.Update(ctx, conflicting); !errors.Is(err, context.Canceled) || !errors.Is(err, client.ErrConflict) {
			t.Errorf("when canceled: %v", err)
		}
		s.want(none, y)

		s.FailNext(kvtest.Match{Times: kvtest.Forever}, client.ErrUnavailable)
		err = s.caller.Update(t.Context(), func(tx *client.Tx) error { add(tx, x, 1); return nil })
		if !errors.Is(err, client.ErrTimeout) || errors.Is(err, client.ErrConflict) {
			t.Errorf("in an outage: %v", err)
		}
	})
}

func TestUpdateDoesNotCommitAfterAnErrorThatTheFunctionIgnored(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.FailNext(kvtest.Match{Key: "broken"}, client.ErrInternal)
		for name, tc := range map[string]struct {
			do   func(tx *client.Tx)
			want error
		}{
			"a failed read": {func(tx *client.Tx) { number(tx, "broken") }, client.ErrInternal},
			"an empty key":  {func(tx *client.Tx) { number(tx, "") }, client.ErrInvalid},
			"a condition":   {func(tx *client.Tx) { tx.Put(y, nil, client.IfAbsent()) }, client.ErrInvalid},
			"a bad TTL":     {func(tx *client.Tx) { tx.Put(y, nil, client.WithTTL(0)); tx.Delete(y) }, client.ErrInvalid},
			"a large value": {func(tx *client.Tx) { tx.Put(y, make([]byte, 9<<20)) }, client.ErrTooLarge},
			"too many writes": {func(tx *client.Tx) {
				for i := range 32_500 {
					tx.Delete(fmt.Sprint("k", i))
				}
			}, client.ErrTooLarge},
		} {
			err := s.caller.Update(t.Context(), func(tx *client.Tx) error { tx.Put(x, nil); tc.do(tx); return nil })
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind != tc.want || e.Op != "update" {
				t.Errorf("%s: %v", name, err)
			}
		}
		err := s.caller.Update(t.Context(), func(tx *client.Tx) error { tx.Put(x, nil); return nil }, client.WithRequestID(s.caller.NewRequestID()))
		if !errors.Is(err, client.ErrInvalid) {
			t.Errorf("with a request id: %v", err)
		}
		s.want(none, x)
	})
}

func TestATxCannotBeUsedLater(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		var kept *client.Tx
		s.update(func(tx *client.Tx, _ int) { kept = tx })
		defer func() {
			if recover() == nil {
				t.Error("a write that can never be applied was accepted")
			}
		}()
		kept.Put(x, nil)
	})
}

func TestSixteenCallersOnTenAccountsAllMakeProgress(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		var accounts []string
		for i := range 10 {
			accounts = append(accounts, fmt.Sprint("account/", i))
		}
		audit := func() {
			results, err := s.other.GetAtomic(t.Context(), accounts)
			total := 0
			for _, r := range results {
				n, _ := strconv.Atoi(string(r.Item.Value))
				total += n
			}
			if err != nil || total != 0 {
				t.Errorf("the accounts are %s", shown(results, err))
			}
		}
		// Requests take time, so that the pauses after conflicts end while others are at work.
		s.Delay(kvtest.Match{Times: kvtest.Forever}, 500*time.Microsecond)
		var callers sync.WaitGroup
		for caller := range uint64(16) {
			callers.Go(func() {
				rng := rand.New(rand.NewPCG(caller, 1))
				for range 10 {
					order, amount := rng.Perm(len(accounts)), 1+rng.IntN(100)
					err := s.caller.Update(t.Context(), func(tx *client.Tx) error {
						add(tx, accounts[order[0]], -amount)
						add(tx, accounts[order[1]], amount)
						return nil
					})
					if err != nil {
						t.Errorf("caller %d: %v", caller, err)
					}
				}
				audit()
			})
		}
		callers.Wait()
	})
}
