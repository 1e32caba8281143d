package client_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// stage is a server in a bubble on which a test decides the order of single requests. Its keys x, y
// and z are in three different shards.
type stage struct {
	*kvtest.Server
	t             *testing.T
	caller, other *client.Client
}

const x, y, z = "a", "b", "c"

func onStage(t *testing.T, test func(t *testing.T, s *stage)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		test(t, &stage{Server: s, t: t, caller: s.Client(), other: s.Client()})
	})
}

const none = "(none)"

// set writes pairs of keys and values atomically. The value none deletes the key.
func (s *stage) set(pairs ...string) {
	s.t.Helper()
	txn := s.other.Txn()
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] == none {
			txn.Then(client.OpDelete(pairs[i]))
		} else {
			txn.Then(client.OpPut(pairs[i], []byte(pairs[i+1])))
		}
	}
	if _, err := txn.Commit(s.t.Context(), client.CrossSlot()); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stage) want(want string, keys ...string) {
	s.t.Helper()
	if got := shown(s.other.GetMany(s.t.Context(), keys)); got != want {
		s.t.Errorf("the keys %q are %q, want %q", keys, got, want)
	}
}

// hold holds the next get of a key until the fault is lifted.
func (s *stage) hold(key string) *kvtest.Fault {
	return s.Delay(kvtest.Match{Kind: kvtest.Get, Key: key}, time.Hour)
}

// count counts the requests of a kind from now on.
func (s *stage) count(kind kvtest.Kind) *kvtest.Fault {
	return s.Delay(kvtest.Match{Kind: kind, Times: kvtest.Forever}, time.Nanosecond)
}

// start runs a call as far as it gets, and returns a function that waits for its result.
func start(call func() string) (result func() string) {
	done := make(chan string, 1)
	go func() { done <- call() }()
	synctest.Wait()
	return func() string { return <-done }
}

// release lets held requests go on as far as they get.
func release(f *kvtest.Fault) {
	f.Lift()
	synctest.Wait()
}

func shown(results []client.GetResult, err error) string {
	if err != nil {
		return err.Error()
	}
	var values []string
	for _, r := range results {
		if errors.Is(r.Err, client.ErrNotFound) {
			r.Item.Value = []byte(none)
		}
		values = append(values, string(r.Item.Value))
	}
	return strings.Join(values, " ")
}

// withAtomicReaders runs a test for each way to read x and y together without writing.
func withAtomicReaders(t *testing.T, test func(t *testing.T, s *stage, read func() string)) {
	for name, read := range map[string]func(s *stage) string{
		"GetAtomic": func(s *stage) string { return shown(s.caller.GetAtomic(s.t.Context(), []string{x, y})) },
		"GetMany":   func(s *stage) string { return shown(s.caller.GetMany(s.t.Context(), []string{x, y})) },
		"Update": func(s *stage) string {
			var results []client.GetResult
			err := s.caller.Update(s.t.Context(), func(tx *client.Tx) (err error) {
				results, err = tx.GetMany(x, y)
				return err
			})
			return shown(results, err)
		},
		"failing Update": func(s *stage) string {
			return s.caller.Update(s.t.Context(), func(tx *client.Tx) error { return errors.New(shown(tx.GetMany(x, y))) }).Error()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(t *testing.T, s *stage) { test(t, s, func() string { return read(s) }) })
		})
	}
}

func TestAtomicReadsOfIdleKeysTakeNoLocks(t *testing.T) {
	withAtomicReaders(t, func(t *testing.T, s *stage, read func() string) {
		_, _ = s.caller.Get(t.Context(), z) // so its hello precedes the write
		s.set(y, "1")
		txns, gets := s.count(kvtest.Txn), s.count(kvtest.Get)
		if got := read(); got != "(none) 1" || txns.Hits() != 0 || gets.Hits() != 4 {
			t.Errorf("read %q with %d transactions and %d gets", got, txns.Hits(), gets.Hits())
		}
	})
}

func TestAtomicReadsSeeNoPartOfATransaction(t *testing.T) {
	withAtomicReaders(t, func(t *testing.T, s *stage, read func() string) {
		s.set(x, "1", y, "1")
		held := s.hold(y)
		result := start(read)
		s.set(x, "2", y, "2")
		release(held)
		if got := result(); got != "2 2" {
			t.Errorf("read %q", got)
		}
	})
}

// Both rounds find x absent and y at 1, but x existed whenever y was 1.
func TestAtomicReadsNoticeAKeyThatCameAndWent(t *testing.T) {
	withAtomicReaders(t, func(t *testing.T, s *stage, read func() string) {
		firstY := s.hold(y)
		result := start(read)
		s.set(x, "1", y, "1")
		secondX := s.hold(x)
		release(firstY)
		s.set(x, none, y, "2")
		release(secondX)
		if got := result(); got != "(none) 2" {
			t.Errorf("read %q", got)
		}
	})
}

// keepChanging writes before each get of x that a reader sends, until the reader returns.
func (s *stage) keepChanging(read func() string, write func(round int)) string {
	held := s.hold(x)
	var returned atomic.Bool
	result := start(func() string { defer returned.Store(true); return read() })
	for round := 1; !returned.Load(); round++ {
		if round == 20 {
			s.t.Error("the reader makes no progress")
			break
		}
		write(round)
		next := s.hold(x)
		release(held)
		for held = next; held.Hits() == 0 && !returned.Load(); synctest.Wait() {
			time.Sleep(5 * time.Millisecond) // the reader pauses
		}
	}
	held.Lift()
	return result()
}

func TestAtomicReadsOfBusyKeysFallBackToLocks(t *testing.T) {
	withAtomicReaders(t, func(t *testing.T, s *stage, read func() string) {
		var last string
		got := s.keepChanging(read, func(round int) {
			s.set(x, fmt.Sprint(round), y, fmt.Sprint(round))
			last = fmt.Sprint(round, round)
		})
		if got != last {
			t.Errorf("read %q, want %q", got, last)
		}
	})
}

func TestAtomicReadsOfAnAbsentKeyInABusyShard(t *testing.T) {
	withAtomicReaders(t, func(t *testing.T, s *stage, read func() string) {
		s.set(y, "1")
		if got := s.keepChanging(read, func(int) { s.set("{"+x+"}neighbor", none) }); got != "(none) 1" {
			t.Errorf("read %q", got)
		}
	})
}

// A shard would not keep so large an answer for a retry.
func TestALockingReadIsRepeatedAndNeverInDoubt(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		large := strings.Repeat("v", 64<<10)
		s.set(y, large)
		read := func() string { return shown(s.caller.GetAtomic(t.Context(), []string{x, y})) }
		write := func(int) { s.set("{"+x+"}neighbor", none) }
		dropped := s.DropReply(kvtest.Match{Kind: kvtest.Txn, Key: y})
		if got := s.keepChanging(read, write); got != "(none) "+large || dropped.Hits() != 1 {
			t.Errorf("read %.100q after %d lost answers", got, dropped.Hits())
		}

		s.FailNext(kvtest.Match{Kind: kvtest.Txn, Key: y, Times: kvtest.Forever}, client.ErrInDoubt)
		var err error
		s.keepChanging(func() string { _, err = s.caller.GetAtomic(t.Context(), []string{x, y}); return "" }, write)
		if !errors.Is(err, client.ErrTimeout) || errors.Is(err, client.ErrInDoubt) {
			t.Errorf("got %v, want a plain timeout", err)
		}
	})
}

func TestGetAtomicReturnsAResultPerKey(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.set(x, "1", y, "2")
		session := client.NewSession()
		results, err := s.caller.GetAtomic(t.Context(), []string{y, z, x, y}, client.WithSession(session), client.Nearest())
		if got := shown(results, err); got != "2 (none) 1 2" || results[1].Item.Key != z || results[0].Item.Version == 0 || session.Token().IsZero() {
			t.Fatalf("read %q: %+v", got, results)
		}
		if results[0].Item.Value[0] = '9'; string(results[3].Item.Value) != "2" {
			t.Error("two results share a value")
		}
		if results, err := s.caller.GetAtomic(t.Context(), nil); len(results) != 0 || err != nil {
			t.Errorf("no keys: %v, %v", results, err)
		}
	})
}

func TestGetAtomicRefusesLessThanOneMoment(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		for _, opt := range []client.ReadOption{client.Any(), client.Piecewise()} {
			if _, err := s.caller.GetAtomic(t.Context(), []string{x, y}, opt); !errors.Is(err, client.ErrInvalid) {
				t.Errorf("an option that does not apply: %v", err)
			}
		}
		if results, err := s.caller.GetAtomic(t.Context(), []string{x, ""}); !errors.Is(err, client.ErrInvalid) || results != nil {
			t.Errorf("an empty key: %v", err)
		}
	})
}
