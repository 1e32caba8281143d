package readthrough_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
)

// inDoubtTTL is the default.
const inDoubtTTL = 10 * time.Second

func inWritersWorld(t *testing.T, test func(*world)) {
	inWorld(t, func(w *world) {
		w.cfg.TTL = 24 * time.Hour
		test(w)
	})
}

// beginChange returns once the function of a change runs. end makes it return, and waits for Change.
func (p process) beginChange(ctx context.Context) (end func(error) error) {
	result, done := make(chan error), make(chan error)
	go func() { done <- p.Change(ctx, []string{"k"}, func(context.Context) error { return <-result }) }()
	time.Sleep(2 * time.Second) // It may wait for the lease of a process that is cut off.
	return func(err error) error {
		result <- err
		return <-done
	}
}

// wantCached checks that the origin's value is loaded at most once, and then stays for longer than in doubt.
func (p process) wantCached(value string) {
	p.w.Helper()
	p.want(value, loadTime)
	time.Sleep(2 * inDoubtTTL)
	p.want(value, 0)
}

// wantInDoubt checks that values are cached, but that a commit without an invalidation is seen in time.
func (p process) wantInDoubt() {
	p.w.Helper()
	time.Sleep(inDoubtTTL)
	p.w.value.Store("before")
	p.want("before", loadTime)
	p.w.value.Store("late")
	p.want("before", 0)
	time.Sleep(inDoubtTTL - loadTime)
	p.want("late", loadTime)
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func TestRT10_AMarkedKeyIsLoadedButNotStored(t *testing.T) {
	for _, cachePrefix := range []string{prefix, prefix + "{tag}/", prefix + "{", prefix + "{}/"} {
		inWritersWorld(t, func(w *world) {
			w.cfg.Prefix = cachePrefix
			p := w.start()
			p.wantCached("old")
			end := w.start().beginChange(w.Context())
			for i := range 60 { // far longer than one mark lasts
				if i == 30 {
					p.change("old")
				}
				value := strings.Repeat("x", i)
				w.value.Store(value)
				p.want(value, loadTime)
			}
			w.value.Store("new")
			w.must(end(nil))
			p.wantCached("new")
		})
	}
}

func TestRT10_ALoadFromBeforeTheCommitIsNotServedAfterTheChange(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p := w.start()
		end := w.start().beginChange(w.Context())
		time.Sleep(time.Minute)
		p.expect("old", loadTime)
		w.value.Store("new")
		w.must(end(nil))
		w.callers.Wait()
		p.wantCached("new")
	})
}

func TestRT10_AWriterWhoseMarkHasLapsedStillInvalidates(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p := w.start()
		ctx, cancel := context.WithCancel(w.Context())
		end := w.start().beginChange(ctx)
		renewals := w.refuse(kvtest.Txn, client.ErrOverloaded)
		time.Sleep(8 * time.Second)
		renewals.Lift()
		p.want("old", loadTime)
		p.want("old", 0)
		w.value.Store("new")
		cancel()
		w.must(end(nil))
		p.wantCached("new")
	})
}

func TestRT11_ACommitAfterItsWritersDeathIsSoonSeen(t *testing.T) {
	for name, meanwhile := range map[string]func(process){
		"nothing":        func(process) {},
		"Invalidate":     func(p process) { p.change("old") },
		"InvalidateAll":  func(p process) { p.w.must(p.InvalidateAll(p.w.Context())) },
		"another change": func(p process) { p.w.must(p.beginChange(p.w.Context())(nil)) },
		"ChangeAndStore": func(p process) { p.changeAndStore("old", nil) },
		"50 minutes":     func(process) { time.Sleep(50 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			inWritersWorld(t, func(w *world) {
				w.cfg.StaleIfError = time.Hour
				p, dead := w.start(), w.start()
				end := dead.beginChange(w.Context())
				w.server.Disconnect(dead.client)
				meanwhile(p)
				p.wantInDoubt()
				if name == "50 minutes" {
					time.Sleep(15 * time.Minute)
					p.wantCached("late")
				}
				if err := end(nil); !errors.Is(err, readthrough.ErrUnconfirmed) {
					w.Errorf("a change that was cut off returns %v", err)
				}
			})
		})
	}
}

func TestRT11_ARenewalRestoresADeletedMark(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p, dead := w.start(), w.start()
		end := dead.beginChange(w.Context())
		_, err := p.client.DeleteRange(w.Context(), client.Prefix(prefix), nil)
		w.must(err)
		p.want("old", loadTime)
		time.Sleep(2 * time.Second)
		w.server.Disconnect(dead.client)
		p.wantInDoubt()
		_ = end(nil)
	})
}

func TestRT11_ALateCallerDoesNotShareASlowLoadOfAKeyInDoubt(t *testing.T) {
	for value, want := range map[string]any{"slow": "slow", "slowly absent": readthrough.ErrNotFound} {
		inWritersWorld(t, func(w *world) {
			w.cfg.InDoubtTTL = time.Second
			w.cfg.Load = func(ctx context.Context, key string) (string, error) {
				got, err := w.load(ctx, key)
				if got == "slowly absent" {
					time.Sleep(5 * time.Second)
					return "", readthrough.ErrNotFound
				}
				return got, err
			}
			p := w.start()
			_ = p.beginChange(w.Context())(errOrigin)
			w.value.Store(value)
			p.expect(want, time.Minute)
			w.value.Store("new")
			time.Sleep(2 * time.Second)
			w.start().expect("new", time.Minute)
			p.want("new", time.Minute)
		})
	}
}

func TestRT11_AnAbsenceThatIsStoredLateAnswersNoLateCaller(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		w.cfg.InDoubtTTL = time.Second
		p := w.start()
		_ = p.beginChange(w.Context())(errOrigin)
		w.value.Store("absent")
		p.expect(readthrough.ErrNotFound, time.Minute)
		w.value.Store("new")
		w.server.Delay(kvtest.Match{Kind: kvtest.Txn, Key: prefix + "k"}, 1500*time.Millisecond)
		time.Sleep(w.cfg.InDoubtTTL + loadTime)
		w.start().want("new", time.Minute)
	})
}

func TestRT11_AFailedChangeMayStillCommit(t *testing.T) {
	for name, change := range map[string]func(context.Context) error{
		"error": func(context.Context) error { return errOrigin },
		"panic": func(context.Context) error { panic(errOrigin) },
	} {
		t.Run(name, func(t *testing.T) {
			inWritersWorld(t, func(w *world) {
				p := w.start()
				p.wantCached("old")
				w.value.Store("new")
				got := func() (err any) {
					defer func() {
						if cause := recover(); cause != nil {
							err = cause
						}
					}()
					return p.Change(w.Context(), []string{"k"}, change)
				}()
				if got != errOrigin {
					w.Errorf("Change ends with %v", got)
				}
				p.want("new", loadTime)
				p.wantInDoubt()
			})
		})
	}
}

type sqlState string

func (s sqlState) Error() string    { return string(s) }
func (s sqlState) SQLState() string { return string(s) }

func TestRT11_OnlyAnAnswerOfTheOriginRulesOutALateCommit(t *testing.T) {
	for failure, wantInDoubt := range map[error]uint64{
		readthrough.ErrNotFound:                      0,
		fmt.Errorf("update: %w", sql.ErrNoRows):      0,
		sqlState("23505"):                            0,
		sqlState("22P02"):                            0,
		readthrough.Rejected(errOrigin):              0,
		sqlState("08006"):                            1, // the connection has failed
		sqlState("40003"):                            1, // the outcome is unknown
		errors.Join(context.Canceled, sql.ErrNoRows): 1,
	} {
		inWritersWorld(t, func(w *world) {
			p := w.start()
			_, err := p.ChangeAndStore(w.Context(), "k", func(context.Context) (string, error) { return "", failure })
			marks, countErr := p.client.Count(w.Context(), client.Prefix(prefix))
			w.must(countErr)
			if stats := p.Stats(); err != failure || marks != wantInDoubt || stats.InDoubt != wantInDoubt || stats.Changes != 1 {
				w.Errorf("%v: got %v, %d keys and %+v", failure, err, marks, stats)
			}
		})
	}
}

func TestRT11_ACommitJustAfterACancellationIsNeverMissed(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p := w.start()
		if err := p.beginChange(w.Context())(context.Canceled); err != context.Canceled {
			w.Error(err)
		}
		p.want("old", loadTime)
		w.value.Store("new")
		p.want("new", loadTime)
	})
}

func TestRT11_OverlappingChangesKeepEachOthersMarks(t *testing.T) {
	for _, sameProcess := range []bool{true, false} {
		for _, outcome := range []error{nil, errOrigin} {
			inWritersWorld(t, func(w *world) {
				p, second := w.start(), w.start()
				if sameProcess {
					second = p
				}
				endFirst := p.beginChange(w.Context())
				endSecond := second.beginChange(w.Context())
				endThird := p.beginChange(w.Context())
				w.must(endFirst(nil))
				p.want("old", loadTime)
				w.value.Store("new")
				p.want("new", loadTime)
				_ = endSecond(outcome)
				w.must(endThird(nil))
				if outcome != nil {
					p.wantInDoubt()
				} else {
					p.wantCached("new")
				}
			})
		}
	}
}

func TestManyChangesOfOneKeyLeaveNoMark(t *testing.T) {
	changeOneKey(t, 5, 200, 3)
	changeOneKey(t, 100, 1, 30)
}

func changeOneKey(t *testing.T, processes, changes, requestsPerChange int) {
	inWritersWorld(t, func(w *world) {
		requests := w.server.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, time.Millisecond)
		for range processes {
			p := w.start()
			for range changes {
				w.callers.Go(func() {
					if err := p.Change(w.Context(), []string{"k", "k"}, func(context.Context) error { return nil }); err != nil {
						w.Error(err)
					}
				})
			}
		}
		w.callers.Wait()
		if n := requests.Hits(); n > processes*changes*requestsPerChange {
			w.Errorf("%d processes with %d changes each took %d requests", processes, changes, n)
		}
		requests.Lift()
		w.start().wantCached("old")
	})
}

func TestAChangeThatCannotMarkDoesNotRun(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p := w.start()
		canceled, cancel := context.WithCancel(w.Context())
		cancel()
		try := func(ctx context.Context, want error, keys ...string) {
			err := p.Change(ctx, keys, func(context.Context) error { return errOrigin })
			if !errors.Is(err, want) || errors.Is(err, errOrigin) {
				w.Errorf("got %v, want %v", err, want)
			}
		}
		try(canceled, context.Canceled, "k")
		try(w.Context(), client.ErrTooLarge, numbers(readthrough.MaxChangeKeys+1)...)
		try(w.Context(), client.ErrInvalid, "k", ".change/x")
		w.server.FailNext(kvtest.Match{Kind: kvtest.Txn, Key: prefix + "other"}, client.ErrQuotaExceeded)
		try(w.Context(), client.ErrQuotaExceeded, "k", "other")
		synctest.Wait()
		p.wantCached("old")
	})
}

func TestRT10_AChangeInvalidatesEvenIfItsMarkCannotBeUpdated(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p := w.start()
		end := p.beginChange(w.Context())
		_, err := p.client.Put(w.Context(), prefix+"k", []byte(`value:"stored by release 0.9.0"`))
		w.must(err)
		w.refuse(kvtest.Txn, client.ErrQuotaExceeded)
		w.must(end(nil))
		if _, err := p.client.Get(w.Context(), prefix+"k"); !errors.Is(err, client.ErrNotFound) {
			w.Errorf("the entry is still there: %v", err)
		}
	})
}

// changeAndStore commits a value, and calls afterCommit before the function returns.
func (p process) changeAndStore(value string, afterCommit func()) {
	p.w.Helper()
	got, err := p.ChangeAndStore(p.w.Context(), "k", func(context.Context) (string, error) {
		p.w.value.Store(value)
		if afterCommit != nil {
			afterCommit()
		}
		return value, nil
	})
	if got != value || err != nil {
		p.w.Errorf("ChangeAndStore returns %.20q, %v", got, err)
	}
}

func TestChangeAndStoreSavesTheNextLoad(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p := w.start()
		w.start().changeAndStore("new", func() { p.want("new", loadTime) })
		p.want("new", 0)
		p.wantCached("new")
		large := strings.Repeat("x", kvtest.MaxValueBytes)
		p.changeAndStore(large, nil)
		p.want(large, loadTime)
		p.change("small")
		p.wantCached("small")
	})
}

func TestRT10_AnOvertakenValueOfAChangeIsNotStored(t *testing.T) {
	for _, sameProcess := range []bool{true, false} {
		inWritersWorld(t, func(w *world) {
			p, other := w.start(), w.start()
			if sameProcess {
				other = p
			}
			p.changeAndStore("first", func() { other.change("invalidated") })
			p.want("invalidated", loadTime)

			p.changeAndStore("first", func() { other.changeAndStore("inner", nil) })
			p.want("inner", loadTime)

			end := other.beginChange(w.Context())
			p.changeAndStore("first", func() { w.value.Store("still running") })
			p.want("still running", loadTime)
			p.changeAndStore("first", func() {
				w.value.Store("ended")
				w.must(end(nil))
			})
			p.want("ended", loadTime)
		})
	}
}

func TestInvalidationsOutliveTheirContext(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		p := w.start()
		ctx, cancel := context.WithCancel(w.Context())
		cancel()
		for value, invalidate := range map[string]func() error{
			"one":    func() error { return p.Invalidate(ctx, "k") },
			"prefix": func() error { return p.InvalidatePrefix(ctx, "k") },
			"all":    func() error { return p.InvalidateAll(ctx) },
		} {
			p.change("old")
			p.want("old", loadTime)
			w.value.Store(value)
			w.must(invalidate())
			p.want(value, loadTime)
		}
	})
}

func TestRT2_APrefixIsInvalidatedWithItsLoads(t *testing.T) {
	inWritersWorld(t, func(w *world) {
		w.useBatches()
		p := w.start()
		w.must(p.Warm(w.Context(), append(numbers(30), "absent", "!", "1")))
		w.wantLoads(32)
		p.expectMany(nil, "100")
		synctest.Wait()
		w.must(p.InvalidatePrefix(w.Context(), "1"))
		w.wantLoads(33)
		w.must(p.Warm(w.Context(), append(numbers(30), "100", "!")))
		w.wantLoads(33 + 12)
		w.must(p.InvalidateAll(w.Context()))
		w.must(p.Warm(w.Context(), append(numbers(30), "!")))
		w.wantLoads(45 + 31)
	})
}
